/** Needs root, FUSE and libfaketime. One cluster lives through what ten years bring. */
import { randomBytes } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { cp, mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, MovableClock, NodeCluster, programArguments, run, TestNode } from "@cfs/testkit";
import { CredentialStore, decodeNodeSecrets, validityOf } from "@cfs/trust";
import { afterAll, beforeEach, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const daySec = 86_400;
const timeoutMs = 60_000;
const patiently = { timeout: timeoutMs, interval: 1_000 };
const numbers = [1, 2, 3];

let bed: NodeCluster;
const clocks = new Map<string, MovableClock>();
const written = new Map<string, Buffer>();

const server = (number: number): TestNode => bed.nodes[number - 1] as TestNode;

/** Each machine has a home and a clock of its own. */
function envOf(machine: string): NodeJS.ProcessEnv {
  if (!clocks.has(machine)) clocks.set(machine, new MovableClock(join(bed.base, `${machine}.clock`)));
  return { ...bed.environment, ...clocks.get(machine)?.env, HOME: join(bed.base, machine) };
}

function setClocks(days: number, machines: Iterable<string> = clocks.keys()): void {
  for (const machine of machines) clocks.get(machine)?.setAhead(days * daySec);
}

async function cfs(machine: string, line: string, by = 1): Promise<string> {
  const words = programArguments([...line.split(" "), ...(line.startsWith("umount") ? [] : ["--server", server(by).address])]);
  const { code, stdout, stderr } = await run(process.execPath, words, { env: envOf(machine), timeoutMs });
  if (code !== 0) throw new Error(`cfs ${line}: ${stdout}${stderr}`);
  return stdout.trim();
}

async function eventually(machine: string, line: string, by = 1): Promise<void> {
  await expect.poll(() => cfs(machine, line, by).then(() => "ok", String), patiently).toBe("ok");
}

async function placeServers(network: number): Promise<void> {
  for (const number of numbers) bed.nodes[number - 1] = new TestNode(bed.base, number, await freePort(), 1, `127.0.${network}.${number}`);
}

const start = (number: number, ...words: string[]): Promise<void> => server(number).start([...words, "--no-index"], envOf(`host${number}`));
const cutPower = (): Promise<unknown> => Promise.all(bed.nodes.map((node) => node.end("SIGKILL")));

async function untilWhole(): Promise<void> {
  await expect.poll(() => cfs("host1", "admin status").catch(String), patiently).toMatch(/may fail now[^;]* 1 server.*servers +3 up/s);
}

async function untilIssuedOnDay(day: number): Promise<void> {
  const dayOf = ({ data }: TestNode): number => {
    const { certificate } = decodeNodeSecrets(readFileSync(`${data[0]}/secrets.json`, "utf8"), "secrets.json");
    return Math.round((validityOf(certificate).fromSec - Date.now() / 1000) / daySec);
  };
  await expect.poll(() => bed.nodes.map(dayOf), patiently).toEqual([day, day, day]);
}

async function checkAndWrite(): Promise<void> {
  for (const [path, bytes] of written) expect((await readFile(path)).equals(bytes), path).toBe(true);
  for (const sizeBytes of [3_000, 1_500_000]) {
    const [path, bytes] = [join(bed.base, "mnt", `file${written.size}`), randomBytes(sizeBytes)];
    await writeFile(path, bytes, { flush: true });
    written.set(path, bytes);
  }
}

async function setUp(): Promise<void> {
  bed = await NodeCluster.start({ nodes: 0 });
  await placeServers(1);
  await start(1, "init", "--shards", "3");
  // Server 3 has no secret of the authority.
  for (const path of globSync(".cfs/*/authority.secret", { cwd: join(bed.base, "host1") }))
    await cp(join(bed.base, "host1", path), join(bed.base, "host2", path));
  await Promise.all([mkdir(join(bed.base, "mnt")), start(2, "join", "--token", await cfs("host1", "admin token create --node"))]);
  await start(3, "join", "--token", await cfs("host1", "admin token create --node"));
  for (const machine of ["laptop", "stolen"])
    await cfs(machine, `enrol --token ${await cfs("host1", "admin token create --client --grant root --grant admin")}`);
  const [stolen = ""] = globSync(join(bed.base, "stolen/.cfs/*/credentials.json"));
  await cfs("host1", `admin client revoke ${(JSON.parse(readFileSync(stolen, "utf8")) as { id: string }).id}`);
  await untilWhole();
  await cfs("laptop", `mount ${bed.base}/mnt`);
  await checkAndWrite();
}

/** On loopback, a certificate is used only for the addresses that it lists. */
function tellAddress(machine: string): void {
  const store = new CredentialStore(join(bed.base, machine));
  for (const one of store.all()) store.save({ ...one, addresses: [...one.addresses, server(1).address] });
}

describe.skipIf(whySkipped("trust") !== null)("a cluster keeps its members and its data", { timeout: 180_000 }, () => {
  beforeEach(({ onTestFailed }) => onTestFailed(() => void process.stderr.write(bed.report())));
  afterAll(() => bed[Symbol.asyncDispose]());

  test("on its first day", async () => {
    await setUp();
    await expect(cfs("stolen", "admin token list")).rejects.toThrow("KEY_REVOKED");
  });

  test("when a server starts with a clock that is far ahead, or behind", async () => {
    for (const [number, days] of [
      [1, 90],
      [3, -900],
    ] as const) {
      await server(number).end("SIGKILL");
      setClocks(days, [`host${number}`]);
      await start(number, "start");
      await eventually(`host${number}`, "admin token create --client", number);
      await checkAndWrite();
      setClocks(0);
    }
    expect((await cfs("host1", "admin client list")).match(/ node /g)).toHaveLength(3);
  });

  test("after months without power, under a mount whose clock has stood still", async () => {
    await cutPower();
    setClocks(200, ["host1", "host2", "host3"]);
    await start(1, "start");
    // No majority can renew the certificate of the administrator.
    expect(await cfs("host1", "admin node list")).toContain("down");
    await Promise.all([2, 3].map((number) => start(number, "start")));
    await untilIssuedOnDay(200);
    await checkAndWrite();
    await cfs("laptop", `umount ${bed.base}/mnt`);
  });

  test("after eleven years, at new addresses, and a revoked machine stays out", async () => {
    await cutPower();
    setClocks(4_000);
    await placeServers(2);
    await Promise.all([start(1, "start"), ...[2, 3].map((number) => start(number, "start", "--seed", server(number - 1).address))]);
    await untilIssuedOnDay(4_000);
    await untilWhole();
    for (const machine of ["laptop", "stolen"]) tellAddress(machine);
    await expect(cfs("stolen", "admin token list")).rejects.toThrow("KEY_REVOKED");
    await cfs("laptop", `mount ${bed.base}/mnt`);
    await checkAndWrite();
  });

  test("when only the drives are left of its servers", async () => {
    await cutPower();
    for (const number of numbers) await rm(join(bed.base, `host${number}`), { recursive: true });
    setClocks(4_100);
    await Promise.all(numbers.map((number) => start(number, "start")));
    await expect(cfs("host1", "admin authority add")).rejects.toThrow("authority add --force");
    await eventually("host1", "admin authority add --force");
    const store = new CredentialStore(join(bed.base, "laptop"));
    await expect.poll(() => store.all()[0]?.authorities.length, patiently).toBe(2);
    for (const step of ["switch", "retire"]) await eventually("host1", `admin authority ${step} --force`);
    await untilIssuedOnDay(4_100);
    await checkAndWrite();
    await expect(cfs("stolen", "admin token list")).rejects.toThrow("KEY_");
  });
});
