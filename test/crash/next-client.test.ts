/**
 * Clients are killed after a confirmed call, and others follow on their machine. The bytes arrive,
 * or lie in lost+found, or the status names where they wait. Needs root, /dev/fuse and Python.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, statSync } from "node:fs";
import { chmod, mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { enrolMachine, waitingChanges } from "@cfs/client";
import type { WaitingChanges } from "@cfs/client";
import { connect } from "@cfs/library";
import { addressOf } from "@cfs/rpc";
import { Cable, freePort, programArguments } from "@cfs/testkit";
import { parseToken } from "@cfs/trust";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Python } from "../mounts/python.ts";
import { Site } from "../nfs/site.ts";
import { hasProgram, whySkipped } from "../settings.ts";

const grants = { root: ["--grant", "root"], user: [], tenant: ["--tenant", "team"] } as const;
type Rights = keyof typeof grants;

const patiently = { timeout: 60_000, interval: 100 };
const owner = new AsyncDisposableStack();
const text = "confirmed ".repeat(900);
let site: Site;
let cable: Cable;
/** The address of the server without the cable, and a mount there. */
let direct: string;
let near: string;

/** It waits for a line, and ends right after its last call. */
const job = `
const [server, home, name, directory, writeBehind] = process.argv.slice(1);
const fs = await (await import("@cfs/library")).connect({ server, home, name, writeBehind: writeBehind === "true" });
await fs.mkdir(directory, { mode: 0o700 });
await fs.readdir(directory);
const put = (name) => fs.writeFile(directory + "/draft", "${text}").then(() => fs.rename(directory + "/draft", directory + name));
await put("/first");
await fs.sync();
console.log("ready");
await new Promise((resolve) => process.stdin.once("data", resolve));
await put("/file");
process.kill(process.pid, "SIGKILL");
`;

/** A client that has written a file in a new directory, and needs no server for a second one. */
interface Victim {
  readonly name: string;
  /** Writes `file` there, and resolves when the client has confirmed that, and is dead. */
  writeAndDie(): Promise<void>;
}

const homeOf = (rights: Rights): string => site.directory(`${rights}-home`);
const admin = (...args: string[]): Promise<string> => site.cfs("admin", ...args, "--server", direct);
const cfsAs = (rights: Rights, ...args: string[]): Promise<string> =>
  site.must(`HOME=${homeOf(rights)}`, process.execPath, ...programArguments(args));

async function mountOf(directory: string, rights: Rights, ...flags: string[]): Promise<Victim & { write(): Promise<void> }> {
  const name = site.directory(`mount-${directory}`);
  const { pid } = JSON.parse(await cfsAs(rights, "mount", "--json", "--server", cable.address, ...flags, name)) as { pid: number };
  const program = owner.use(new Python(name, site.env));
  await program.must(`os.mkdir("${directory}"); os.chdir("${directory}"); os.listdir()`);
  const write = (file = "file"): Promise<void> => program.must(`put("draft", "${text}"); os.rename("draft", "${file}")`);
  await write("first");
  await program.must('os.fsync(os.open(".", 0))');
  return {
    name,
    write,
    async writeAndDie() {
      await write();
      process.kill(pid, "SIGKILL");
      await site.must("umount", "--lazy", "--internal-only", "--no-canonicalize", name);
    },
  };
}

async function libraryOf(directory: string, isWriteBehind: boolean): Promise<Victim> {
  const name = join(site.base, `library-${directory}`);
  const words = ["--conditions=cfs-source", "--input-type=module", "--eval", job, cable.address, homeOf("root"), name, directory];
  const child = spawn(process.execPath, [...words, String(isWriteBehind)], { env: site.env, stdio: ["pipe", "pipe", "inherit"] });
  await once(child.stdout, "data");
  return {
    name,
    async writeAndDie() {
      child.stdin.write("\n");
      await once(child, "exit");
    },
  };
}

async function waitingOf({ name }: Pick<Victim, "name">): Promise<WaitingChanges[]> {
  return (await waitingChanges()).filter(({ mountpoint }) => mountpoint === name);
}

async function killDuringOutage(...victims: Victim[]): Promise<void> {
  cable.cut();
  await Promise.all(victims.map((victim) => victim.writeAndDie()));
  for (const victim of victims) await expect.poll(() => waitingOf(victim), patiently).toHaveLength(1);
  cable.replace();
}

async function evict({ name }: Victim): Promise<void> {
  const { clients } = JSON.parse(await admin("client", "list", "--json")) as { clients: { clientId: string; mountpoint: string }[] };
  await admin("client", "evict", clients.find(({ mountpoint }) => mountpoint === name)?.clientId ?? "");
}

/** The victims and the certificates know only the address of the cable. Root needs none. */
async function connectAs(rights: Rights): Promise<void> {
  await (await connect({ server: rights === "root" ? direct : cable.address, home: homeOf(rights) })).close();
}

async function startGateway(kind: string): Promise<void> {
  const port = await freePort();
  await (await site.start(["gateway", kind, "--server", direct, "--listen", `127.0.0.1:${port}`], port)).stop();
}

