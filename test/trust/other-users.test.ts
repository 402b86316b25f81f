/** Needs root, FUSE and Samba. A second user of the machine tries each row of openings.ts. */
import type { ChildProcess } from "node:child_process";
import { chmodSync, existsSync, globSync, mkdirSync, readlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whyNoSamba } from "../smb/site.ts";
import { gossip, places, secret, sockets } from "./openings.ts";
import type { Socket } from "./openings.ts";
import { cfs, SharedMachine } from "./shared-machine.ts";

const why = whyNoSamba();
if (why !== null) console.warn(`skipped: ${why}`);

const user = 4713;
const checkout = resolve(import.meta.dirname, "../..");
let machine: SharedMachine;
let secondServer: ChildProcess, agent: ChildProcess;

/** Starts an agent as the Python library does, but with a socket that all users can reach. */
const asLibrary = `import os, socket, sys
listener, own = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
listener.bind("agent.sock"); os.chmod("agent.sock", 0o777); listener.listen(); own.connect("agent.sock")
assert listener.fileno() == 3
listener.set_inheritable(True); own.set_inheritable(True); print(flush=True); os.execv(sys.argv[1], sys.argv[1:])`;

const start = (...words: readonly string[]): Promise<ChildProcess> => machine.start(0, cfs(...words));
const must = (...words: readonly string[]): Promise<string> => machine.must(0, cfs(...words));
const drive = (name: string): string[] => ["--data", machine.folder(`drives/${name}`)];

function keepSecretIn(top: string): void {
  mkdirSync(join(top, "private"), 0o700);
  writeFileSync(join(top, "private", secret), secret.repeat(1 << 16), { mode: 0o644, flush: true });
}

async function startServers(): Promise<void> {
  await start("server", "start", ...drive("first"), "--shards", "2", "--s3", "127.0.0.1:9000");
  secondServer = await start("server", "join", ...drive("second"), "--seed", "127.0.0.1:9400", "--listen", "127.0.0.1:9402", "--no-index");
  await start("server", "init", ...drive("cluster"), "--shards", "1", "--listen", "0.0.0.0:9410", "--no-index");
}

async function startMount(): Promise<void> {
  const [mnt, log] = [machine.folder("mnt"), join(machine.folder("logs"), "mount.log")];
  await start("mount", "--foreground", mnt, "--cache-dir", machine.folder("cache"), "--cache-size", "256M", "--log", log, "--http", "9420");
  keepSecretIn(mnt);
  mkdirSync(join(mnt, "shared"));
  chmodSync(join(mnt, "shared"), 0o1777);
  // Metrics have lines for each cache directory.
  mkdirSync(join(mnt, "private", `${secret}-cache`));
  await must("admin", "cache", "set", `/private/${secret}-cache`, "--ttl", "1h");
}

async function startPool(): Promise<void> {
  const [data, parity, mnt] = [machine.folder("pool/d1"), machine.folder("pool/parity"), machine.folder("pool-mnt")];
  const config = ["--config", join(machine.base, "pool/pool.conf")];
  await must("pool", "create", ...config, "--data", data, "--parity", parity);
  await start("pool", "mount", ...config, "--foreground", "--log", join(machine.folder("logs"), "pool.log"), mnt);
  keepSecretIn(mnt);
}

async function startGateways(): Promise<void> {
  const csi = machine.folder("csi");
  await start("gateway", "s3", "--listen", "127.0.0.1:9001");
  await start("gateway", "nfs");
  await start("gateway", "nbd", "--api", "127.0.0.1:10810");
  await start("conduit");
  const samba = cfs("gateway", "smb", "/", "--state", machine.folder("smb/state"));
  await machine.start(0, ["env", `CFS_SMB_RUN_DIR=${machine.folder("smb/run")}`, ...samba]);
  agent = await machine.start(0, ["python3", "-c", asLibrary, ...cfs("agent", "--socket", "agent.sock")]);
  await start("csi", "controller", "--endpoint", join(csi, "controller.sock"));
  await start("csi", "keeper", "--state-dir", csi);
  await start("csi", "node", "--endpoint", join(csi, "node.sock"), "--node-id", "n1", "--state-dir", csi);
}

async function answerAt({ attempt }: Socket): Promise<string> {
  const { stdout, stderr } = await machine.run(user, attempt);
  return stdout + stderr;
}

/** Empty for a process that has ended. */
function targetOf(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return "";
  }
}

describe.skipIf(why !== null)("a second user of the machine", () => {
  beforeAll(async () => {
    machine = await SharedMachine.open();
    machine.folder("drive-of-user", user);
    await Promise.all([startServers().then(() => Promise.all([startMount(), startGateways()])), startPool()]);
  }, 400_000);
  afterAll(async () => {
    // It would wait for its own connection.
    agent?.kill("SIGKILL");
    await machine[Symbol.asyncDispose]();
  });

  test("finds no socket that the table lacks, and the table has no other", async () => {
    const lines = (await machine.must(0, ["ss", "--no-header", "--listening", "--numeric", "--query=tcp,udp,unix"])).trim().split("\n");
    const found = lines.map((line) => line.replace(/^(\S+)(?:\s+\S+){3}\s+(\S+).*/, "$1 $2").replace(`${machine.base}/`, ""));
    const rows = [...sockets, gossip];
    expect(found.filter((one) => !rows.some(({ address }) => address.test(one)))).toEqual([]);
    expect(rows.filter(({ address }) => !found.some((one) => address.test(one))).map(({ what }) => what)).toEqual([]);
  });

  test("finds no open file outside the places of the table", () => {
    const processes = globSync("/proc/[0-9]*").filter((path) => targetOf(`${path}/ns/net`) === targetOf(machine.network));
    const files = processes.flatMap((path) => globSync(`${path}/fd/*`).map(targetOf)).filter((path) => path.startsWith("/"));
    const known = [checkout, ...places.map(({ path }) => resolve(machine.base, path))];
    const isOfSystem = (path: string): boolean => /^\/(proc\/|sys\/|usr\/|memfd:|dev\/(?!shm))|\/process-\d+\.log$/.test(path);
    expect(files.filter((path) => !isOfSystem(path) && !known.some((top) => `${path}/`.startsWith(`${top}/`)))).toEqual([]);
  });

  test.for(places)("gets nothing private in $what", async ({ path, open }) => {
    const top = resolve(machine.base, path);
    const find = async (...condition: readonly string[]): Promise<string[]> =>
      (await machine.run(user, ["find", top, "-xdev", ...condition])).stdout.split("\n").filter((line) => line !== "");
    expect(existsSync(top)).toBe(true);
    expect((await find("-type", "f", "-readable", "!", "-empty")).filter((file) => open?.test(file) !== true)).toEqual([]);
    expect(await find("-writable", "-o", "-name", secret)).toEqual([]);
  });

  test.for(["mnt", "pool-mnt"])("uses root's mount at %s by the modes of its files", async (name) => {
    expect(await machine.must(user, ["ls", name])).toContain("private\n");
    expect(await machine.run(user, ["cat", `${name}/private/${secret}`])).toMatchObject({ code: 1, stdout: "" });
  });

  test.for(sockets)("gets nothing private from $what", async (socket) => {
    const answer = await answerAt(socket);
    expect(answer).toMatch(socket.answer);
    expect(answer).not.toContain(secret);
  });

  test("does not know the key of the gossip", async () => {
    await machine.stop(secondServer, "SIGKILL");
    expect(await answerAt(gossip)).toMatch(gossip.answer);
  });
});
