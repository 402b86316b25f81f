/**
 * Entry point of the worker process: takes its configuration by one message, serves until the mount is gone.
 *
 * SIGTERM and SIGINT unmount: what runs is finished, what was written is brought to the server, then the process ends. A server that is away
 * holds it up for some seconds: whatever else ends with the machine would be killed later, and the next mount brings what is left (kept-files.ts).
 */
import { flushCompileCache } from "node:module";
import { totalmem } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import { writeToStderr } from "@cfs/core";
import { notifyThreadsMax } from "@cfs/fuse";
import { fuseUnmount, guardExit, letHeapGrow } from "@cfs/native";
import { failureMessage, startWorker } from "./worker.ts";
import type { Worker, WorkerConfig } from "./worker.ts";

guardExit();
// Before the first use of the pool: invalidations that wait in the kernel must not take all of it.
process.env["UV_THREADPOOL_SIZE"] = String(notifyThreadsMax + 4);

let mountpoint: string | null = null;
let worker: Worker | null = null;

const endMs = 8_000;

async function unmount(): Promise<void> {
  if (mountpoint === null) process.exit(0);
  const ending = delay(endMs);
  await Promise.race([worker?.writeBack(), ending]);
  try {
    await fuseUnmount(mountpoint, { lazy: true });
  } catch (reason) {
    writeToStderr(`${JSON.stringify({ level: "error", message: "unmounting failed", reason: String(reason) })}\n`);
    worker?.close();
  }
  await ending;
  if (worker?.isLeftToNext !== true) return;
  writeToStderr(
    `${JSON.stringify({ level: "error", message: "ended without the server, which is away; the next mount brings what it lacks" })}\n`,
  );
  process.exit(1);
}

async function serve(config: WorkerConfig): Promise<void> {
  try {
    // Caches have budgets, but programs decide how many files are open and locked.
    letHeapGrow(totalmem() / 2);
    mountpoint = config.mountpoint;
    worker = await startWorker(config, writeToStderr);
    process.send?.({ type: "ready" });
    // For the next mount: this process may be killed at any moment.
    flushCompileCache();
  } catch (reason) {
    process.send?.(failureMessage(reason), () => process.exit(1));
    return;
  }
  await worker.ended;
  process.exit(0);
}

/** What nobody expected ends the process: the kernel then fails what waits, and the log says why. */
function crash(reason: unknown): void {
  writeToStderr(
    `${JSON.stringify({ level: "error", message: "the mount process failed", reason: reason instanceof Error ? (reason.stack ?? reason.message) : String(reason) })}\n`,
  );
  process.exit(1);
}

for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => void unmount().catch(crash));
process.on("SIGHUP", () => undefined);
process.once("message", (config: WorkerConfig) => void serve(config).catch(crash));
