/**
 * Repairs fragments: those that a read or a scrub found wrong, and all those of a drive that is
 * gone. Segments with the least parity left go first.
 *
 * A repaired fragment is published by one `relocate` command that holds only when the segment still
 * names the old place; a segment that went away meanwhile is left alone and the new fragment freed.
 * A fragment that fails three times becomes known damage (known-damage.ts). It gets one more
 * attempt with each search, when a check asks for it, and after a pause that grows to an hour.
 *
 * Invariant: no two fragments of a segment are repaired at once, or both would choose the one drive
 * that is free: two fragments on one drive are lost together. Where that is so already, the second
 * one moves.
 */
import { assert, CfsError, pause, Serial, windowsOf } from "@cfs/core";
import type { Budget, Clock, Logger, SegmentId } from "@cfs/core";
import { isSamePlace, soundSegment } from "@cfs/namespace";
import type { FragmentPlace, Segment, UnrepairedFragment } from "@cfs/namespace";
import { lacksSpace } from "@cfs/storage";
import type { Balance, SegmentStore } from "@cfs/storage";
import type { Rates } from "../../io/rates.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Worker } from "../../shards/workers/worker.ts";
import type { UnnamedSegments } from "../../io/write/unnamed-segments.ts";
import type { Finder, Search } from "./finder.ts";
import { isAbsence, KnownDamage } from "./known-damage.ts";
import type { RateLimit } from "./rate-limit.ts";
import { keyOf, RepairQueue, wholeRank } from "./repair-queue.ts";
import type { RepairTask as Task } from "./repair-queue.ts";
import { allOn, spotChecksOf } from "./spot-checks.ts";
import { excused } from "../../shards/workers/worker-guard.ts";

const attemptsMax = 3;
/** For all nodes that take fragments. */
const [inParallelMin, inParallelMax] = [4, 256];
/** On a hard disk, so many more wait for one sync. */
const unsyncedCount = 64;
/** A rebuild that takes longer has stood in a queue, for example of the only drive with space. */
const slowMs = 2_000;
/** Reads that are under way may use the old place of a fragment for so long. */
const freeDelayMs = 3_000;
/** A pass reads ahead until so many tasks wait. */
const aheadMax = 256;
/** Of the usual layout. */
const usualFragmentBytes = 512 << 10;
/** A fragment that waits for a measurement of its drive looks so often. */
const spaceLookMs = 100;

/** The reason of a problem that costs no file. */
export const repairLacksSpace = "its drive has no space, and no other one can take it";

export type RepairProblem = UnrepairedFragment;

export interface RepairProgress {
  readonly queued: number;
  readonly repaired: number;
  readonly repairedBytes: number;
  readonly problemCount: number;
  /** The first of them. */
  readonly problems: readonly RepairProblem[];
}

