/**
 * Gives back what a crash left behind: fragments that were written but never logged, and the unused
 * tails of containers (docs/internals/segments.md#orphans).
 *
 * All shards share the containers, so the coordinator sweeps. Each container has its turn once:
 *
 *   seal     each drive names the containers above its mark in which nothing is stored any more
 *   settle   each leader sees to it that what it has stored so far has its record, or never gets one
 *   confirm  it still leads, so a later leader stores only behind the seal
 *   list     it reports what its keys say of some containers (used-places.ts)
 *   witness  the drive reports the headers in the rest, and the leaders look up their records
 *
 * Invariants: from the confirmation on, what records use in sealed containers only gets less. So a
 * result stays true, however late it is used. A missing key frees nothing that has a record.
 */
import type { ItemProgress } from "@cfs/api";
import { assert, CfsError, inParallel, slicesOf } from "@cfs/core";
import type { Clock, SegmentId } from "@cfs/core";
import { rulesWithDerivedKeys } from "@cfs/namespace";
import { gapsOf, joinBounds } from "@cfs/storage";
import type { Bounds, FragmentDrive, SegmentStore, ShardTerm } from "@cfs/storage";
import { smallClusterNodesMax } from "../../io/placement/drive-table.ts";
import type { CallsOf, Team } from "../../shards/team.ts";
import { ItemPace } from "../check/item-pace.ts";
import { assertFenced, assertUnused } from "./free-checks.ts";
import { damagedName, rangeHeapBytes, UsedPlaces } from "./used-places.ts";
import type { SweepWindow, UsedPlacesCalls, UsedPlacesParts, UsedRanges } from "./used-places.ts";
import { excused } from "../../shards/workers/worker-guard.ts";

export interface SweeperParts extends UsedPlacesParts {
  readonly store: Pick<SegmentStore, "drive" | "driveIndexes">;
  /** A node does not answer, and its grace time is not over. */
  readonly isNodeAway?: () => boolean;
  /** Has its worker call `sweep`. */
  readonly wake: () => void;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
}

/** One sweep, under one roster. */
interface Run {
  readonly team: Team;
  readonly by: ShardTerm;
  readonly lineage: number;
  readonly callsOf: CallsOf<UsedPlacesCalls>;
  /** Of single drives. The others go on. */
  readonly failures: CfsError[];
}

/** What is left to do on one drive. */
interface Share {
  readonly drive: FragmentDrive;
  /** The next containers. */
  numbers: number[];
  /** The numbers [begin, end) follow them. */
  begin: number;
  readonly end: number;
}

const drivesInParallel = 8;
/** They share a sync. */
const gapsInParallel = 16;
/** Of each drive: in one step, and in memory. */
const [containersPerStep, containersListedMax] = [16, 32_768];
/** So a start finds only the containers of the last minutes. */
const sweepEveryMs = 600_000;
/** The bits of the map's epoch from here on change with a forced repair (trust: lineage.ts). */
const lineageStep = 2 ** 28;
/** In a container with fragments of the usual size. */
const usualRangeCount = 128;

