/** Links the runs of a restore that was not complete at once. */
import type { RestoreJob } from "./generated/messages.ts";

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
