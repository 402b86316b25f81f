/**
 * The stored list of restores, on the coordinator of one epoch.
 *
 * Invariant: a job is stored before it changes anything, and a running one is never dropped. So
 * the next coordinator can tell which restores are incomplete.
 */
import type { RestoreJob } from "@cfs/api";
import { CfsError, Serial } from "@cfs/core";
import type { Filled } from "./restorer-protocol.ts";
import type { RestoredSettingsPorts } from "../admin/restored-settings.ts";
import type { ReachPorts } from "./reach.ts";

export type JobPorts = RestoredSettingsPorts & ReachPorts;

/** It is stored as JSON, so a later release may only add optional fields. */
export interface StoredJob extends Omit<RestoreJob, "command" | "progress" | "problemCode"> {
  readonly problemCode?: string;
  /** Only in the last moment of a job that copies a directory. */
  readonly filled?: Filled | undefined;
  /** That of the target; empty outside of tenants. */
  readonly tenantId: string;
  /** Of its process; empty before that has one. */
  readonly session: string;
}

const jobsMax = 50;
const textBytesMax = 256 << 10;

/** The oldest go first, and those that need attention last. `jobs` has the newest first. */
export function withinLimits(jobs: readonly StoredJob[]): StoredJob[] {
  const kept = [...jobs];
  while (kept.length > jobsMax || Buffer.byteLength(JSON.stringify(kept)) > textBytesMax) {
    // A command may still wait for the result of a recent one.
    const settled = kept.findLastIndex(({ state }, at) => at >= kept.length / 2 && (state === "done" || state === "repeated"));
    const dropped = settled >= 0 ? settled : kept.findLastIndex(({ state }) => state !== "running");
    if (dropped < 0) break;
    kept.splice(dropped, 1);
  }
  return kept;
}

export class JobBook {
  readonly engine: JobPorts;
  readonly #turns = new Serial();

  constructor(engine: JobPorts) {
    this.engine = engine;
  }

  /** The newest first. */
  get all(): StoredJob[] {
    return JSON.parse(this.engine.shards.first.state.trash.jobs ?? "[]") as StoredJob[];
  }

  /** That of another tenant looks like one that does not exist. */
  withId(id: string, tenantId: string | null = null): StoredJob {
    const job = this.all.find((one) => one.id === id && one.tenantId === (tenantId ?? one.tenantId));
    if (job !== undefined) return job;
    throw new CfsError("NOT_FOUND", "there is no restore with this id", { details: { next: "see: cfs admin restore list" } });
  }

  async rewrite(jobsOf: (old: readonly StoredJob[]) => readonly StoredJob[]): Promise<void> {
    await this.#turns.run(() => {
      const change = { kind: "jobs", text: JSON.stringify(withinLimits(jobsOf(this.all))) } as const;
      return this.engine.shards.first.commit({ type: "changeTrash", change }, "the list of restores was not changed");
    });
  }

  /** A job that has ended stays as it is. */
  change(id: string, change: Partial<StoredJob>): Promise<void> {
    return this.rewrite((all) => all.map((job) => (job.id === id && job.state === "running" ? { ...job, ...change } : job)));
  }
}
