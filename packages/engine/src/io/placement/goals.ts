/**
 * Which code and class the data of files should have, by their settings and their age.
 *
 * Invariants: data that several files share gets the safest of their goals. A copy has less parity
 * than its source only if the settings of all its files are certain, and say so.
 */
import { CfsError, RecentMap, rootInode } from "@cfs/core";
import type { Clock, InodeNumber, SegmentId, StorageSetting } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Inode, KvState, Segment } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { isSameCode } from "@cfs/storage";
import type { SegmentStore, Target, Wish } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import { tableOf } from "../../shards/views/tree-table.ts";
import { inodeInSnapshots, mustKeepParity, treesOfNames } from "./name-trees.ts";
import { SegmentAges } from "./segment-ages.ts";

interface CopiedExtent {
  readonly ino: InodeNumber;
  readonly source: { readonly segment: SegmentId };
}

export interface GoalsParts {
  readonly shards: Pick<Shards, "count" | "list" | "map" | "ofInode" | "ofSegment">;
  readonly store: Pick<SegmentStore, "planner">;
  readonly clock: Pick<Clock, "wallTime">;
}

export interface Goal {
  /** `waits`: it is too young. `blocked`: the drives that it needs are full or missing. */
  readonly verdict: "stays" | "waits" | "moves" | "blocked";
  /** Of a copy that is made now; null if that would lose parity. */
  readonly target: Target | null;
  /** No copy may have less. */
  readonly parityMin: number;
  /** The copy gets large fragments. */
  readonly isResting: boolean;
  /** Time alone can change the verdict then. */
  readonly dueSec: number;
}

interface FileWish extends Wish {
  readonly isRested: boolean;
  readonly dueSec: number;
}

/** Most files that are deleted at all are deleted young, and a copy of them would be in vain. */
const autoRestSec = 3_600;
/** Who sets a code or a class by hand expects to see it. */
const ownRestSec = 10;
/** Without a placement, a file goes to the largest class after so long without use. */
const unusedSec = 86_400;
/** `auto` does not encode all data again to save less than this share. */
const savingMin = 0.02;

/** Below more new directories in a row, a file gets the safest setting. */
const newDepthMax = 32;

const costOf = ({ k, m }: Target): number => (k + m) / k;

export class Goals {
  readonly #parts: GoalsParts;
  /** From the table of trees: the different settings in force. */
  #table = { number: 0, stamp: 0, isCounted: true, settings: [] as readonly StorageSetting[] };
  /** Of the latest creates. */
  readonly #parents = new RecentMap<InodeNumber, InodeNumber>(16_384);
  readonly ages: SegmentAges = new SegmentAges();

  constructor(parts: GoalsParts) {
    this.#parts = parts;
  }

  /** To be called before `of`. Resolves with a number that changes with the settings. */
  async refresh(): Promise<number> {
    const shard = this.#parts.shards.list.find(({ isLed }) => isLed);
    if (shard !== undefined && shard.state.trees.number !== this.#table.number) {
      const { state } = shard;
      const { number } = state.trees;
      const table = await shard.turn(() => tableOf(state));
      if (table === undefined) return this.refresh();
      const trees = [...table.values()].filter(({ storage }) => storage !== undefined);
      const settings = trees.map(({ root }) => this.settingOf(state, root));
      const distinct = new Map(settings.map((one) => [JSON.stringify(one), one]));
      const stamp = crc32c(Buffer.from(JSON.stringify([trees.map(({ root, isCounted }) => [root, isCounted]), settings])));
      this.#table = { number, stamp, isCounted: trees.every(({ isCounted }) => isCounted), settings: [...distinct.values()] };
    }
    return this.#table.stamp;
  }

  /** The different settings in force, as of the last `refresh`. */
  get settings(): readonly StorageSetting[] {
    return this.#table.settings;
  }

  /** Until then, all data of the shard stays as it is. */
  areKnownIn(state: KvState): boolean {
    return this.#table.isCounted && this.#table.number === state.trees.number;
  }

