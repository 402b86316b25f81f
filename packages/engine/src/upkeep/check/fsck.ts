/**
 * fsck: proves that the namespace, its extents, reference counts and sums agree with each other,
 * and that every fragment is where it should be (docs/internals/fsck.md).
 *
 * A large file system is screened first, which outlives this call. What that has not cleared is
 * checked here, on fresh snapshots. Invariant: each finding and each repair comes from this call.
 */
import type { FsckProgress, FsckRequest, ItemProgress } from "@cfs/api";
import type { Budget, Clock, InodeNumber, Logger } from "@cfs/core";
import type { NamedMember } from "@cfs/drives";
import { checkDefaults, checkShards, expectedRecords } from "@cfs/namespace";
import type { CheckScope, Problem, Usage } from "@cfs/namespace";
import type { RepairProblem } from "../repair/repairer.ts";
import { checkerOptions } from "./checker.ts";
import type { Comparer } from "./comparer.ts";
import { pathsNow } from "./damaged-files.ts";
import type { CheckedFiles } from "./damaged-files.ts";
import { FragmentCheck } from "./fsck-fragments.ts";
import { mendProblems } from "./fsck-mend.ts";
import { FsckTally } from "./fsck-tally.ts";
import { ItemPace } from "./item-pace.ts";
import { differenceTexts } from "./replica-verdict.ts";
import { reportWhile } from "./running-report.ts";
import { Screening } from "./screening.ts";
import type { ScreeningParts } from "./screening.ts";
import { SnapshotPaths } from "./snapshot-paths.ts";

interface Overview {
  readonly usage: Usage;
  readonly counts: { readonly recordsRead: number };
  readonly damage: { readonly problems: readonly RepairProblem[] };
}

interface Leases {
  /** No mount caches or changes these inodes while `work` runs. */
  during(inos: readonly InodeNumber[], work: () => Promise<void>): Promise<void>;
}

export interface FsckParts {
  readonly engine: CheckedFiles &
    ScreeningParts["engine"] & {
      readonly overview: Overview;
      readonly budget: Budget;
      readonly comparer: Pick<Comparer, "compareAll">;
      readonly keep: { readonly leases: Leases };
    };
  readonly drives: { readonly members: readonly NamedMember[] };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Some things only show once others are right. */
const mendRoundsMax = 4;
/** The same while a check finds more than it can list. */
const fullRoundsMax = 1_000;
const repairsPerRound = 20_000;
/** Of memory, for each suspect of a second look. */
const [inodeBytes, chunkBytes] = [100, 1024];

class FsckRun {
  readonly #parts: FsckParts;
  readonly #isRepair: boolean;
  readonly #isResumed: boolean;
  readonly #tally: FsckTally;
  readonly #screening: Screening;
  readonly #pace: ItemPace;

  constructor(parts: FsckParts, { repair, cursor, resume }: FsckRequest) {
    this.#parts = parts;
    this.#isRepair = repair;
    this.#isResumed = resume === true;
    this.#tally = new FsckTally(cursor ?? undefined);
    this.#screening = new Screening(parts);
    this.#pace = new ItemPace(parts.clock);
  }

  readonly #progress = (): ItemProgress => this.#pace.of(this.#screening.counts ?? this.#tally.counts());

