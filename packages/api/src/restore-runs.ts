/** What servers and clients know about the runs of restores: their limits, and their links. */
import type { RestoreJob } from "./generated/messages.ts";

export const restoresMax = 4;
/** So that no tenant takes all places. */
export const restoresPerTenantMax = 2;
/** The text of the only BUSY at which a command waits for its turn. */
export const tooManyRestores: string = `at most ${restoresMax} restores run at a time, and ${restoresPerTenantMax} for one tenant`;

export type Run = Pick<RestoreJob, "state" | "target" | "undoSnapshot"> & { readonly request: { readonly snapshot: string } };

/** The snapshots of later runs have a half restored tree. `jobs` begins with the newest. */
export function firstUndoSnapshot(job: Run, jobs: readonly Run[]): string {
  let name = job.undoSnapshot;
  for (const older of jobs.slice(jobs.indexOf(job) + 1)) {
    if (older.target !== job.target) continue;
    if (older.state !== "repeated" || older.request.snapshot !== job.request.snapshot) break;
    name = older.undoSnapshot || name;
  }
  return name;
}
