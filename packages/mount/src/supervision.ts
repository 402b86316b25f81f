/**
 * The worker's side of the contract with its supervisor (native/crates/supervisor).
 *
 * The worker says in a note what shall happen when it has ended. While it says nothing it counts as
 * starting, and the supervisor falls back to the last program that has served.
 */
import { ftruncateSync, readSync, writeSync } from "node:fs";
import { constants } from "node:os";
import { CfsError } from "@cfs/core";
import { SharedMemory } from "@cfs/native";
import { HandOver, handOverAreas, handOverBytes } from "@cfs/vfs";

export const workerFds = { fuse: 3, changes: 5, handOver: 6 } as const;
const wishes = { restart: 1, end: 2, upgrade: 3 } as const;
const noteAt = { wish: 0, stopCount: 1, words: 2 } as const;

export interface WorkerHistory {
  /** Workers that have ended unasked. */
  readonly restartCount: number;
  readonly upgradeCount: number;
  /** Requests that got EIO, because they ended one worker after the other. */
  readonly refusedCount: number;
  /** Why and when this worker came: "upgrade", a signal or an exit code. Null for the first. */
  readonly lastRestart: { readonly cause: string; readonly time: string } | null;
}

export const noHistory: WorkerHistory = { restartCount: 0, upgradeCount: 0, refusedCount: 0, lastRestart: null };

/** For the holder of a hand-over, while no supervisor runs: the last worker wanted no successor. */
export function isMountOver(handOverFd: number): boolean {
  const wish = Buffer.alloc(1);
  readSync(handOverFd, wish, 0, 1, noteAt.wish);
  return wish.readUInt8() === wishes.end;
}

/** Other processes hold the mount (held-supervisor.ts), so no signal unmounts it. */
export const isHeldMount: boolean = process.env["CFS_HELD"] !== undefined;

export class Supervision {
  readonly pid: number = process.ppid;
  readonly handOver: HandOver;
  /** A worker has served this mount before. */
  readonly isResumed: boolean;
  history: WorkerHistory;
  #isEnding = false;

  /** Null for a worker without a supervisor. */
  static find(): Supervision | null {
    const cause = process.env["CFS_WORKER_CAUSE"];
    return cause === undefined ? null : new Supervision(cause);
  }

  private constructor(told: string) {
    ftruncateSync(workerFds.handOver, handOverBytes);
    this.handOver = new HandOver((offsetBytes, lengthBytes) => SharedMemory.partOf(workerFds.handOver, offsetBytes, lengthBytes));
    this.history = (this.handOver.fact("history") as WorkerHistory | undefined) ?? noHistory;
    this.isResumed = told !== "mount";
    if (!this.isResumed) return;
    const cause = Object.entries(constants.signals).find(([, number]) => told === `signal ${number}`)?.[0] ?? told;
    this.history = { ...this.history, lastRestart: { cause, time: new Date().toISOString() } };
    if (cause !== "upgrade") this.count("restartCount");
  }

  count(what: Exclude<keyof WorkerHistory, "lastRestart">): void {
    this.history = { ...this.history, [what]: this.history[what] + 1 };
    this.handOver.note("history", this.history);
  }

  /** How many SIGTERM and SIGINT the supervisor has got. It sends SIGURG after each. */
  get stopCount(): number {
    const count = Buffer.alloc(1);
    readSync(workerFds.handOver, count, 0, 1, noteAt.stopCount);
    return count.readUInt8();
  }

  /** "end" is final: a later worker could take the next mount at this place for its own. */
  wish(what: "restart" | "end"): void {
    if (!this.#isEnding) writeSync(workerFds.handOver, Uint8Array.of(wishes[what]), 0, 1, noteAt.wish);
    this.#isEnding ||= what === "end";
  }

  /** Ends this process, and has the supervisor start that program. */
  async replaceBy(words: readonly string[], lastStep: () => Promise<unknown>): Promise<void> {
    if (this.#isEnding) throw new CfsError("BUSY", "it is being unmounted");
    const text = Buffer.from(`${words.join("\0")}\0\0`);
    if (noteAt.words + text.length > handOverAreas.header) throw new CfsError("TOO_BIG", `its command has ${text.length} bytes`);
    writeSync(workerFds.handOver, text, 0, text.length, noteAt.words);
    writeSync(workerFds.handOver, Uint8Array.of(wishes.upgrade), 0, 1, noteAt.wish);
    await Promise.allSettled([lastStep()]);
    // An exit would wait for the threads that wait in the kernel.
    process.kill(process.pid, "SIGKILL");
  }
}
