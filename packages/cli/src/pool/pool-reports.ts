/** The mounted pools of this machine, for `cfs status`. A pool that hangs does not hold it up. */
import { CfsError, listMounts, type MountEntry, shellWord, shownText } from "@cfs/core";
import type { PoolStatus } from "@cfs/pool";
import type { Ui } from "../output/output.ts";
import { healthLine } from "./pool-status.ts";

export interface PoolReport {
  readonly mountpoint: string;
  readonly configPath: string;
  /** The pool of another user is hidden, which says nothing about its health. */
  readonly answer: "answers" | "hidden" | "silent";
  readonly status: PoolStatus | null;
}

const waitMs = 5_000;

async function reportOf({ mountpoint, source: configPath }: MountEntry, ui: Ui): Promise<PoolReport> {
  const { askRunning, readConfig } = await import("@cfs/pool");
  const silent = { mountpoint, configPath, answer: "silent", status: null } as const;
  const timeout = AbortSignal.timeout(waitMs);
  try {
    const answer = await askRunning(readConfig(configPath), { command: "status" }, { signal: AbortSignal.any([ui.signal, timeout]) });
    return answer?.type === "status" ? { ...silent, answer: "answers", status: answer.status } : silent;
  } catch (reason) {
    ui.signal.throwIfAborted();
    return !timeout.aborted && CfsError.from(reason).code === "ACCESS_DENIED" ? { ...silent, answer: "hidden" } : silent;
  }
}

/** A machine without pools does not load their code. */
export function poolReports(ui: Ui): Promise<PoolReport[]> {
  return Promise.all(listMounts().flatMap((mount) => (mount.type === "fuse.cfs-pool" ? reportOf(mount, ui) : [])));
}

export function printPool({ mountpoint, configPath, answer, status }: PoolReport, ui: Ui): void {
  const unknown = answer === "hidden" ? ui.paint("dim", "not visible") : ui.paint("red", "no answer");
  const state = status === null ? unknown : healthLine(status, ui);
  ui.print(`pool ${shownText(mountpoint)}  ${state}; see: cfs pool status -c ${shellWord(configPath)}`);
  for (const problem of status?.problems ?? []) ui.print(`  ${ui.paint("red", "!")} ${shownText(problem)}`);
}