export interface RepairerParts {
  readonly shards: Pick<Shards, "ofSegment" | "list" | "hasSegment">;
  readonly finder: Pick<Finder, "search" | "toBalance" | "hasFewSegments">;
  readonly budget: Budget;
  /** The nodes that move data, and so share the windows of all nodes. */
  readonly healerCount: () => number;
  readonly unnamed: Pick<UnnamedSegments, "whilePlacing">;
  readonly store: SegmentStore;
  /** Writes a fragment again on the drive `to`; null when that drive has gone. */
  readonly rebuild: (segment: Segment, fragment: number, to: number) => Promise<FragmentPlace | null>;
  readonly worker: () => Pick<Worker, "run" | "noteFailure" | "isStopped">;
  readonly rate: Pick<RateLimit, "take" | "bytesPerSecond">;
  readonly rates: Pick<Rates, "inBackground">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Repairer {
  readonly #parts: RepairerParts;
  readonly #queue: RepairQueue;
  readonly #scans = new Serial();
  readonly damage: KnownDamage;
  #tidying: Promise<unknown> | null = null;
  /** The fragment of each segment that a worker has. */
  readonly #underWay = new Map<SegmentId, { readonly fragment: number; readonly beganMs: number }>();
  /** They wait for the end of any repair. */
  #waiting: (() => void)[] = [];
  #isClosed = false;
  /** How many repairs may be under way. */
  #window = 16;
  /** Cancels the timers that free old places. */
  readonly #frees = new Set<() => void>();
  /** A rebalance is wanted. */
  isBalancing = false;
  nextPass: Balance | null = null;
  /** A pass is reading. */
  isSearching = false;
  repaired = 0;
  repairedBytes = 0;

  constructor(parts: RepairerParts, queueMax = 65_536) {
    this.#queue = new RepairQueue(queueMax);
    this.#parts = parts;
    this.damage = new KnownDamage(parts);
    parts.store.onDamage = ({ segment, fragment, reason }) => {
      if (!isAbsence(reason)) this.add(segment.id, fragment);
    };
  }

  get progress(): RepairProgress {
    return {
      queued: this.#queue.count() + this.#underWay.size,
      repaired: this.repaired,
      repairedBytes: this.repairedBytes,
      problemCount: this.damage.count,
      problems: this.damage.first,
    };
  }

  /** Stores and ends known damage, and tries it again when that is due. It does not wait. */
  tick(): void {
    if (this.#isClosed) return;
    const worker = this.#parts.worker();
    if (this.#tidying === null && this.damage.isUntidy)
      this.#tidying = worker
        .run(() => this.damage.tidy())
        .catch(this.#logFailure)
        .finally(() => (this.#tidying = null));
    if (this.damage.isRetryDue() && !this.isBusy) worker.run(() => this.#pass(async () => undefined)).catch(this.#logFailure);
  }

  readonly #logFailure = (reason: unknown): void => this.#parts.logger.error("repairing failed", { reason: CfsError.from(reason).message });

  /** Like `add`, and the fragments of the segment that were given up get a new attempt. */
  retry(segment: SegmentId, fragment: number): void {
    for (const at of this.#segment(segment)?.places.keys() ?? [])
      if (this.damage.has({ segment, fragment: at })) this.#addKnown({ segment, fragment: at });
    this.add(segment, fragment);
  }

  get isBusy(): boolean {
    return this.isSearching || this.#underWay.size > 0;
  }

  /** When the oldest repair began that is under way. */
  get oldestMs(): number {
    return this.#underWay.values().next().value?.beganMs ?? Number.POSITIVE_INFINITY;
  }

  add(segment: SegmentId, fragment: number, isDamaged = true): void {
    if (!this.damage.has({ segment, fragment })) this.#enqueue({ segment, fragment, isDamaged, attempts: 0 });
  }

  #addKnown({ segment, fragment }: Pick<Task, "segment" | "fragment">): void {
    this.#enqueue({ segment, fragment, isDamaged: true, attempts: attemptsMax - 1 });
  }

  #enqueue(task: Task): void {
    if (this.#isClosed || this.#parts.worker().isStopped) return;
    if (this.#underWay.get(task.segment)?.fragment === task.fragment || !this.#segment(task.segment)) return;
    this.#queue.add(task, this.#rankOf(task));
    this.#work();
  }

  /** Null also if its shard has left: the next leader finds the work again. */
  #segment(id: SegmentId): Segment | null {
    const { shards } = this.#parts;
    return shards.hasSegment(id) ? soundSegment(shards.ofSegment(id).state, id) : null;
  }

  readonly #rankOf = ({ segment, fragment, isDamaged }: Task): number => {
    const { store } = this.#parts;
    const { m = 0, places = [] } = this.#segment(segment) ?? {};
    const lost = places.filter(({ drive, container }, at) => container === 0 || !store.isHere(drive) || (isDamaged && at === fragment));
    return lost.length === 0 ? wholeRank : Math.max(0, m - lost.length);
  };

  /**
   * Queues every fragment that lies on a drive that is lost, that leaves, or that holds another
   * fragment of the segment, and those of which a node has too many, segment by segment; resolves
   * when all are queued. What lies on a node that is only away stays there.
   */
  addMissing(isAsked = true): Promise<number> {
    return this.#pass(async () => {
      const { finder } = this.#parts;
      let search = await finder.search(isAsked);
      const found = await this.#scan(search, search.rankMin);
      while (!this.#isClosed && (Number.isFinite(this.#queue.droppedRank) || search.isOutdated())) {
        // A further loss may have put other segments in front.
        const isNew = search.isOutdated();
        if (isNew) search = await finder.search(true);
        await this.#scan(search, isNew ? search.rankMin : this.#queue.droppedRank);
      }
      return found;
    });
  }

  /** Each pass tries the known damage again. A long list of that must not delay a rebuild. */
  #pass<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#scans.run(async () => {
      const { first } = this.damage;
      this.isSearching = true;
      try {
        const hasMore = this.damage.count > first.length;
        for (const known of first) this.#addKnown(known);
        const result = await work();
        if (hasMore) await this.#addStored(new Set(first.map(keyOf)));
        return result;
      } finally {
        this.isSearching = false;
        this.damage.noteRetry();
      }
    });
  }

  /** It ends early when the drives change, because a further pass then follows. */
  async #addStored(triedKeys: ReadonlySet<string>): Promise<void> {
    const { store } = this.#parts;
    const { planner } = store;
    for await (const known of this.damage.stored()) {
      while (this.#queue.count() >= aheadMax && this.#underWay.size > 0) await this.#nextEnd();
      if (this.#isClosed || store.planner !== planner) return;
      if (this.damage.isUnused(known)) await this.damage.end([known]);
      else if (!triedKeys.has(keyOf(known))) this.#addKnown(known);
    }
  }

  /** Queues what the last census has found. */
  async addDue(): Promise<void> {
    const pass = this.nextPass;
    this.nextPass = null;
    await (pass === null ? this.addMissing(false) : this.#addUneven(pass));
  }

  /** Queues the moves of one pass. It ends early when the drives change, so repairs never wait. */
  #addUneven(balance: Balance): Promise<void> {
    const { finder, store, worker } = this.#parts;
    return this.#pass(async () => {
      for await (const segment of finder.toBalance(balance)) {
        while (this.#queue.count() >= aheadMax && this.#underWay.size > 0) await this.#nextEnd();
        if (this.#isClosed || worker().isStopped || store.planner !== balance.planner) return;
        const move = segment.liveBytes === 0 ? null : balance.next(segment);
        if (move === null) continue;
        this.#queue.add({ ...move, segment: segment.id, isDamaged: false, attempts: 0 }, wholeRank);
        this.#work();
      }
    });
  }

  /**
   * Reads the segments in question, and waits for room so that no task up to `rank` is dropped.
   * With -1 it never waits, and so finds the most urgent ones wherever they are.
   */
  async #scan(search: Search, rank: number): Promise<number> {
    const queue = this.#queue;
    const isOver = (): boolean => this.#isClosed || this.#parts.worker().isStopped || search.isOutdated();
    let found = 0;
    queue.droppedRank = Number.POSITIVE_INFINITY;
    for await (const segment of search.segments()) {
      while ((queue.isCrowded(rank) || queue.count(rank) >= aheadMax) && this.#underWay.size > 0 && !isOver()) await this.#nextEnd();
      if (isOver()) break;
      found += this.#addMisplaced(segment);
    }
    return found;
  }

  /** Segments that a census has come by. They need not wait for the end of a long pass. */
  addFound(ids: readonly SegmentId[]): void {
    for (const segment of ids.flatMap((id) => this.#segment(id) ?? [])) this.#addMisplaced(segment);
  }

  /** Returns how many were queued. The compactor takes the segments that no move can help. */
  #addMisplaced(segment: Segment): number {
    const { planner } = this.#parts.store;
    if (segment.liveBytes === 0 || segment.places.length === 0) return 0;
    const moves = planner.repairs(segment).filter(({ to }) => to !== null);
    if (moves.length === 0 || planner.tolerance(segment).drives < 0) return 0;
    for (const { fragment } of moves) this.add(segment.id, fragment, false);
    return moves.length;
  }

  /**
   * Looks at some headers on a drive that came back, and at all if one of them is not what its
   * segment says. Those are queued. Single faults on a large drive are left to the scrub.
   */
  async addWrong(drive: number): Promise<void> {
    const { shards, finder, logger } = this.#parts;
    let counts = finder.hasFewSegments ? null : await this.#checkHeaders(drive, spotChecksOf(shards.list, drive));
    if (counts === null || counts.wrong > 0) counts = await this.#checkHeaders(drive, allOn(shards.list, drive));
    logger.info("the fragments of a drive that came back were looked at", { drive, ...counts });
  }

  async #checkHeaders(drive: number, segments: AsyncIterable<Segment>): Promise<{ looked: number; wrong: number }> {
    const { store } = this.#parts;
    let looked = 0;
    let wrong = 0;
    for await (const { id } of segments) {
      // A full queue would drop them.
      while (this.#queue.isCrowded(wholeRank) && wrong > 0 && this.#underWay.size > 0) await this.#nextEnd();
      if (this.#isClosed || !store.isWritable(drive)) break;
      const segment = this.#segment(id);
      if (segment === null) continue;
      const fragment = segment.places.findIndex((place) => place.drive === drive);
      // An unused segment may be freed in part.
      if (fragment < 0 || segment.liveBytes === 0) continue;
      looked++;
      const isRight = await store.checkHeader(segment, fragment).then(
        () => true,
        () => false,
      );
      // One that moved or went meanwhile is looked at once more by the repair, or not found any
      // more.
      if (isRight) continue;
      wrong++;
      this.add(segment.id, fragment);
    }
    return { looked, wrong };
  }

  /** More than the rate allows in a second would only wait, in front of more urgent ones. */
  get #windowMax(): number {
    const { store, budget, rate, healerCount } = this.#parts;
    const ofNode = windowsOf(budget, store.drivesOfNode).rebuildFragments + (store.drivesOfNode.diskCount > 0 ? unsyncedCount : 0);
    return Math.min(inParallelMax, (ofNode * store.nodeCount) / healerCount(), rate.bytesPerSecond() / usualFragmentBytes);
  }

  #work(): void {
    this.#window = Math.max(inParallelMin, Math.min(this.#window, this.#windowMax));
    while (this.#underWay.size < this.#window && !this.#isClosed) {
      const task = this.#queue.take(({ segment }) => !this.#underWay.has(segment), this.#rankOf);
      if (task === null) return;
      this.#underWay.set(task.segment, { fragment: task.fragment, beganMs: this.#parts.clock.monotonicMs() });
      this.#parts
        .worker()
        .run(() => this.#run(task))
        .finally(() => this.#ended(task))
        .catch(this.#logFailure);
    }
  }

  #ended({ segment }: Task): void {
    this.#underWay.delete(segment);
    this.#work();
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  async #run(task: Task): Promise<void> {
    const { shards } = this.#parts;
    try {
      if (shards.hasSegment(task.segment)) await shards.ofSegment(task.segment).turn(() => this.#repair(task));
    } catch (reason) {
      const error = CfsError.from(reason);
      task.attempts++;
      if (task.attempts < attemptsMax) {
        await pause(this.#parts.clock, 200 * task.attempts);
        this.#queue.add(task, this.#rankOf(task));
        return;
      }
      if (this.#isClosed || this.damage.has(task)) return;
      this.#parts.worker().noteFailure(error);
      await this.damage.note(task, error);
    }
  }

  /** Reads a fragment that was given up, and returns whether it still needs a repair. */
  async #isStillDue(task: Task): Promise<boolean> {
    const fault = await this.damage.faultOf(task);
    task.isDamaged = fault !== null && !isAbsence(fault);
    const segment = this.#due(task);
    if (segment !== null && (task.isDamaged || this.#targetOf(segment, task) !== null)) return true;
    if (!task.isDamaged && !this.#isClosed) for (const other of await this.damage.endIfReadable(task, fault)) this.#addKnown(other);
    return false;
  }

  /** The segment as it is now; null when the task is not needed any more. */
  #due({ segment: id, fragment, isDamaged, to }: Task): Segment | null {
    const segment = this.#segment(id);
    if (this.#isClosed || segment === null || segment.liveBytes === 0 || fragment >= segment.places.length) return null;
    const { planner } = this.#parts.store;
    return isDamaged || !planner.stays(segment, fragment) || (to !== undefined && planner.mayMove(segment, fragment, to)) ? segment : null;
  }

  #targetOf(segment: Segment, { fragment, to }: Task): number | null {
    const { planner } = this.#parts.store;
    return to !== undefined && planner.mayMove(segment, fragment, to) ? to : planner.target(segment, fragment);
  }

  /** Takes the space of the fragment from this node's part of its new drive. */
  #tryTakeSpace(task: Task): boolean {
    const { store } = this.#parts;
    const segment = task.isDamaged ? null : this.#due(task);
    const to = segment && this.#targetOf(segment, task);
    return segment === null || to === null || store.rooms.tryMoveTo(to, segment.fragmentBytes, store.nodeCount);
  }

  async #repair(task: Task): Promise<void> {
    const { rate, rates, unnamed } = this.#parts;
    const { fragmentBytes = 0, k = 0 } = this.#due(task) ?? {};
    await rate.take(fragmentBytes);
    if (this.damage.has(task) && !(await this.#isStillDue(task))) return;
    while (!this.#tryTakeSpace(task)) await pause(this.#parts.clock, spaceLookMs);
    // It reads k fragments, and writes one.
    return rates.inBackground((k + 1) * fragmentBytes, () => unnamed.whilePlacing(() => this.#rebuild(task)));
  }

  async #rebuild(task: Task): Promise<void> {
    const { store, shards, clock } = this.#parts;
    const { segment: id, fragment } = task;
    const shard = shards.ofSegment(id);
    const segment = this.#due(task);
    if (segment === null) return;
    const from = segment.places[fragment] as FragmentPlace;
    const target = this.#targetOf(segment, task);
    const beganMs = clock.monotonicMs();
    const adapt = (): void => {
      const tookMs = clock.monotonicMs() - beganMs;
      this.#window += tookMs > slowMs ? -1 : tookMs < slowMs / 4 ? 3 : 0;
    };
    const to = target === null ? null : await this.#place(segment, fragment, target).finally(adapt);
    // Another fragment of the segment took the last free drive meanwhile.
    if (!to) return;
    const { errno } = await shard.run({ type: "relocate", segment: id, fragment, from, to });
    // A drive that has lost its newest containers gives their places out again.
    if (!isSamePlace(from, to)) {
      const named = shard.state.segment(id)?.places[fragment];
      assert(named === undefined || !isSamePlace(named, errno === 0 ? from : to), "the record does not name the place that is freed");
      if (errno === 0) this.#freeLater(from, segment);
      else await store.free(to, segment.fragmentBytes, id);
    }
    if (errno !== 0) return;
    this.repaired++;
    this.repairedBytes += segment.fragmentBytes;
    await this.damage.end([task]);
  }

  /** A damaged fragment stays on its drive, also on a full one, unless that has no space at all. */
  async #place(segment: Segment, fragment: number, target: number): Promise<FragmentPlace | null> {
    const { store, rebuild } = this.#parts;
    try {
      return await rebuild(segment, fragment, target);
    } catch (cause) {
      if (!lacksSpace(cause) || target !== segment.places[fragment]?.drive) throw cause;
      const other = store.planner.elsewhere(segment, fragment);
      if (other === null) throw new CfsError("NO_SPACE", repairLacksSpace, { cause });
      return rebuild(segment, fragment, other);
    }
  }

  /** The next sweep frees what is left when the tenure ends. */
  #freeLater(place: FragmentPlace, { id, fragmentBytes }: Segment): void {
    const { clock, store, logger } = this.#parts;
    if (this.#isClosed) return;
    const cancel = clock.after(freeDelayMs, () => {
      this.#frees.delete(cancel);
      store
        .free(place, fragmentBytes, id)
        .catch((reason: unknown) => logger.debug("an old fragment was not freed", { reason: CfsError.from(reason).message }));
    });
    this.#frees.add(cancel);
  }

  #nextEnd(): Promise<void> {
    return excused(new Promise((resolve) => this.#waiting.push(resolve)));
  }

  /** Resolves when nothing is queued or under way. */
  async drain(): Promise<void> {
    while (this.#underWay.size > 0 && !this.#isClosed) await this.#nextEnd();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const cancel of this.#frees) cancel();
    this.#queue.clear();
    while (this.#underWay.size > 0) await this.#nextEnd();
    await this.#tidying;
  }
}
