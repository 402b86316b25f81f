/** What only the coordinator does for the tier: sets, policies, garbage, drills and the status. */
import type { TierStatus } from "@cfs/api";
import { CfsError, counted, formatBytes, formatDuration, isDefect, pause, Periodic, Serial, waitAtMost } from "@cfs/core";
import { excused, isPassing, sumOf } from "@cfs/engine";
import type { Worker, WorkerPlan } from "@cfs/engine";
import { snapshotAgeOf } from "./bucket/catalog.ts";
import { noHoldings } from "./data/inventory.ts";
import { sumOfShares } from "./data/snapshot-data.ts";
import type { BucketShare } from "./data/snapshot-data.ts";
import { PolicyWalk } from "./earlier/policy-walk.ts";
import { Collector } from "./garbage/collector.ts";
import { newProgress } from "./job.ts";
import type { Job } from "./job.ts";
import { runDrill } from "./recovery/drill.ts";
import { SetKeeper } from "./recovery/set-keeper.ts";
import type { NodeFigures, TierNode } from "./tier-node.ts";

const collectMsMax = 3_600_000;
const firstCollectMsMax = 60_000;
const collectRetryMs = 20_000;
const lagWarningMs = 300_000;
/** The limit of the lag while no upload ends. */
const stallWarningMs = 60_000;
/** So long a script has to store the key that it was given. */
const keyWarningMs = 900_000;
const scheduledSampleCount = 100;

/** So long may deduplication delay a recovery point. */
const dedupeWaitMs = 30_000;

