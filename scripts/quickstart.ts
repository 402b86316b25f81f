/**
 * `npm run quickstart`: one cfs server on loopback over six drive folders, mounted, or several with
 * `-- --nodes N`; and `-- demo`, `-- stop`, `-- destroy`.
 *
 * Running it again is always safe: what already runs is kept, what died is started, a mount whose
 * process died is replaced. A run that is interrupted takes back what it started. Data is deleted
 * by `destroy` only.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, realpathSync, rmSync, rmdirSync, statSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { runDemo } from "./quickstart/demo.ts";
import { type Order, parseOrder, usage } from "./quickstart/arguments.ts";
import { addressesOf, isComplete, untilStatus } from "./quickstart/health.ts";
import { mountAt, mountHealth } from "./quickstart/mounts.ts";
import { Problem } from "./quickstart/problem.ts";
import { listenerName } from "./quickstart/processes.ts";
import { dashboardLines, isListening, partsOf, runCfs, spawnServer, stopServer, waitUntilReady } from "./quickstart/server.ts";
import { runSitesDemo } from "./quickstart/sites-demo.ts";
import { defaultPort, isRunning, type ServerProcess, type State, StateFile } from "./quickstart/state.ts";

const root = realpathSync(fileURLToPath(new URL("../", import.meta.url)));
const stateFile = new StateFile(root);
const interrupted = new AbortController();

type Start = Extract<Order, { verb: "start" | "demo" }>;

/** As a person would write it: relative inside the checkout. */
function shown(path: string): string {
  const inside = relative(root, path);
  return inside.startsWith("..") ? path : `./${inside}`;
}

/** Makes sure that the servers run; returns the state, and which ones this run started. */
async function ensureServers(order: Start): Promise<{ state: State; started: readonly number[] }> {
  const before = stateFile.read();
  const port = order.port ?? before.port;
  const count = Math.max(order.nodes ?? 1, before.servers.length);
  if (port !== before.port && before.servers.some(isRunning)) {
    throw new Problem(`the server already runs on port ${before.port}`, "Stop it first: npm run quickstart -- stop");
  }
  let state: State = { ...before, port };
  const started: number[] = [];
  try {
    for (let index = 0; index < count; index++) {
      if (isRunning(state.servers[index] ?? null)) continue;
      started.push(index);
      state = await startServer(state, index, count);
    }
  } catch (reason) {
    await stopServers(state, started);
    throw reason;
  }
  if (started.length === 0) console.log(`cfs is already running on 127.0.0.1:${port}`);
  return { state, started };
}

async function startServer(before: State, index: number, count: number): Promise<State> {
  const parts = partsOf(root, stateFile.folder, before.port, index, count);
  const { port, folder } = parts;
  if (await isListening(port)) {
    throw new Problem(
      `port ${port} is in use by ${listenerName(port)}`,
      `Stop that program, or use another port: npm run quickstart -- --port ${before.port + 100}`,
    );
  }
  console.log(`starting ${count === 1 ? "cfs" : `server ${index + 1} of ${count}`} on 127.0.0.1:${port} over drives in ${shown(folder)}`);
  const server = await spawnServer(parts);
  const state = withServer(before, index, server);
  stateFile.write(state);
  try {
    await waitUntilReady(server, parts, interrupted.signal);
  } catch (reason) {
    await stopServers(state, [index]);
    throw reason;
  }
  return state;
}

function withServer(state: State, index: number, server: ServerProcess | null): State {
  const servers = Array.from({ length: Math.max(state.servers.length, index + 1) }, (_unused, at) => state.servers[at] ?? null);
  servers[index] = server;
  return { ...state, servers };
}

/** At the same time, because a server that stops waits for others to take over. */
async function stopServers(state: State, which: readonly number[]): Promise<boolean> {
  const running = which.map((index) => state.servers[index] ?? null).filter(isRunning);
  const how = await Promise.all(running.map(stopServer));
  stateFile.write(which.reduce((next, index) => withServer(next, index, null), state));
  return how.every((one) => one === "stopped");
}