export class Sweeper {
  readonly places: UsedPlaces;
  readonly #parts: SweeperParts;
  readonly #pace: ItemPace;
  #cancelWake: (() => void) | null = null;
  /** The roster of the last sweep that has ended. */
  #sweptUnder: Team | null = null;
  /** Drives whose marks do not count. */
  readonly #doubted = new Set<number>();
  /** By drive: the container at which its last sweep has failed. */
  readonly #stuckAt = new Map<number, number>();
  /** Under older rules, by drive: this roster has swept the containers from there on. */
  readonly #walkedFrom = new Map<number, number>();
  #failedWalkCount = 0;
  #shares: readonly Share[] = [];
  #sweptCount = 0;
  bytesGivenBack = 0;

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#pace = new ItemPace(parts.clock);
    this.places = new UsedPlaces(parts);
  }

  /** Null between sweeps. Numbers that are not listed yet count as containers. */
  get items(): ItemProgress | null {
    const leftCount = this.#shares.reduce((sum, { numbers, begin, end }) => sum + numbers.length + end - begin, 0);
    const doneCount = this.#sweptCount;
    return this.#shares.length === 0 ? null : this.#pace.of({ phase: "containers", doneCount, totalCount: doneCount + leftCount });
  }

  /** The record of a segment went. */
  dropped(id: SegmentId): void {
    this.places.dropped(id);
  }

  /** Sweeps all containers once more, for space that damage has hidden below a mark. */
  doubtMarks(): void {
    for (const index of this.#parts.store.driveIndexes) this.#doubted.add(index);
    this.#parts.wake();
  }

  close(): void {
    this.places.close();
    this.#cancelWake?.();
  }

  get #drives(): FragmentDrive[] {
    const { store } = this.#parts;
    return store.driveIndexes.flatMap((index) => store.drive(index) ?? []);
  }

  /** False when it proves nothing, or has missed a drive that came back meanwhile. */
  async sweep(): Promise<boolean> {
    const { shards, isNodeAway, wake, clock, logger } = this.#parts;
    const { team, map } = shards;
    // A sweep wakes all shards, and the return of the node begins one anyway.
    if (map === null || (map.nodes.length > smallClusterNodesMax && isNodeAway?.() === true)) return false;
    assert(team.isCoordinator, "only the coordinator seals and sweeps");
    const [by, lineage] = [{ shard: 0, node: team.self, term: team.epoch }, Math.floor(map.mapEpoch / lineageStep)];
    const run: Run = { team, by, lineage, callsOf: this.places.callsOf.pinned(), failures: [] };
    const [drives, beforeBytes] = [this.#drives, this.bytesGivenBack];
    const sweeping = map.rulesVersion >= rulesWithDerivedKeys ? this.#sweepByKeys(run, drives) : this.#sweepByWalk(run, drives);
    const isDone = await sweeping.finally(() => (this.#shares = []));
    if (this.bytesGivenBack > beforeBytes) logger.info("freed space that no segment uses", { bytes: this.bytesGivenBack - beforeBytes });
    if (run.failures[0] !== undefined) throw run.failures[0];
    if (!isDone) return false;
    this.places.mustLast(team);
    this.#sweptUnder = team;
    this.#cancelWake?.();
    this.#cancelWake = clock.after(sweepEveryMs, wake);
    return this.#drives.every((drive) => drives.includes(drive));
  }

  async #sweepByKeys(run: Run, drives: readonly FragmentDrive[]): Promise<boolean> {
    const { team, by, lineage, callsOf } = run;
    const sealed = await this.#onEach(run, drives, async (drive): Promise<Share> => {
      const { begin, end } = await drive.seal(lineage, by);
      if (!this.#doubted.delete(drive.index) || begin === 1) return { drive, numbers: [], begin, end };
      await drive.markSwept({ below: 1, lineage }, by);
      return { drive, numbers: [], begin: 1, end };
    });
    [this.#shares, this.#sweptCount] = [sealed.filter(hasWork), 0];
    if (this.#shares.length === 0) return true;
    if ((await callsOf.everywhere((calls) => calls.areSegmentsListed())).includes(false)) return false;
    // Without a new roster there are hardly any orphans, so slow writes get their time.
    await callsOf.everywhere((calls) => calls.settleForSweep(this.#sweptUnder === team));
    for (let shares of slicesOf(this.#shares, drivesInParallel))
      while (shares.length > 0) shares = (await this.#step(run, shares)).filter(hasWork);
    return true;
  }

  /** Returns the results for the drives that have not failed. */
  async #onEach<Item, Result>({ team, failures }: Run, items: readonly Item[], work: (item: Item) => Promise<Result>): Promise<Result[]> {
    const results: Result[] = [];
    await inParallel(items, drivesInParallel, async (item) => {
      this.places.mustLast(team);
      try {
        results.push(await work(item));
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        failures.push(reason);
      }
    });
    return results;
  }

  /** Sweeps the next containers of these drives, and moves their marks. */
  async #step(run: Run, shares: readonly Share[]): Promise<Share[]> {
    const { by, lineage, callsOf } = run;
    const steps = await this.#onEach(run, shares, async (share) => {
      if (share.numbers.length === 0) {
        // A later seal may have added containers, for which nobody has settled.
        const all = (await share.drive.oldContainers(by, share.begin)).filter((number) => number < share.end);
        [share.numbers, share.begin] = [all.slice(0, containersListedMax), all[containersListedMax] ?? share.end];
      }
      return { share, drive: share.drive, numbers: share.numbers.splice(0, containersPerStep) };
    });
    const window = windowOf(steps);
    const used = window.length === 0 ? [] : await callsOf.everywhere((calls) => calls.listedRanges(window, true));
    return this.#onEach(run, steps, async ({ share, drive, numbers }) => {
      for (const number of numbers) await this.#sweepContainer(run, drive, number, used);
      await drive.markSwept({ below: share.numbers[0] ?? share.begin, lineage }, by);
      return share;
    });
  }

  async #sweepContainer(run: Run, drive: FragmentDrive, container: number, listed: readonly UsedRanges[]): Promise<void> {
    const { index } = drive;
    this.places.mustLast(run.team);
    // Nobody knows where the fragment of a damaged record ends.
    if (listed.some((used) => damagedName(index, container) in used)) return void this.#sweptCount++;
    const ids = await drive.strays(container, this.boundsIn(listed, index, container), run.by).catch((reason: unknown) => {
      const { code, message } = CfsError.from(reason);
      if (code !== "IO" && code !== "CORRUPT") throw reason;
      const stuckAt = this.#stuckAt.get(index) ?? 0;
      this.#stuckAt.set(index, Math.max(stuckAt, container));
      if (container > stuckAt) throw reason;
      this.#parts.logger.warn("a container cannot be read, so it is not swept", { drive: index, container, reason: message });
      return null;
    });
    this.#sweptCount++;
    if (ids === null) return;
    const recorded =
      ids.length === 0 ? [] : await run.callsOf.everywhere((calls) => calls.recordedRanges(index, container, ids as SegmentId[]));
    await this.#freeRest(run, drive, container, [...listed, ...recorded]);
  }

  /** Older rules have no keys. Each sweep takes the newest containers that fit into memory. */
  async #sweepByWalk(run: Run, drives: readonly FragmentDrive[]): Promise<boolean> {
    const { budget, logger } = this.#parts;
    if (this.#sweptUnder !== run.team) this.#walkedFrom.clear();
    const count = Math.max(1, Math.floor(budget.workBytes / rangeHeapBytes / usualRangeCount / drives.length / 2 ** this.#failedWalkCount));
    const due = drives.filter(({ index }) => this.#walkedFrom.get(index) !== 0);
    const steps = await this.#onEach(run, due, async (drive) => {
      const all = (await drive.oldContainers(run.by)).filter((number) => number < (this.#walkedFrom.get(drive.index) ?? Infinity));
      return { drive, numbers: all.slice(-count), from: all.length > count ? (all.at(-count) as number) : 0 };
    });
    const window = windowOf(steps);
    const used = window.length === 0 ? [] : await excused(run.callsOf.everywhere((calls) => calls.usedRanges(window)));
    if (!used.every((ranges) => ranges !== null)) {
      this.#failedWalkCount += Number(count > 1);
      logger.info("segments changed while they were counted, or were too many; the search for unused space starts again later");
      return false;
    }
    this.#failedWalkCount = 0;
    await this.#onEach(run, steps, async ({ drive, numbers, from }) => {
      for (const number of numbers) await this.#freeRest(run, drive, number, used);
      this.#walkedFrom.set(drive.index, from);
    });
    return true;
  }

  /** A test plants a bug here. */
  boundsIn(reports: readonly UsedRanges[], drive: number, container: number): Bounds {
    return joinBounds(reports.flatMap((used) => used[`${drive}/${container}`] ?? []));
  }

  async #freeRest({ team, by }: Run, drive: FragmentDrive, container: number, reports: readonly UsedRanges[]): Promise<void> {
    const used = this.boundsIn(reports, drive.index, container);
    const usedBytes = used.at(-1) ?? 0;
    const gaps = gapsOf(used, usedBytes);
    assertUnused(
      reports.map((report) => report[`${drive.index}/${container}`] ?? []),
      [...gaps, { begin: usedBytes, end: Infinity }],
    );
    const mustBeFenced = (): void => {
      // The next roster has a sweep of its own.
      this.places.mustLast(team);
      assertFenced(team, by);
    };
    await inParallel(gaps, gapsInParallel, async ({ begin, end }) => {
      mustBeFenced();
      await drive.free({ drive: drive.index, container, offsetBytes: begin }, end - begin, by);
      this.bytesGivenBack += end - begin;
    });
    mustBeFenced();
    await drive.trim(container, usedBytes, by);
  }
}

function hasWork({ numbers, begin, end }: Share): boolean {
  return numbers.length > 0 || begin < end;
}

function windowOf(steps: readonly Pick<Share, "drive" | "numbers">[]): SweepWindow {
  const busy = steps.filter(({ numbers }) => numbers.length > 0);
  return busy.map(({ drive, numbers }) => ({ drive: drive.index, begin: numbers[0] as number, end: (numbers.at(-1) as number) + 1 }));
}