export class TierLead {
  readonly node: TierNode;
  readonly sets: SetKeeper;
  readonly #collector: Collector;
  readonly #rounds: readonly (Worker | Periodic)[];
  readonly #closed = new AbortController();
  readonly #drills = new Serial();
  readonly #startedMs: number;
  /** When each kind of work began last, on the monotonic clock. */
  readonly #lastMs = { set: Number.NEGATIVE_INFINITY, collect: 0 };
  #policyWalk: PolicyWalk | null = null;
  #hasMoreGarbage = false;
  /** Of the last drill that has begun. */
  #drilling: Job["progress"] | null = null;
  /** A round that has failed is repeated then, because the next regular one may be an hour away. */
  #collectAgainMs = Number.POSITIVE_INFINITY;
  #figures: NodeFigures = {
    ...noHoldings(),
    changeCount: 0,
    writtenBytes: 0,
    uploadedBytes: 0,
    downloadedBytes: 0,
    failedRequests: 0,
    unreadableCount: 0,
    unlistedCount: 0,
  };
  #isCurrent = false;
  /** Since 1970: when an upload of any node ended last. */
  #uploadedMs = 0;
  /** People who wait for a set. */
  flushCount = 0;
  /** At the last count. */
  snapshotShare: BucketShare = sumOfShares([]);

  constructor(node: TierNode) {
    const { tier } = node;
    this.node = node;
    this.sets = new SetKeeper(node);
    this.#collector = new Collector(node, this.sets);
    this.#startedMs = tier.nowMs;
    // The log has one line for an outage, and none for work that a stop has ended.
    const isQuiet = (): boolean => !tier.isActive || this.#problem !== null;
    const every = (intervalMs: number, what: string, work: () => Promise<void>): Periodic =>
      new Periodic(tier, { intervalMs, failure: `${what} failed; the server tries again` }, () =>
        work().catch((reason: unknown) => (isQuiet() && !isDefect(reason) ? undefined : Promise.reject(reason))),
      );
    const worker = (name: string, task: string, step: WorkerPlan["step"], more: Partial<WorkerPlan> = {}): Worker =>
      tier.engine.workers.add({ name, task, intervalMs: 1_000, step, isQuiet, ...more });
    this.#rounds = [
      worker("tier-uploader", "uploads recovery points and data", () => this.#makeSet(), {
        intervalMs: 100,
        progress: () => ({ doneBytes: this.#figures.uploadedBytes, remainingBytes: this.status.atRiskBytes }),
      }),
      every(1_000, "asking for the figures of the tier", () => this.#refresh(false)),
      every(2_000, "a look at the bucket", async () => {
        if (tier.settings.state !== "reading" && (await tier.ownership.answerKnock())) this.sets.isStampDue = true;
      }),
      worker("tier-policies", "finds the files that user.cfs.tier applies to", () => this.#walkPolicies()),
      worker("tier-fetcher", "fetches pinned files", async () => {
        if (this.#policyWalk !== null) await this.#policyWalk.fetch();
        else if (tier.hasQueues) await node.policies.fetchIfDue(this.#figures.changeCount);
      }),
      worker("tier-collector", "deletes garbage in the bucket", () => this.#collect(), {
        progress: () => ({ doneBytes: this.#collector.deletedBytes, remainingBytes: this.#collector.dueBytes }),
      }),
      worker("tier-drill", "tests a restore", () => this.#drillIfDue(), { doneCount: () => this.#drilling?.doneBytes ?? 0 }),
    ];
  }

  /** All nodes of a roster have the settings. They have dropped the policies of the last one. */
  start(): void {
    this.#policyWalk = null;
    // A node that has left the last roster is no outage of the store.
    if (isPassing(this.sets.problem)) this.sets.problem = null;
    for (const rounds of this.#rounds) {
      if (rounds instanceof Periodic) rounds.start(0);
      else rounds.resume(0);
    }
  }

  /** Another cluster has had the bucket, and may have deleted objects. */
  forgetBucket(): Promise<void> {
    this.#lastMs.collect = Number.NEGATIVE_INFINITY;
    return this.sets.forget();
  }

  get #problem(): CfsError | null {
    const { reads, writes } = this.node.tier.bucket;
    return this.sets.problem ?? reads.problem ?? writes.problem;
  }

  async #makeSet(): Promise<void> {
    const { isActive, clock, settings } = this.node.tier;
    const waitMs = this.sets.problem === null ? settings.options.intervalMs : 2_000;
    if (!isActive || clock.monotonicMs() - this.#lastMs.set < waitMs) return;
    if (settings.options.mode === "cache" && this.sets.mark !== null && this.sets.problem === null) await this.whenDeduplicated();
    this.#lastMs.set = clock.monotonicMs();
    await this.sets.sync();
  }

  /** A cut before that would upload copies. The wait is short, because new data is at risk. */
  async whenDeduplicated(): Promise<void> {
    const { engine, clock } = this.node.tier;
    const endMs = clock.monotonicMs() + dedupeWaitMs;
    const mayWait = (): boolean => clock.monotonicMs() < endMs && !this.#closed.signal.aborted && !engine.others.isAnyAway;
    while (mayWait() && (await engine.reduction.pending()).files > 0) await pause(clock, 250);
  }

  async #collect(): Promise<void> {
    const { isActive, clock, settings, nowMs } = this.node.tier;
    const [sinceMs, waitMsMax] =
      this.#lastMs.collect === 0
        ? [nowMs - this.#startedMs, firstCollectMsMax]
        : [clock.monotonicMs() - this.#lastMs.collect, collectMsMax];
    if (!isActive || this.#problem !== null) return;
    await this.sets.foldIfDue();
    const isRegular = sinceMs >= Math.min(waitMsMax, settings.options.retentionMs / 4) || clock.monotonicMs() >= this.#collectAgainMs;
    if (!isRegular && !this.#hasMoreGarbage) return;
    const { team } = this.node.tier;
    const beforeMs = this.#lastMs.collect;
    if (isRegular) [this.#lastMs.collect, this.#collectAgainMs] = [clock.monotonicMs(), Number.POSITIVE_INFINITY];
    this.#hasMoreGarbage = await this.#collector.round(isRegular).catch((reason: unknown) => {
      if (team.isOver) this.#lastMs.collect = beforeMs;
      else [this.#hasMoreGarbage, this.#collectAgainMs] = [false, clock.monotonicMs() + collectRetryMs];
      throw reason;
    });
  }

  #walkPolicies(): Promise<void> {
    const { changeCount, unlistedCount } = this.#figures;
    this.#policyWalk = this.node.tier.hasQueues && unlistedCount === 0 ? null : (this.#policyWalk ?? new PolicyWalk(this.node));
    return this.#policyWalk?.walkIfDue(changeCount, this.#closed.signal) ?? this.node.policies.walkIfDue(changeCount);
  }

  #newJob(): Job {
    return { signal: this.#closed.signal, progress: newProgress() };
  }

  async #drillIfDue(): Promise<void> {
    const { isActive, nowMs, settings } = this.node.tier;
    const { drillEveryMs } = settings.options;
    if (!isActive || drillEveryMs === 0 || this.sets.mark === null || this.#problem !== null) return;
    if (Math.abs(nowMs - (this.sets.drill?.timeMs ?? 0)) >= drillEveryMs) await this.drill(this.#newJob(), scheduledSampleCount);
  }

  drill({ signal, progress }: Job, sampleCount: number): Promise<void> {
    const { tier } = this.node;
    const job = { progress, signal: AbortSignal.any([signal, this.#closed.signal]) };
    return this.#drills.run(async () => {
      this.#drilling = progress;
      if (this.sets.mark === null) await excused(this.sets.sync());
      const { team } = tier;
      const findings = await runDrill(this.node, job, sampleCount).catch(async (reason: unknown) => {
        job.signal.throwIfAborted();
        tier.mustBeOpen();
        team.mustLast();
        const { code, text } = CfsError.from(reason);
        if (code === "CORRUPT") await this.sets.startAnew();
        return [`the restore failed: ${text}`];
      });
      this.sets.drill = { timeMs: tier.nowMs, problemCount: findings.length };
      progress.findings.push(...findings.slice(0, 1_000));
      if (findings.length > 0) tier.logger.error("a drill has found problems", { count: findings.length, first: findings[0] ?? "" });
      else tier.logger.info("a drill has passed", { comparedFiles: progress.fileCount });
    });
  }

  async #refresh(isWanted: boolean): Promise<void> {
    // No set can be made while a shard is dark, so no write may wait for one.
    const { isWhole } = this.node.tier.engine.shards.team;
    const news = { isStoreUp: isWhole && this.sets.problem === null, isUrgent: this.flushCount > 0, isWanted };
    const { uploadedBytes } = this.#figures;
    this.#figures = sumOf(await this.node.wherePresent((calls) => calls.tierFigures(news)));
    if (this.#figures.uploadedBytes !== uploadedBytes || !this.node.tier.isActive) this.#uploadedMs = this.node.tier.nowMs;
    const hasSnapshots = this.node.tier.engine.shards.first.state.versions.newest > 0;
    this.snapshotShare = sumOfShares(hasSnapshots ? await this.node.wherePresent((calls) => calls.tierSnapshotShare()) : []);
    this.#isCurrent = isWhole && (await this.sets.isCurrent());
  }

  get unreadableCount(): number {
    return this.#figures.unreadableCount;
  }

  async currentStatus(): Promise<TierStatus> {
    await this.#refresh(true);
    return this.status;
  }

  /** At most a second old. */
  get status(): TierStatus {
    const { settings, nowMs, fullness: share } = this.node.tier;
    const { url, endpoint, state } = settings;
    const options = { ...settings.options, snapshotAgeMs: snapshotAgeOf(settings.options) };
    const { head, mark, safeMs, drill } = this.sets;
    const { changeCount: _, unlistedCount: _unlisted, writtenBytes, unreadableCount, ...figures } = this.#figures;
    const lagMs = this.#isCurrent ? 0 : Math.max(1, nowMs - (safeMs || this.#startedMs));
    const atRiskBytes = Math.max(figures.drivesOnlyBytes, this.#isCurrent ? 0 : writtenBytes - (mark?.writtenBytes ?? 0));
    const sets = { safeMs, setCount: head?.sets.length ?? 0, oldestSetMs: head?.sets[0]?.timeMs ?? 0, drillMs: drill?.timeMs ?? 0 };
    const warnings = this.#warnings(lagMs, unreadableCount);
    const health = { lagMs, atRiskBytes, warnings, isStoreUp: this.#problem === null, drillProblems: drill?.problemCount ?? 0 };
    const snapshotBucketOnlyBytes = Math.min(figures.bucketOnlyBytes, this.snapshotShare.totalBytes);
    return {
      url,
      endpoint,
      state,
      options,
      fullness: share,
      snapshotBucketOnlyBytes,
      ...figures,
      ...this.#collector.figures,
      ...sets,
      ...health,
    };
  }

  #warnings(lagMs: number, unreadableCount: number): string[] {
    const { state, url, options, keyUnsavedSinceMs = Infinity } = this.node.tier.settings;
    if (state === "reading")
      return [`this cluster only reads ${url}, whose owner deletes old data; to fetch all of it: cfs admin tier remove`];
    const { team } = this.node.tier.engine.shards;
    if (!team.isWhole) return [`the bucket gets nothing new until all shards are back, such as shard ${team.dark[0]}`];
    const problem = this.#problem;
    const { lostBytes } = this.#collector.figures;
    const stallMs = Math.min(lagMs - options.intervalMs, this.node.tier.nowMs - (this.#uploadedMs || this.#startedMs));
    const { listingProblem } = this.#collector;
    return [
      state === "paused" && "the S3 tier is paused; to go on: cfs admin tier resume",
      problem !== null && `the S3 tier does not work: ${problem.text}; ${problem.details["next"] ?? "the server tries again"}`,
      lagMs > lagWarningMs + options.intervalMs && `the bucket is ${formatDuration(lagMs / 1000)} behind the cluster`,
      problem === null &&
        stallMs > stallWarningMs &&
        `no upload to the bucket has ended for ${formatDuration(stallMs / 1000)}; check the speed of the link, and the store`,
      this.node.tier.nowMs > keyUnsavedSinceMs + keyWarningMs &&
        "nobody has confirmed a copy of the tier's key outside the cluster, and no restore works without it; copy the key file, then run: cfs admin tier set --key-saved",
      lostBytes > 0 && `the bucket has lost ${formatBytes(lostBytes)} that the drives do not have; to see the files: cfs admin drill`,
      listingProblem !== null && `garbage stays in the bucket: ${listingProblem.text}; allow s3:ListBucket`,
      unreadableCount > 0 &&
        `${counted(unreadableCount, "piece", "pieces")} of file data cannot be read for the upload; to see the files: cfs admin scrub`,
      (this.sets.drill?.problemCount ?? 0) > 0 && "the last drill has found problems; to see them: cfs admin drill",
    ].filter((warning) => warning !== false);
  }

  async close(): Promise<void> {
    this.#closed.abort(new CfsError("INTERRUPTED", "the S3 tier is closing"));
    // A round may wait for another node, which ends only with the roster. It changes nothing more.
    await waitAtMost(this.node.tier.clock, 500, Promise.all([...this.#rounds.map((rounds) => rounds.close()), this.#drills.ended()]));
  }
}
