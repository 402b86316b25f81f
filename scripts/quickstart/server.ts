/** Starts and stops the server processes of the quickstart. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, mkdirSync, openSync, readdirSync, readFileSync, renameSync, statSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Problem } from "./problem.ts";
import { isRunning, processStart, type ServerProcess } from "./state.ts";

/** Of all servers together, when they are new. */
const driveCount = 6;
/** A start replays its journal; two seconds are usual, a minute is far more than it may take. */
const readyTimeoutMs = 60_000;
/** Short, so that people can watch a rebuild. */
export const rebuildAfterSeconds = 20;
/**
 * From the port of a server to that of its dashboard. The ports between are those of other servers.
 */
const httpOffset = 50;
const stopTimeoutMs = 30_000;
const logBytesMax = 16 * 1024 * 1024;

export interface ServerParts {
  /** The checkout: `cfs` is started from there. */
  readonly root: string;
  /** Drives and log of this server are kept there. */
  readonly folder: string;
  readonly port: number;
  readonly driveCount: number;
  /** Port of the first server, where this one is another; null for the first one. */
  readonly seedPort: number | null;
}

/** Of server `index`, counted from 0, of so many. */
export function partsOf(root: string, folder: string, port: number, index: number, count: number): ServerParts {
  const own = { root, port: port + index, driveCount: Math.max(1, Math.floor(driveCount / count)) };
  return index === 0 ? { ...own, folder, seedPort: null } : { ...own, folder: join(folder, `server${index + 1}`), seedPort: port };
}

export function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ host: "127.0.0.1", port, timeout: 1_000 });
    const end = (answer: boolean): void => {
      socket.destroy();
      resolve(answer);
    };
    socket.once("connect", () => end(true));
    socket.once("error", () => end(false));
    socket.once("timeout", () => end(false));
  });
}

export function logTail(path: string, lineCount: number): string {
  if (!existsSync(path)) return "";
  return readFileSync(path, "utf8").trimEnd().split("\n").slice(-lineCount).join("\n");
}

/** Those that are there; of a new server as many as it is to have. */
function driveFolders({ folder, driveCount: count }: ServerParts): string[] {
  const known = readdirSync(folder).filter((name) => /^drive\d+$/.test(name));
  const names = known.length > 0 ? known : Array.from({ length: count }, (_unused, index) => `drive${index + 1}`);
  return names.map((name) => join(folder, name));
}

/** A new server joins the first one; one that has joined starts like any other. */
function orderOf({ seedPort }: ServerParts, drives: readonly string[]): string[] {
  const isNew = !drives.some((drive) => existsSync(join(drive, "identity.json")));
  return seedPort !== null && isNew ? ["server", "join", "--seed", `127.0.0.1:${seedPort}`] : ["server", "start"];
}

/** Starts the server in a session of its own. It is up when `waitUntilReady` returns. */
export async function spawnServer(parts: ServerParts): Promise<ServerProcess> {
  const { root, folder, port } = parts;
  // With port 0 the kernel finds a free one.
  const httpPort = port + httpOffset > 65_535 || (await isListening(port + httpOffset)) ? 0 : port + httpOffset;
  mkdirSync(folder, { recursive: true });
  const logPath = join(folder, "server.log");
  if (existsSync(logPath) && statSync(logPath).size > logBytesMax) renameSync(logPath, `${logPath}.1`);
  const drives = driveFolders(parts);
  for (const drive of drives) mkdirSync(drive, { recursive: true });
  const log = openSync(logPath, "a", 0o600);
  try {
    const args = [...orderOf(parts, drives), ...drives.flatMap((drive) => ["--data", drive]), "--listen", `127.0.0.1:${port}`];
    args.push("--rebuild-after", `${rebuildAfterSeconds}s`, "--http", `127.0.0.1:${httpPort}`);
    // Who has typed sudo opens the dashboard and tries the commands without it.
    if (process.geteuid?.() === 0 && process.env["SUDO_UID"]) args.push("--allow-user", process.env["SUDO_UID"]);
    const child = spawn(join(root, "cfs"), args, { cwd: folder, detached: true, stdio: ["ignore", log, log] });
    const startTicks = child.pid === undefined ? null : processStart(child.pid);
    if (child.pid === undefined || startTicks === null) throw new Problem("the server process could not be started", `See ${logPath}`);
    child.unref();
    return { pid: child.pid, startTicks };
  } finally {
    closeSync(log);
  }
}

export async function waitUntilReady(server: ServerProcess, { folder, port }: ServerParts, signal: AbortSignal): Promise<void> {
  const logPath = join(folder, "server.log");
  for (let waitedMs = 0; waitedMs < readyTimeoutMs; waitedMs += 50) {
    signal.throwIfAborted();
    if (!isRunning(server))
      throw new Problem(`the server ended while starting. The end of its log:\n${logTail(logPath, 15)}`, `The whole log: ${logPath}`);
    if (await isListening(port)) return;
    await delay(50, undefined, { signal });
  }
  throw new Problem(
    `the server does not answer on port ${port} after ${readyTimeoutMs / 1000} s. The end of its log:\n${logTail(logPath, 15)}`,
    `The whole log: ${logPath}`,
  );
}

/**
 * Asks the server to end and waits for it; what does not end in time is killed, which loses nothing
 * that was acknowledged.
 */
export async function stopServer(server: ServerProcess): Promise<"stopped" | "killed"> {
  if (!isRunning(server)) return "stopped";
  process.kill(server.pid, "SIGTERM");
  for (let waitedMs = 0; waitedMs < stopTimeoutMs; waitedMs += 50) {
    if (!isRunning(server)) return "stopped";
    await delay(50);
  }
  process.kill(server.pid, "SIGKILL");
  while (isRunning(server)) await delay(20);
  return "killed";
}

/** Runs `./cfs ARGS` with its output on this terminal; returns its exit code. */
export async function runCfs(root: string, args: readonly string[]): Promise<number> {
  const child = spawn(join(root, "cfs"), args, { stdio: "inherit" });
  const [code] = (await once(child, "exit")) as [number | null];
  return code ?? 130;
}

/** What `./cfs ARGS --json` prints; null when it fails. The exit code 3 comes with an answer. */
export function askCfs<T>(root: string, args: readonly string[]): Promise<T | null> {
  return new Promise((resolve) => {
    execFile(join(root, "cfs"), [...args, "--json"], (error, stdout) =>
      resolve(error === null || error.code === 3 ? (JSON.parse(stdout) as T) : null),
    );
  });
}

/** Empty if the server has no dashboard. `flags` name the server. */
export async function dashboardLines(root: string, flags: readonly string[]): Promise<string> {
  const words = ["admin", "dashboard", ...flags];
  const link = await askCfs<{ readonly url: string }>(root, words);
  return link === null
    ? ""
    : `\nSee it in your browser:\n  ${link.url}\nThe link works once, within 15 minutes. For a new one: ./cfs ${words.join(" ")}\n`;
}
