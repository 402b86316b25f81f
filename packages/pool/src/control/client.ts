/** How commands reach a pool: by its control socket, or by a process of their own if none runs. */
import { type ChildProcess, spawn } from "node:child_process";
import { on, once } from "node:events";
import { connect, type Socket } from "node:net";
import { basename } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { Address } from "@cfs/core";
import { usableMemoryBytes } from "@cfs/core";
import type { FuseMountOptions } from "@cfs/native";
import { type Config, contentPaths } from "../config.ts";
import { refusal } from "../refusal.ts";
import { type Answer, type Event, type Report, type Request, socketAddress } from "./messages.ts";

export type MountAccess = Required<Pick<FuseMountOptions, "allowOther" | "noSuid" | "noDev">>;

/** What a new process has to do. */
export interface Order {
  readonly configPath: string;
  readonly request:
    | Request
    | { readonly command: "create" }
    | { readonly command: "mount"; readonly mountpoint: string; readonly access: MountAccess; readonly http: Address | undefined };
  /** Null for a process in the foreground, which logs to stderr. */
  readonly logPath: string | null;
  readonly isForced?: boolean;
  readonly isReset?: boolean;
  /** It overrides that of the configuration. */
  readonly scrubPeriodMs?: number | undefined;
}

export interface Listener {
  readonly signal: AbortSignal;
  readonly onReport?: (report: Report) => void;
}

export interface Started {
  readonly answer: Answer;
  readonly worker: ChildProcess;
}

/** Not on a drive, because the log matters most when that fails. */
export function defaultLogPath({ path }: Config): string {
  return path.startsWith("/etc/") ? `/var/log/cfs-${basename(path, ".conf")}.log` : `${path}.log`;
}

async function answerIn<T>(
  messages: AsyncIterable<T>,
  eventOf: (message: T) => Event,
  config: Config,
  { onReport }: Listener,
): Promise<Answer> {
  for await (const message of messages) {
    const event = eventOf(message);
    if (event.type === "error") throw refusal(event.code, event.message, event.next);
    if (event.type === "status" || event.type === "done") return event;
    onReport?.(event);
  }
  throw refusal("IO", "the process of the pool has ended", `see its log, by default ${defaultLogPath(config)}`);
}

async function connectTo(config: Config): Promise<Socket | null> {
  for (const path of contentPaths(config)) {
    try {
      using address = socketAddress(path);
      const socket = connect(address.path);
      await once(socket, "connect");
      return socket;
    } catch (reason) {
      if ((reason as NodeJS.ErrnoException).code === "EACCES")
        throw refusal("ACCESS_DENIED", `${path}.ctrl belongs to another user`, "run the command as root");
    }
  }
  return null;
}

/** Null if no process has the pool open. */
export async function askRunning(config: Config, request: Request, listener: Listener): Promise<Answer | null> {
  const socket = await connectTo(config);
  if (socket === null) return null;
  try {
    socket.write(`${JSON.stringify(request)}\n`);
    return await answerIn(
      createInterface({ input: socket, signal: listener.signal }),
      (line) => JSON.parse(line) as Event,
      config,
      listener,
    );
  } catch (reason) {
    listener.signal.throwIfAborted();
    // It was stopping, and has not read the request.
    if (["ECONNRESET", "EPIPE"].includes((reason as NodeJS.ErrnoException).code ?? "")) return null;
    throw reason;
  } finally {
    socket.destroy();
  }
}

/** Resolves with the first answer. After that only a mount goes on. */
export async function startWorker(config: Config, order: Omit<Order, "configPath">, listener: Listener): Promise<Started> {
  // The catalog is in memory, and grows with the pool.
  const heap = [
    `--max-old-space-size=${Math.floor(usableMemoryBytes() / 2 ** 20)}`,
    "--initial-old-space-size=256",
    "--max-semi-space-size=16",
  ];
  const main = fileURLToPath(new URL("./worker-main.ts", import.meta.url));
  const worker = spawn(process.execPath, [...process.execArgv, ...heap, main, JSON.stringify({ ...order, configPath: config.path })], {
    stdio: ["ignore", "ignore", order.logPath === null ? "inherit" : "ignore", "ipc"],
    env: { ...process.env, UV_THREADPOOL_SIZE: String(16 + config.parityThreads + config.data.size) },
    detached: order.logPath !== null,
    cwd: "/",
  });
  listener.signal.addEventListener("abort", () => worker.kill("SIGTERM"));
  const answer = await answerIn(on(worker, "message", { close: ["close"] }), ([event]) => event as Event, config, listener);
  return { answer, worker };
}

export async function ask(config: Config, request: Request, listener: Listener): Promise<Answer> {
  return (
    (await askRunning(config, request, listener)) ??
    (await startWorker(config, { request, logPath: defaultLogPath(config) }, listener)).answer
  );
}
