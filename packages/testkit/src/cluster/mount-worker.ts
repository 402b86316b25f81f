/** Finds the worker of a mount without asking it, because it may be stopped. */
import { readFileSync } from "node:fs";

/** `pid`: as `cfs mount` names it. Throws between two workers. */
export function workerOf(pid: number): number {
  if (readFileSync(`/proc/${pid}/comm`, "utf8") !== "cfs-supervisor\n") return pid;
  const newest = /(\d+) $/.exec(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"))?.[1];
  if (newest === undefined) throw new Error(`the mount of process ${pid} has no worker at the moment`);
  return Number(newest);
}