  /** Where resting data belongs with the present members, for each setting. */
  idealsIn(state: KvState): string {
    const { targets } = this.#parts.store.planner;
    const wishes = [this.settingOf(state, rootInode), ...this.#table.settings].flatMap((one) => [
      this.wishOf(one, false),
      this.wishOf(one, true),
    ]);
    return wishes
      .map((wish) => targets.ideal(wish))
      .map(({ k, m, hasOwnCode, driveClass }) => [hasOwnCode && [k, m], driveClass])
      .join();
  }

  /** All data belongs in the usual layout, on any drive. */
  get arePlain(): boolean {
    const { shards, store } = this.#parts;
    const { targets } = store.planner;
    if (this.#table.settings.length > 0) return false;
    return shards.map?.isAuto !== true || (targets.classes.length < 2 && !targets.ideal({ redundancy: "auto" }).hasOwnCode);
  }

  /** Without a redundancy if the file system is older than `auto`, and nobody has chosen. */
  settingOf(state: KvState, tree: InodeNumber | 0 | undefined): StorageSetting {
    const setting = state.trees.number === 0 ? {} : state.trees.storageOf(state.trees.get(tree) === null ? rootInode : tree);
    return this.#parts.shards.map?.isAuto ? { redundancy: "auto", ...setting } : setting;
  }

  /** What a setting wishes for new files, or for those that nobody uses. */
  wishOf({ redundancy, placement }: StorageSetting, isOld: boolean): Wish {
    const { targets } = this.#parts.store.planner;
    if (placement !== undefined) return { redundancy, driveClass: ((isOld ? placement.old : undefined) ?? placement).driveClass };
    return redundancy === undefined ? {} : { redundancy, driveClass: targets.defaultClass(isOld) };
  }

  /** Where the data of a file ends up when nobody uses it. */
  finalOf(state: KvState, ino: InodeNumber): Target {
    const { targets } = this.#parts.store.planner;
    const inode = state.inode(ino);
    return (inode === null ? [0 as const] : treesOfNames(inode))
      .map((tree) => {
        const wish = this.wishOf(this.settingOf(state, tree ?? inode?.tree), true);
        return targets.ideal(tree === null ? this.#forLinks(state, wish) : wish);
      })
      .reduce((best, one) => (this.#compare(one, best) > 0 ? one : best));
  }

  expectFile(ino: InodeNumber, parent: InodeNumber): void {
    if (this.#table.settings.length === 0) return;
    const { count } = this.#parts.shards;
    // The state of the file has no directory of another shard.
    if (shardOf(ino, count) === shardOf(parent, count)) this.#parents.set(ino, parent);
  }

  /** The inode, or the nearest directory above it, while their creates are on their way. */
  #existing(state: KvState, ino: InodeNumber): Inode | null {
    for (let at: InodeNumber | undefined = ino, depth = 0; at !== undefined && depth < newDepthMax; at = this.#parents.get(at), depth++) {
      const inode = state.inode(at);
      if (inode !== null) return inode;
    }
    return null;
  }

  /** For new data of files of one shard. A directory stands for its new files. */
  fresh(files: readonly { readonly ino: InodeNumber }[], parityMin = 0): Target {
    const { shards, store } = this.#parts;
    const { state } = shards.ofInode(files[0]?.ino ?? rootInode);
    const { targets } = store.planner;
    const trees = new Set(state.trees.number === 0 ? [0 as const] : files.flatMap(({ ino }) => treesOfNames(this.#existing(state, ino))));
    const safestOf = (settings: readonly StorageSetting[]): Target =>
      settings
        .map((one) => targets.fresh(this.wishOf(one, false), parityMin))
        .reduce((best, one) => (this.#compare(one, best) > 0 ? one : best));
    const settings = Array.from(trees, (tree) => this.settingOf(state, tree ?? 0));
    if (!trees.has(null)) return safestOf(settings);
    // A direct write can overtake the create of its file. That, or an unlisted link, may lie
    // anywhere.
    const safest = safestOf([...settings, ...this.#table.settings]);
    const cheaper = targets.fresh({ driveClass: safest.driveClass }, safest.m);
    return cheaper.hasOwnCode ? cheaper : safest;
  }

  /** A segment of a stream is large enough for the wide code that the mover would give it later. */
  forStream(ino: InodeNumber): Target {
    const { state } = this.#parts.shards.ofInode(ino);
    const { targets } = this.#parts.store.planner;
    const [fresh, inode] = [this.fresh([{ ino }]), state.inode(ino)];
    const [tree, ...others] = treesOfNames(inode);
    if (inode === null || tree === null || others.length > 0 || !this.areKnownIn(state)) return fresh;
    const wish = this.wishOf(this.settingOf(state, tree), false);
    const now = targets.resting(wish);
    const isFinal = now.hasOwnCode === true && isSameCode(now, targets.ideal(wish)) && now.driveClass === fresh.driveClass;
    return isFinal && now.k > fresh.k && now.m >= fresh.m ? now : fresh;
  }

  /** Whether the drives can give a copy of the segment's data as much parity as it has. */
  canCopy({ m, hasOwnCode }: Segment): boolean {
    const { layout, targets } = this.#parts.store.planner;
    return layout !== null && m <= (hasOwnCode ? targets.fresh({}, m) : layout).m;
  }

  /** The parity that a copy of these extents must have. */
  parityOf(references: readonly CopiedExtent[]): number {
    let parity = 0;
    for (const [id, files] of Map.groupBy(references, ({ source }) => source.segment)) {
      const segment = this.#parts.shards.ofSegment(id).state.segment(id);
      if (segment !== null && segment.m > parity) parity = Math.max(parity, this.of(segment, files).parityMin);
    }
    return parity;
  }

  /** For a small copy of these extents, which gets its wide code later. Empty: as new data. */
  forCopyOf(references: readonly CopiedExtent[]): { readonly target?: Target } {
    const parity = this.parityOf(references);
    const target = this.fresh(references, parity);
    if (target.m < parity) throw new CfsError("AGAIN", `too few drives take data for ${parity} parity fragments`);
    return target.hasOwnCode ? { target } : {};
  }

  /** For data in a segment that these files use. */
  of(segment: Segment, files: readonly { readonly ino: InodeNumber }[]): Goal {
    const { planner } = this.#parts.store;
    const { targets } = planner;
    if (this.arePlain && !segment.hasOwnCode)
      return { verdict: "stays", target: targets.fresh({}), parityMin: segment.m, isResting: false, dueSec: Infinity };
    const wishes = [...new Set(files.map(({ ino }) => ino))].flatMap((ino) => this.#wishesOfFile(segment, ino));
    const wish = wishes.reduce((best, one) => (this.#compare(targets.ideal(one), targets.ideal(best)) > 0 ? one : best));
    const dueSec = wishes.reduce((first, one) => Math.min(first, one.dueSec), Infinity);
    const [ideal, fresh] = [targets.ideal(wish), targets.fresh(wish)];
    const isUnlikeNew = segment.hasOwnCode ? !isSameCode(segment, fresh) : fresh.hasOwnCode === true;
    const isRested = isUnlikeNew || wishes.some((one) => one.isRested);
    const parityMin = segment.hasOwnCode || ideal.hasOwnCode ? Math.min(segment.m, ideal.m) : 0;
    const now = isRested ? targets.resting(wish, parityMin) : fresh;
    // 2+2 on two servers has the parity of three copies, and survives less.
    const kept = segment.hasOwnCode && ideal.hasOwnCode ? targets.sureLossesOf(now) : now.m;
    const target = kept >= parityMin || planner.isUnfit(segment) ? now : null;
    const goal = {
      target,
      parityMin: parityMin || segment.m,
      isResting: isRested && (now.hasOwnCode === true || now.driveClass !== undefined),
      dueSec,
    };
    const isThere = ideal.driveClass === undefined || planner.classOf(segment) === ideal.driveClass;
    const isNearly =
      wish.redundancy === "auto" && segment.m === ideal.m && segment.k < ideal.k && costOf(ideal) > (1 - savingMin) * costOf(segment);
    // The healer brings usual layouts up to date.
    const hasCode = isSameCode(segment, ideal) || isNearly || (!segment.hasOwnCode && !ideal.hasOwnCode);
    if (isThere && hasCode) return { ...goal, verdict: "stays" };
    if (!isRested) return { ...goal, verdict: "waits" };
    const isIdeal = isSameCode(now, ideal) && now.driveClass === ideal.driveClass;
    const isNarrow = !segment.hasOwnCode || (segment.k <= 4 && ideal.k > segment.k);
    const isBetter = !hasCode && (Math.min(now.m, ideal.m) > segment.m || (isNarrow && now.hasOwnCode && now.k > segment.k));
    // The ideal code may be possible when a node is back, and the data would move twice.
    return { ...goal, verdict: target !== null && (isIdeal || (isBetter && !planner.isAnyAway)) ? "moves" : "blocked" };
  }

  /** Above 0 if `one` is safer, or as safe and faster. */
  #compare(one: Target, other: Target): number {
    if (one === other) return 0;
    const { targets } = this.#parts.store.planner;
    const rankOf = ({ driveClass }: Target): number =>
      driveClass === undefined ? targets.classes.length : targets.classes.indexOf(driveClass);
    return one.m - other.m || targets.lossesOf(one) - targets.lossesOf(other) || other.k - one.k || rankOf(other) - rankOf(one);
  }

  /** One for each tree in which the file has a name. */
  #wishesOfFile(segment: Segment, ino: InodeNumber): FileWish[] {
    const { state } = this.#parts.shards.ofSegment(segment.id);
    const inode = state.inode(ino) ?? inodeInSnapshots(state, ino);
    return treesOfNames(inode).map((tree) => this.#wishIn(tree, segment, inode));
  }

  #wishIn(tree: InodeNumber | 0 | null, segment: Segment, inode: Inode | null): FileWish {
    const { shards, store, clock } = this.#parts;
    const { state } = shards.ofSegment(segment.id);
    const { targets } = store.planner;
    const [nowSec, present] = [clock.wallTime().sec, store.planner.classOf(segment)];
    const asItIs = segment.hasOwnCode && { k: segment.k, m: segment.m };
    const hasSettings = this.#table.settings.length > 0;
    const isKnown = this.areKnownIn(state) && (inode !== null || !hasSettings);
    if (!isKnown) return { redundancy: asItIs, driveClass: present, isRested: true, dueSec: Infinity };

    const setting = this.settingOf(state, tree ?? inode?.tree);
    const oldSec = Math.max(inode?.atimeSec ?? 0, inode?.ctimeSec ?? 0) + (setting.placement?.old?.afterSec ?? unusedSec);
    // A backup reads everything, and must not bring it all back to the fast class.
    const isOld = nowSec >= oldSec || (present !== undefined && present === this.wishOf(setting, true).driveClass);
    const wish = this.wishOf(setting, isOld);
    const ideal = targets.ideal(wish);
    const isMisplaced = setting.placement !== undefined && ideal.driveClass !== undefined && ideal.driveClass !== present;
    const restSec = isMisplaced ? Math.min(ownRestSec, restSecOf(setting)) : restSecOf(setting);
    const restedSec = Math.min(inode?.ctimeSec ?? Infinity, this.ages.writtenBySec(segment.id) ?? nowSec) + restSec;
    const movesSec = wish.driveClass === this.wishOf(setting, true).driveClass ? 0 : oldSec;
    const times = { isRested: nowSec >= restedSec, dueSec: Math.min(...[movesSec, restedSec].filter((sec) => sec > nowSec)) };
    const asked = hasSettings && tree === null ? this.#forLinks(state, wish) : wish;
    const isKept =
      hasSettings && inode !== null && ideal.m < segment.m && targets.ideal(asked).m < segment.m && mustKeepParity(state, inode.ino);
    // The end of a snapshot changes no file.
    return { ...asked, ...times, ...(isKept && { redundancy: asItIs, dueSec: Math.min(times.dueSec, nowSec + unusedSec) }) };
  }

  /** For names that their inode does not list, which may lie below any setting. */
  #forLinks(state: KvState, wish: Wish): Wish {
    const { targets } = this.#parts.store.planner;
    const all = [this.settingOf(state, rootInode), ...this.#table.settings].map((one) => targets.ideal(this.wishOf(one, true)));
    const own = targets.ideal(wish);
    const { k, m } = all.reduce((best, one) => ((one.m - best.m || one.k - best.k) > 0 ? one : best));
    return m > own.m ? { ...wish, redundancy: { k: Math.max(k, own.k + own.m - m), m } } : wish;
  }
}

function restSecOf({ restSec, redundancy }: StorageSetting): number {
  return restSec ?? (redundancy === "auto" ? autoRestSec : ownRestSec);
}