  report(isDone: boolean): FsckProgress {
    const [{ phase, doneCount, totalCount, countPerSecond, remainingMs }, tally] = [this.#progress(), this.#tally];
    const { counts, earlierMs, id } = this.#screening;
    return {
      phase,
      itemsChecked: doneCount,
      itemsTotal: totalCount,
      itemsPerSecond: countPerSecond,
      remainingMs,
      problemsFound: tally.foundCount,
      problemsRepaired: tally.repairedCount,
      findings: tally.findings.splice(0),
      isDone,
      ...(earlierMs > 0 && { begunMs: earlierMs }),
      // A job counts as stuck while its cursor stays the same.
      cursor: { ...tally.cursor, ...(id > 0 && { screening: id, itemsScreened: counts?.doneCount ?? 0 }) },
      ...(counts !== null && { isInBackground: true }),
    };
  }

  async run(signal: AbortSignal): Promise<void> {
    const [{ checker, overview, shards }, tally] = [this.#parts.engine, this.#tally];
    const areRecordsSound = tally.cursor.shardsDone >= shards.count;
    const isLarge = overview.usage.inodes + overview.usage.segments >= checkerOptions.itemsMin;
    const suspects = await this.#screening.run(isLarge, signal, (id) => this.#isResumed || id === tally.cursor.screening);
    checker.ownProgress = this.#progress;
    try {
      if (!areRecordsSound) await this.#checkRecords(suspects?.scope, signal);
      if (tally.foundCount === 0) Object.assign(tally.cursor, { linkPassCount: 1, linkPassesDone: 1, shardsDone: shards.count });
      await new FragmentCheck(this.#parts, tally, { isRepair: this.#isRepair, suspects, signal }).run();
    } finally {
      if (checker.ownProgress === this.#progress) checker.ownProgress = null;
    }
    signal.throwIfAborted();
    if (suspects !== null) await this.#screening.end();
    this.#parts.logger.info("the check of the file system has finished", { problems: tally.foundCount, repaired: tally.repairedCount });
  }

  /** A repair checks again after each round, until nothing changes. The rest is left for people. */
  async #checkRecords(scope: CheckScope | undefined, signal: AbortSignal): Promise<void> {
    const [{ engine }, tally] = [this.#parts, this.#tally];
    let before: readonly Problem[] = [];
    for (let round = 0, roundsLeft = mendRoundsMax; ; round++) {
      const problems = await this.#recount(round > 0 ? "mending" : scope === undefined ? "namespace" : "suspect records", scope, signal);
      const known = Map.groupBy(before, keyOf);
      const added = problems.filter((problem) => known.get(keyOf(problem))?.pop() === undefined);
      const listed = added.filter(() => tally.takePlace());
      tally.findings.push(...(await this.#described(listed, signal)));
      for (const { what, id } of added) if (what === "record") tally.damagedKeys.add(id);
      tally.foundCount += added.length;
      tally.repairedCount = tally.foundCount - problems.length;
      if (problems.length === 0) return engine.allShards.forgetDamage();
      if (!this.#isRepair || [mendsIn([]), mendsIn(before)].includes(mendsIn(problems))) return;
      if (problems.some(isPartial) ? round >= fullRoundsMax : roundsLeft-- === 0) return;
      if (round === 0 && !(await this.#areLeadersRight(signal))) return;
      await mendProblems(this.#parts, problems, signal);
      before = problems;
    }
  }

  /**
   * A check reads the leaders, and a repair changes all replicas. So it would spread the damage of
   * a leader to the sound ones. Names cross shards, and therefore all shards count.
   */
  async #areLeadersRight(signal: AbortSignal): Promise<boolean> {
    const [{ comparer, shards }, tally] = [this.#parts.engine, this.#tally];
    const { owners } = shards.team;
    tally.counts = () => ({ phase: "replicas", doneCount: 0, totalCount: 0 });
    const { differingReplicas } = await comparer.compareAll(0, signal);
    const doubtful = differingReplicas.filter(({ shard, node, isOutvoted }) => !isOutvoted || owners[shard] === node);
    for (const { text, advice } of differenceTexts(doubtful)) tally.findings.push(`no record was repaired, because ${text}; ${advice}`);
    return doubtful.length === 0;
  }

  async #recount(phase: string, scope: CheckScope | undefined, signal: AbortSignal): Promise<Problem[]> {
    const { inspection, overview, budget } = this.#parts.engine;
    const readBefore = overview.counts.recordsRead;
    const totalCount = scope?.records.includes(false) === true ? 0 : expectedRecords(overview.usage);
    this.#tally.counts = () => ({ phase, doneCount: Math.max(0, overview.counts.recordsRead - readBefore), totalCount });
    const limits = {
      inodesPerPass: Math.min(checkDefaults.inodesPerPass, Math.ceil(budget.workBytes / inodeBytes)),
      chunksPerPass: Math.min(checkDefaults.chunksPerPass, Math.ceil(budget.workBytes / chunkBytes)),
      ...(this.#isRepair && { problemsMax: repairsPerRound }),
    };
    return inspection.with(signal, (shards) => checkShards(shards, limits, scope));
  }

  /** One line for each, with the path of the file or directory where it has one. */
  async #described(problems: readonly Problem[], signal: AbortSignal): Promise<string[]> {
    const wanted = new Set(problems.flatMap(inodeOf));
    const paths = await pathsNow(this.#parts.engine, wanted, signal);
    const { views, snapshots } = this.#parts.engine;
    const unnamed = [...wanted].filter((ino) => !paths.has(ino));
    const inSnapshots = new SnapshotPaths(views, unnamed.length > 0 ? await snapshots.listIfSound() : [], signal);
    for (const ino of unnamed) {
      const path = await inSnapshots.of(ino);
      if (path !== null) paths.set(ino, path);
    }
    return problems.map((problem) => {
      const { what, id, message } = problem;
      const path = inodeOf(problem).map((ino) => paths.get(ino))[0];
      return `${what}${id === "" ? "" : ` ${id}`}${path === undefined ? "" : ` (${path})`}: ${message}`;
    });
  }
}

/** Numbers in a message can change while the file system is in use. Those of lists are names. */
function keyOf({ shard, what, id, message }: Problem): string {
  return `${shard} ${what} ${id} ${what === "lists" ? message : message.replaceAll(/\d+/g, "")}`;
}

/** Nodes answer in any order. */
function mendsIn(problems: readonly Problem[]): string {
  const texts = problems.flatMap(({ shard, mends }) => mends.map((mend) => `${shard} ${JSON.stringify(mend)}`));
  return texts.sort().join();
}

/** There are more problems, or more wrong regions of a file, than the check has listed. */
function isPartial({ what, mends }: Problem): boolean {
  return what === "check" || (what === "region" && mends.length > 1);
}

function inodeOf({ what, id }: Problem): InodeNumber[] {
  if (what === "version") return [Number.parseInt(id.slice("E/".length), 10) as InodeNumber];
  if (what !== "inode" && what !== "directory" && what !== "region") return [];
  return [Number.parseInt(id, 10) as InodeNumber];
}

export function fsck(parts: FsckParts, request: FsckRequest, signal: AbortSignal): AsyncGenerator<FsckProgress, void, void> {
  const run = new FsckRun(parts, request);
  return reportWhile(
    parts.clock,
    signal,
    (both) => run.run(both),
    (isDone) => run.report(isDone),
  );
}
