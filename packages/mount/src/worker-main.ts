/**
 * Entry point of the worker process: takes its configuration by one message or from the
 * hand-over, and serves until the mount is gone. With `--check` it only says whether it could take over.
 * With `--report-death` it only tells the servers that a mount has ended (death-notice.ts).
 *
 * SIGTERM and SIGINT unmount: what runs is finished, what was written is brought to the server, then the process ends. A server that is away
 * holds it up for some seconds: whatever else ends with the machine would be killed later, and the next mount brings what is left (kept-files.ts).
 */
import { flushCompileCache } from "node:module";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, jsonText, usableMemoryBytes, writeToStderr } from "@cfs/core";
import { notifyThreadsMax } from "@cfs/fuse";
import { fuseUnmount, guardExit, letHeapGrow } from "@cfs/native";
import { reportDeath } from "./death-notice.ts";
import { isHeldMount, Supervision } from "./supervision.ts";
import { checkTakeOver, keepServerUser } from "./upgrade.ts";
import { writeBehindWord } from "./worker-command.ts";
import { failureMessage, startWorker } from "./worker.ts";
import type { Worker, WorkerConfig } from "./worker.ts";

guardExit();
// Before the first use of the pool: invalidations that wait in the kernel must not take all of it.
process.env["UV_THREADPOOL_SIZE"] = String(notifyThreadsMax + 4);

let mountpoint: string | null = null;
let worker: Worker | null = null;
let supervision: Supervision | null = null;
const stopCounts = { own: 0, obeyed: 0 };

const endMs = 8_000;

async function unmount(): Promise<void> {
  supervision?.wish("end");
  if (mountpoint === null) process.exit(0);
  const ending = delay(endMs);
  await Promise.race([worker?.writeBack(), ending]);
  try {
    await fuseUnmount(mountpoint, { lazy: true });
  } catch (reason) {
    writeToStderr(`${jsonText({ level: "error", message: "unmounting failed", reason: String(reason) })}\n`);
    worker?.close();
  }
  await ending;
  if (!(worker?.isLeftToNext ?? supervision?.isResumed ?? false)) return;
  writeToStderr(
    `${jsonText({ level: "error", message: "ended without the server, which is away; the next mount brings what it lacks" })}\n`,
  );
  process.exit(1);
}

async function serve(config: WorkerConfig): Promise<void> {
  try {
    // Caches have budgets, but programs decide how many files are open and locked.
    letHeapGrow(usableMemoryBytes() / 2);
    mountpoint = config.mountpoint;
    supervision?.handOver.note("config", config);
    keepServerUser(config, (completed) => supervision?.handOver.note("config", completed));
    stopIfAsked();
    worker = await startWorker(config, writeToStderr, supervision);
    // Until the mounting process has seen the mount work, the end of this one is its error.
    if (process.connected) process.once("disconnect", () => supervision?.wish("restart"));
    process.send?.({ type: "ready" });
    // For the next mount: this process may be killed at any moment.
    flushCompileCache();
  } catch (reason) {
    if (supervision?.isResumed === true) throw reason;
    process.send?.(failureMessage(reason), () => process.exit(1));
    return;
  }
  // The worker has logged a lost change. That is no crash.
  await worker.ended.catch((reason: unknown) => (reason instanceof CfsError ? process.exit(1) : crash(reason)));
  process.exit(0);
}

/** What nobody expected ends the process, and the log says why. */
function crash(reason: unknown): void {
  writeToStderr(
    `${jsonText({ level: "error", message: "the mount process failed", reason: reason instanceof Error ? (reason.stack ?? reason.message) : String(reason) })}\n`,
  );
  process.exit(1);
}

/** A terminal and systemd send one signal to both processes. That counts once. */
function stopIfAsked(): void {
  if (isHeldMount) return;
  const count = Math.max(stopCounts.own, supervision?.stopCount ?? 0);
  if (count > stopCounts.obeyed) unmount().catch(crash);
  stopCounts.obeyed = count;
}

async function main(words: readonly string[]): Promise<void> {
  const [flag, argument = ""] = words.filter((word) => word !== writeBehindWord);
  const added = words.includes(writeBehindWord) ? { hasWriteBehind: true } : {};
  if (flag === "--check") {
    const failure = await checkTakeOver(argument).then(
      () => "",
      (reason: unknown) => CfsError.from(reason).text,
    );
    process.stdout.write(failure, () => process.exit(failure === "" ? 0 : 1));
    return;
  }
  if (flag === "--report-death") {
    await reportDeath(argument);
    process.exit(0);
  }
  supervision = Supervision.find();
  // A worker that takes over may have no socket while it waits, and the timers of a Clock hold no process.
  setInterval(() => undefined, 3_600_000);
  if (supervision?.isResumed === true) await serve({ ...(supervision.handOver.fact("config") as WorkerConfig), ...added });
  else process.once("message", (config: WorkerConfig) => void serve(config).catch(crash));
}

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.on(signal, () => {
    stopCounts.own++;
    stopIfAsked();
  });
}
process.on("SIGURG", stopIfAsked);
process.on("SIGHUP", () => undefined);
main(process.argv.slice(2)).catch(crash);