/**
 * Takes a mount away whose process is dead; the lazy way, because nothing answers there any more.
 */
function detach(mountPoint: string): void {
  for (const [program, flag] of [
    ["fusermount3", "-uz"],
    ["umount", "-l"],
  ] as const) {
    spawnSync(program, [flag, mountPoint], { stdio: "ignore" });
    if (mountAt(mountPoint) === null) return;
  }
  throw new Problem(`the dead mount at ${mountPoint} cannot be removed`, `Run as root: umount -l ${mountPoint}`);
}

/**
 * Refuses what no mount could use, and makes the folder when it is missing. Looks at names only: a
 * cfs mount may not answer now.
 */
function checkMountPoint(mountPoint: string): void {
  const choose = "Choose another: npm run quickstart -- MOUNTPOINT";
  const mount = mountAt(mountPoint);
  if (mount?.type === "fuse.cfs") return;
  if (mount !== null) throw new Problem(`${mountPoint} is already a mount point (${mount.type} from ${mount.source})`, choose);
  try {
    mkdirSync(mountPoint, { recursive: true });
    if (readdirSync(mountPoint).length > 0) throw new Problem(`${mountPoint} is not empty; mounting would hide what is in it`, choose);
  } catch (reason) {
    if (reason instanceof Problem) throw reason;
    const isFile = existsSync(mountPoint) && !statSync(mountPoint).isDirectory();
    throw new Problem(isFile ? `${mountPoint} is not a directory` : `${mountPoint} cannot be used: ${(reason as Error).message}`, choose);
  }
}

/**
 * True when cfs is mounted there and answers. A mount whose process died is taken away. The server
 * runs by now, so a living mount answers.
 */
function isMounted(mountPoint: string): boolean {
  if (mountAt(mountPoint) === null) return false;
  if (mountHealth(mountPoint, 10_000) === "answers") return true;
  console.log(`the mount at ${shown(mountPoint)} is left over from a process that died; replacing it`);
  detach(mountPoint);
  return false;
}

function next(mountPoint: string, port: number): string {
  const at = shown(mountPoint);
  const server = port === defaultPort ? "" : ` --server 127.0.0.1:${port}`;
  const lines = [
    [`cp -r packages ${at}/`, "copy some files to it"],
    [`./cfs bench ${at}`, "measure its speed"],
    [`./cfs status${server}`, "show its state"],
    ["./cfs --help", "list all commands"],
  ] as const;
  const width = Math.max(...lines.map(([command]) => command.length));
  return [
    `\ncfs is mounted at ${at}. Try:`,
    ...lines.map(([command, meaning]) => `  ${command.padEnd(width)}   ${meaning}`),
    "To stop: npm run quickstart -- stop (the data stays; npm run quickstart starts again)",
  ].join("\n");
}

async function start(order: Start): Promise<State> {
  checkMountPoint(order.mountPoint);
  // The servers and the mount inherit it.
  if (order.transport !== undefined) process.env["CFS_TRANSPORT"] = order.transport;
  const { state: running, started } = await ensureServers(order);
  const state = { ...running, mountPoints: [...new Set([...running.mountPoints, order.mountPoint])] };
  const address = `127.0.0.1:${state.port}`;
  try {
    stateFile.write(state);
    if (state.servers.length > 1) {
      console.log("waiting until the servers have their copies");
      await untilStatus(root, state, interrupted.signal, isComplete);
    }
    if (!isMounted(order.mountPoint) && (await runCfs(root, ["mount", "--server", address, order.mountPoint])) !== 0) {
      throw new Problem(
        `mounting at ${order.mountPoint} failed; the message above says why`,
        `The server's log: ${join(stateFile.folder, "server.log")}`,
      );
    }
    interrupted.signal.throwIfAborted();
  } catch (reason) {
    if (started.length > 0) await stop();
    throw reason;
  }
  return state;
}

