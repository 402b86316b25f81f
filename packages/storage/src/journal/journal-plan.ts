/**
 * Which drives get the copies of a journal file. Pure.
 *
 * Invariant: a lone copy lies on a drive of the plan, also when that is full. No start would notice
 * that another drive with the newest file is missing.
 */
import type { DriveState } from "./journal-drives.ts";
import type { LogFile } from "./journal-file.ts";

export interface JournalPlan {
  readonly copyCount: number;
  /** Other drives get a copy only when these cannot take it. Empty: all drives are alike. */
  readonly preferredIds: readonly string[];
}

export function isPreferred({ preferredIds }: JournalPlan, { drive }: DriveState): boolean {
  return preferredIds.length === 0 || preferredIds.includes(drive.driveId);
}

/** The first `candidates` that give the file the copies that it lacks. */
export function drivesToAdd(plan: JournalPlan, { copies }: LogFile, candidates: readonly DriveState[]): DriveState[] {
  const free = candidates.filter((state) => state.isHealthy && copies.every((copy) => copy.state !== state));
  const placedCount = copies.filter(({ state }) => isPreferred(plan, state)).length;
  const best = free.filter((state) => isPreferred(plan, state)).slice(0, Math.max(0, plan.copyCount - placedCount));
  const others = plan.copyCount === 1 ? [] : free.filter((state) => !isPreferred(plan, state));
  return [...best, ...others.slice(0, Math.max(0, plan.copyCount - copies.length - best.length))];
}

/** The drives with space. Their order goes round with the file id, so that they share the load. */
export function drivesInTurn(plan: JournalPlan, file: LogFile, states: readonly DriveState[], nowMs: number): DriveState[] {
  const roomy = states.filter(
    (state) =>
      state.isHealthy && (state.fullUntilMs <= nowMs || state.spares.length > 0) && file.copies.every((copy) => copy.state !== state),
  );
  return [...Map.groupBy(roomy, (state) => isPreferred(plan, state)).values()].flatMap((group) => {
    const shift = file.fileId % group.length;
    return [...group.slice(shift), ...group.slice(0, shift)];
  });
}