/** Takes the only file out of a lost+found. Only the user who has written it could reach it. */
async function takeSaved(top: string): Promise<string> {
  const paths = globSync("lost+found/*/*", { cwd: top });
  expect(paths).toEqual([expect.stringMatching(/\/file$/)]);
  const path = join(top, paths[0] ?? "");
  expect(statSync(dirname(path))).toMatchObject({ mode: 0o40700, uid: statSync(path).uid });
  const found = await readFile(path, "utf8");
  await rm(join(top, "lost+found"), { recursive: true });
  return found;
}

describe.skipIf(whySkipped("next clients") !== null || !hasProgram("python3"))(
  "a file that a client has confirmed",
  { timeout: 60_000 },
  () => {
    beforeAll(async () => {
      site = owner.use(new Site());
      cable = owner.use(await Cable.open());
      cable.serverPort = await freePort();
      [direct, near] = [`127.0.0.1:${cable.serverPort}`, site.directory("near")];
      const place = ["--data", site.directory("drive"), "--listen", direct, "--advertise", cable.address];
      await site.start(["server", "init", ...place], cable.serverPort);
      await site.cfs("mount", "--server", direct, near);
      await mkdir(join(near, "team"));
      for (const path of [near, join(near, "team")]) await chmod(path, 0o777);
      await admin("tenant", "create", "team", "--path", "/team");
      for (const rights of ["root", "user", "tenant"] as const) {
        const { token } = JSON.parse(await admin("token", "create", "--client", "--json", ...grants[rights])) as { token: string };
        const parsed = parseToken(token);
        await enrolMachine({
          token: parsed,
          servers: parsed.addresses.map(addressOf),
          home: homeOf(rights),
          signal: new AbortController().signal,
        });
      }
    });
    afterEach(() => cable.repair());
    afterAll(() => owner.disposeAsync());

    test("needs no next client if a program has written it with the library", async () => {
      await (await libraryOf("plain", false)).writeAndDie();
      expect(await readFile(join(near, "plain/file"), "utf8")).toBe(text);
    });

    test.each([
      ["mount", () => site.cfs("mount", "--ro", "--server", direct, site.directory("next"))],
      ["library", () => connectAs("root")],
      ["nfs", () => startGateway("nfs")],
      ["s3", () => startGateway("s3")],
      ["nbd", () => startGateway("nbd")],
    ])("arrives with the next %s, which names the server in another way", async (kind, next) => {
      const flags = kind === "mount" ? [] : ["--no-supervisor"];
      // The library comes last, because its paths need the lease of the root directory.
      const victims = [await mountOf(`${kind}-1`, "root", ...flags), await libraryOf(`${kind}-2`, true)];
      await killDuringOutage(...victims);
      await next();
      for (const number of [1, 2]) expect(await readFile(join(near, `${kind}-${number}/file`), "utf8")).toBe(text);
      for (const victim of victims) expect(await waitingOf(victim)).toEqual([]);
    });

    test("waits for its file system, its rights and a usable lost+found, and the status says where", async () => {
      const port = await freePort();
      const other = await site.start(["server", "start", "--data", site.directory("other-drive"), "--listen", `127.0.0.1:${port}`], port);
      const victim = await mountOf("waits", "root");
      await killDuringOutage(victim);
      const waiting = await waitingOf(victim);
      for (const rights of ["user", "tenant"] as const) await connectAs(rights);
      await (await connect({ server: `127.0.0.1:${other.port}`, home: site.directory("no-home") })).close();
      await evict(victim);
      const taken = ["lost+found", "lost+found.1", "lost+found.2"].map((name) => join(near, name));
      for (const path of taken) await writeFile(path, "");
      await connectAs("root");
      expect(await waitingOf(victim)).toEqual(waiting);
      const { stdout } = await site.run(process.execPath, ...programArguments(["status", "--server", direct]));
      expect(stdout).toMatch(new RegExp(`${waiting[0]?.path} +waiting +\\d changes of ${victim.name}`));
      for (const path of taken) await rm(path);
      await connectAs("root");
      expect([await takeSaved(near), await waitingOf(victim)]).toEqual([text, []]);
    });

    test("stays within the reach of its tenant, also if a client of root saves it", async () => {
      const victim = await mountOf("own", "tenant");
      await killDuringOutage(victim);
      await evict(victim);
      await connectAs("root");
      expect([await takeSaved(join(near, "team")), existsSync(join(near, "lost+found"))]).toEqual([text, false]);
    });

    test.each([
      ["tenant", "team"],
      ["user", ""],
    ] as const)("goes to lost+found when the running mount of a %s is evicted", async (rights, top) => {
      const mount = await mountOf(`evicted-${rights}`, rights);
      cable.cut();
      await mount.write();
      await evict(mount);
      cable.repair();
      await expect.poll(() => cfsAs(rights, "status").catch(String), patiently).toMatch(/its data is in \/lost\+found\/[^/]+\/file/);
      expect([await takeSaved(join(near, top)), await waitingOf(mount)]).toEqual([text, []]);
    });
  },
);