async function show({ mountPoint }: Start, state: State): Promise<void> {
  const { port, servers } = state;
  const server = port === defaultPort ? [] : ["--server", `127.0.0.1:${port}`];
  const link = dashboardLines(root, servers.length > 1 ? ["--server", addressesOf(state)] : server);
  await runCfs(root, ["status", ...server]);
  if (servers.length > 1) await runCfs(root, ["admin", "node", "list", ...server]);
  console.log(next(mountPoint, port));
  process.stdout.write(await link);
}

async function unmount(mountPoint: string): Promise<void> {
  const mount = mountAt(mountPoint);
  if (mount?.type !== "fuse.cfs") return;
  if (mountHealth(mountPoint, 3_000) !== "answers") return detach(mountPoint);
  if ((await runCfs(root, ["umount", mountPoint])) !== 0 || mountAt(mountPoint) !== null) {
    throw new Problem(
      `${shown(mountPoint)} cannot be unmounted; the message above names the programs that use it`,
      "Leave that folder in every shell, close the files in it, then run the same command again.",
    );
  }
  console.log(`unmounted ${shown(mountPoint)}`);
}

/** Unmounts and stops what runs; the data stays. */
async function stop(): Promise<void> {
  const state = stateFile.read();
  for (const mountPoint of state.mountPoints) await unmount(mountPoint);
  if (state.servers.some(isRunning)) {
    const isClean = await stopServers(state, [...state.servers.keys()]);
    console.log(isClean ? "cfs is stopped" : "cfs did not stop in time and was killed; nothing acknowledged is lost");
  } else console.log("cfs is not running");
  if (existsSync(stateFile.folder)) stateFile.write({ port: state.port, servers: state.servers.map(() => null), mountPoints: [] });
}

async function destroy(): Promise<void> {
  await stop();
  if (!existsSync(stateFile.folder)) return console.log("there is no data to delete");
  const size = spawnSync("du", ["-sh", stateFile.folder], { encoding: "utf8" }).stdout.split("\t")[0] ?? "?";
  console.log(`deleting ${shown(stateFile.folder)} with all data on the drives (${size})`);
  rmSync(stateFile.folder, { recursive: true });
  const mountPoint = join(root, "mnt");
  if (existsSync(mountPoint) && mountAt(mountPoint) === null && readdirSync(mountPoint).length === 0) rmdirSync(mountPoint);
}

async function main(): Promise<number> {
  const order = parseOrder(process.argv.slice(2), root, process.env["INIT_CWD"] ?? process.cwd());
  switch (order.verb) {
    case "help":
      console.log(usage);
      return 0;
    case "start":
      await show(order, await start(order));
      return 0;
    case "demo":
      await runDemo(
        { root, folder: stateFile.folder, mountPoint: order.mountPoint, signal: interrupted.signal },
        await start({ ...order, nodes: order.nodes ?? 6 }),
      );
      return 0;
    case "demo sites":
      await runSitesDemo({ root, folder: stateFile.folder, signal: interrupted.signal }, order.port ?? defaultPort + 100);
      return 0;
    case "stop":
      await stop();
      return 0;
    case "destroy":
      await destroy();
      return 0;
  }
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => interrupted.abort());
try {
  process.exitCode = await main();
} catch (reason) {
  if (interrupted.signal.aborted) {
    const rest = stateFile.read().servers.some(isRunning)
      ? "to stop the servers: npm run quickstart -- stop"
      : "everything that this run had started is stopped";
    console.error(`\nquickstart: interrupted; ${rest}`);
    process.exitCode = 130;
  } else if (reason instanceof Problem) {
    console.error(`\nquickstart: ${reason.message}\n  ${reason.cure}`);
    process.exitCode = 1;
  } else throw reason;
}
