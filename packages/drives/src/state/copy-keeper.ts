/**
 * Moves the journal and the state of this node to the drives of their plan (copy-plan.ts).
 *
 * 1. The new homes get their copies, beside the old ones.
 * 2. All drives record the new plan.
 * 3. The old copies end.
 *
 * Invariant: each recorded plan names homes that are complete. So a kill at any step is safe, and a
 * start can tell that it has only old copies.
 */
import type { ReportRequest } from "@cfs/api";
import { assert, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { FileGroupLog } from "@cfs/replication";
import type { Drive, MirroredKv } from "@cfs/storage";
import { directoryBytes } from "../space/directory-size.ts";
import { copyCountMax, isSamePlan, planCopies, rankDrives, usualPlan } from "./copy-plan.ts";
import type { CopyPlan, RatedDrive } from "./copy-plan.ts";
import type { StateCopies } from "./state-copies.ts";

export interface CopyKeeperParts {
  readonly log: Pick<FileGroupLog, "place" | "files" | "totalBytes" | "durableIndex">;
  readonly store: Pick<MirroredKv, "directories" | "prefer">;
  readonly stateCopies: StateCopies;
  /** The drives in service. */
  readonly open: readonly Drive[];
  readonly isWell: (driveId: string) => boolean;
  /** Writes `plan` to the drives. False unless all of them have it durably. */
  readonly record: () => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const measureWaitMs = 1_000;
/**
 * A home leaves below the first share of its reserve. A new one must keep the second share free.
 */
const [leaveShare, enterShare] = [0.5, 0.75];
/** A move that has not ended after so many steps takes only one step in so many reports. */
const [quickSteps, slowStride] = [10, 20];

export class CopyKeeper {
  readonly #parts: CopyKeeperParts;
  /** What the registry says, or is about to say. */
  plan: CopyPlan;
  #isRecorded = true;
  #goal: CopyPlan;
  #isMoving: boolean;
  #stepCount = 0;
  #isBusy = false;
  readonly #cramped = new WeakSet<Drive>();
  readonly #measuring = new WeakSet<Drive>();

  constructor(parts: CopyKeeperParts, plan: CopyPlan) {
    this.#parts = parts;
    this.plan = plan;
    this.#goal = plan;
    this.#isMoving = !isSamePlan(plan, usualPlan);
  }

  /** Of the file that has the fewest. */
  get journalCopies(): number {
    const { log } = this.#parts;
    const used = log.files().filter(({ firstIndex }) => firstIndex > 0 && firstIndex <= log.durableIndex);
    return Math.min(this.plan.copyCount, ...used.map(({ driveIds }) => driveIds.length));
  }

  /** The node cannot go on without this drive. */
  isLastHome({ driveId, statePath }: Drive): boolean {
    const { homeIds } = this.plan;
    return homeIds.includes(driveId) && (homeIds.length === 1 || this.#parts.store.directories.every((one) => one === statePath));
  }

  /** Takes the next step, unless one is under way. An older coordinator asks for no copies. */
  async follow(request: ReportRequest): Promise<void> {
    if (this.#isBusy || request.copiesMin === 0) return;
    this.#isBusy = true;
    try {
      await this.#follow(request);
    } finally {
      this.#isBusy = false;
    }
  }

  async #follow(request: ReportRequest): Promise<void> {
    const ranked = rankDrives(await this.#rate(request));
    if (ranked.length === 0) return;
    const copiesMin = Math.min(copyCountMax, Math.max(request.copiesMin, request.mayReduceCopies ? 1 : this.plan.copyCount));
    const goal = planCopies(ranked, copiesMin);
    if (!isSamePlan(goal, this.#goal)) [this.#goal, this.#isMoving, this.#stepCount] = [goal, true, 0];
    if (!this.#isMoving && isSamePlan(goal, usualPlan)) return;
    if (++this.#stepCount > quickSteps && this.#stepCount % slowStride !== 0) return;
    const homes = ranked.slice(0, goal.copyCount).map(({ drive }) => drive);
    if (!(await this.#adopt(goal, homes)) || !(await this.#settle(homes))) return;
    if (this.#isMoving) this.#parts.logger.info("journal and state have their drives", { state: homes.map(({ path }) => path).join(" ") });
    [this.#isMoving, this.#stepCount] = [false, 0];
  }

  /** Drives that have copies come first, so that nothing moves without a reason. */
  async #rate({ classes, leavingIds, removedIds }: ReportRequest): Promise<(RatedDrive & { readonly drive: Drive })[]> {
    const { open, stateCopies, isWell, clock } = this.#parts;
    const isMixed = new Set(classes.map(({ driveClass }) => driveClass)).size > 1;
    if (isMixed) await waitAtMost(clock, measureWaitMs, Promise.allSettled(open.map((drive) => this.#measure(drive))));
    const claimOf = (drive: Drive): number => 2 * Number(this.plan.homeIds.includes(drive.driveId)) + Number(this.#hasState(drive));
    const staying = open.filter(({ driveId }) => !leavingIds.includes(driveId) && !removedIds.includes(driveId));
    // The table gets the class of a new drive in a moment.
    if (staying.some(({ driveId }) => classes.every((one) => one.driveId !== driveId))) return [];
    return staying
      .toSorted((one, other) => claimOf(other) - claimOf(one))
      .map((drive) => {
        const { driveId } = drive;
        const isFit = !stateCopies.hasFailedOften(drive) && (!isMixed || (isWell(driveId) && !this.#cramped.has(drive)));
        return { drive, driveId, isFit, driveClass: classes.find((one) => one.driveId === driveId)?.driveClass ?? "" };
      });
  }

  /** A drive that hangs is asked once. */
  async #measure(drive: Drive): Promise<void> {
    if (this.#measuring.has(drive)) return;
    const { log, store } = this.#parts;
    this.#measuring.add(drive);
    try {
      const { freeBytes, reserveBytes } = await drive.capacity();
      const isHome = this.#hasState(drive) && !this.#cramped.has(drive);
      let neededBytes = reserveBytes * (isHome ? leaveShare : enterShare);
      // Counting the files of the state is worth it only for a drive that is about to get them.
      const isCandidate = this.#cramped.has(drive) || this.#goal.homeIds.includes(drive.driveId);
      if (isCandidate && !this.#hasState(drive))
        neededBytes += log.totalBytes + (await directoryBytes(store.directories[0] ?? drive.statePath));
      if (freeBytes < neededBytes) this.#cramped.add(drive);
      else this.#cramped.delete(drive);
    } finally {
      this.#measuring.delete(drive);
    }
  }

  #hasState({ statePath }: Drive): boolean {
    return this.#parts.store.directories.includes(statePath);
  }

  /** Steps 1 and 2. */
  async #adopt(goal: CopyPlan, homes: readonly Drive[]): Promise<boolean> {
    if (this.#isRecorded && isSamePlan(goal, this.plan)) return true;
    const { log, stateCopies, open, record } = this.#parts;
    const hasNewHomes = !this.#isRecorded || goal.homeIds.join() !== this.plan.homeIds.join();
    if (hasNewHomes) {
      const both = open.filter((drive) => homes.includes(drive) || this.#hasState(drive) || this.plan.homeIds.includes(drive.driveId));
      await stateCopies.refill(homes);
      if (!homes.every((drive) => this.#hasState(drive))) return false;
      await log.place({ copyCount: Math.max(both.length, this.plan.copyCount), preferredIds: both.map(({ driveId }) => driveId) });
      const files = log.files().filter(({ driveIds }) => driveIds.length > 0);
      if (!homes.every((drive) => this.#hasState(drive) && files.every(({ driveIds }) => driveIds.includes(drive.driveId)))) return false;
      // The files that a failed last home has taken along have no copies at all.
      if (this.plan.homeIds.length === 1 && !open.some(({ driveId }) => this.plan.homeIds.includes(driveId))) return false;
    }
    this.plan = goal;
    this.#isRecorded = (await record()) || !hasNewHomes;
    return this.#isRecorded;
  }

  /** Step 3. Later it brings back the copies that a failure has sent elsewhere. */
  async #settle(homes: readonly Drive[]): Promise<boolean> {
    const { log, store, stateCopies } = this.#parts;
    assert(this.#isRecorded, "the drives name the new homes before an old copy goes");
    const isPlaced = await log.place(this.plan);
    await stateCopies.refill(this.plan.homeIds.length > 0 ? homes : []);
    store.prefer(homes.map(({ statePath }) => statePath));
    const isClean = !this.#isMoving && store.directories.length === homes.length;
    return (isClean || (await stateCopies.keepOnly(homes))) && isPlaced;
  }
}
