/**
 * Decides where fragments belong, for the drives as they are at one moment. Pure.
 *
 * Invariants: a fragment that can be read never moves to a place where its segment is less safe.
 * Each move lowers the cost of the segment's places (placement.ts), so the moves come to an end.
 */
import type { DrivePresence } from "./fragment-drive.ts";
import { chooseDrives, chooseSpare, costOf, domainOf, hostOf, isAsSafe, layoutOver, riskOf, safetyOf } from "./placement.ts";
import type { Layout, PlacedDrive } from "./placement.ts";
import { Targets } from "./targets.ts";
import type { ClassedDrive, Target } from "./targets.ts";

export interface PlannedDrive extends ClassedDrive {
  readonly presence: DrivePresence;
  /** The drive takes no new fragments, and gives away those that it has. */
  readonly isLeaving: boolean;
  /** The drive works, or somebody is expected to bring it back or to replace it. */
  readonly isExpected: boolean;
}

export interface PlannedSegment extends Layout {
  readonly id: number;
  readonly hasOwnCode?: true;
  /** Container 0 is the place of a fragment that was never written. */
  readonly places: readonly { readonly drive: number; readonly container: number }[];
}

export interface Move {
  readonly fragment: number;
  /** Null when no drive can take the fragment. */
  readonly to: number | null;
}

/** How many of each can be lost while the data stays readable; -1 when it is not readable now. */
export interface Tolerance {
  readonly drives: number;
  readonly nodes: number;
  readonly domains: number;
}

type Verdict = "stays" | "narrow" | "unfit";

/** The fragments of a segment that one node or domain may have. */
const shareOf = ({ m, hasOwnCode }: Pick<Target, "m" | "hasOwnCode">): number => (hasOwnCode ? 1 : m);

export class Planner {
  readonly #byIndex: ReadonlyMap<number, PlannedDrive>;
  readonly #expected: readonly PlannedDrive[];
  readonly #isAnyAway: boolean;
  /** Of the writable drives. */
  readonly #domains: readonly (string | number)[];
  readonly #verdicts: Map<string, Verdict> = new Map();
  readonly writable: readonly PlannedDrive[];
  /** New segments go to these drives: to full and suspect ones only if safety needs them. */
  readonly preferred: readonly PlannedDrive[];
  /** The layout of new segments; null without a healthy drive. */
  readonly layout: Layout | null;
  /** The layout if no drive were avoided. */
  readonly fullLayout: Layout | null;
  readonly targets: Targets;

  /** `memberCount`: the drives that there should be, missing ones too. */
  constructor(drives: readonly PlannedDrive[], memberCount: number) {
    this.#byIndex = new Map(drives.map((drive) => [drive.index, drive]));
    this.#expected = drives.filter(({ isExpected, isLeaving }) => isExpected && !isLeaving);
    this.#isAnyAway = this.#expected.some(({ presence }) => presence === "away");
    this.writable = drives.filter(({ presence, isLeaving }) => presence === "here" && !isLeaving);
    this.#domains = [...new Set(this.writable.map(domainOf))];
    const good = this.writable.filter(({ isAvoided }) => isAvoided !== true);
    this.preferred = isAsSafe(good, this.writable, memberCount) ? good : this.writable;
    this.layout = layoutOver(this.preferred, memberCount);
    this.fullLayout = layoutOver(this.writable, memberCount);
    const { writable, preferred, layout } = this;
    this.targets = new Targets({ members: drives.filter(({ isLeaving }) => !isLeaving), writable, preferred, layout });
  }

  /** The drives of a new segment; null when there are too few. */
  choose(target: Target, segment: number): number[] | null {
    const { k, m } = target;
    const isUsual = !target.hasOwnCode && k === this.layout?.k && m === this.layout.m;
    // In another layout, the preferred drives alone may put too many fragments on one node.
    const others = isUsual ? this.preferred : this.targets.hasReserveFor(target) ? this.targets.unspent : this.writable;
    return chooseDrives(this.targets.drivesOfClass(target) ?? others, k + m, segment, shareOf(target));
  }

  /** The class that all drives of the segment have. */
  classOf({ places }: Pick<PlannedSegment, "places">): string | undefined {
    return commonClass(places.flatMap(({ drive }) => this.#byIndex.get(drive) ?? []));
  }

  /** A segment stays in its class, unless another drive is safer or its own ones are avoided. */
  #bestOf(free: readonly PlannedDrive[], taken: readonly PlannedDrive[], id: number, share: number): PlacedDrive | null {
    const best = chooseSpare(free, taken, id, share);
    const name = this.targets.classes.length > 1 ? commonClass(taken) : undefined;
    if (best === null || name === undefined) return best;
    const ofClass = free.filter(({ driveClass, isAvoided }) => driveClass === name && (!isAvoided || best.isAvoided));
    const near = chooseSpare(ofClass, taken, id, share);
    const isAsGood = near !== null && riskOf(near, taken, share) <= riskOf(best, taken, share);
    return isAsGood && crowdOf([...taken, near]) <= crowdOf([...taken, best]) ? near : best;
  }

  /** One more drive for a segment that has fragments on `taken`; it is none of `tried`. */
  spare(segment: Pick<PlannedSegment, "id" | "m" | "hasOwnCode">, taken: readonly number[], tried: ReadonlySet<number>): number | null {
    const free = this.writable.filter(({ index }) => !tried.has(index));
    const others = taken.flatMap((index) => this.#byIndex.get(index) ?? []);
    return this.#bestOf(free, others, segment.id, shareOf(segment))?.index ?? null;
  }

  /**
   * The drive on which a fragment belongs, which may be the one that has it; null when there is
   * none. With `isBalancing` a fragment also moves to where a new segment would have it.
   */
  target(segment: PlannedSegment, fragment: number, isBalancing = false): number | null {
    const [{ id, places }, m] = [segment, shareOf(segment)];
    const others = places.filter((_, at) => at !== fragment).map(({ drive }) => drive);
    const staying = others.flatMap((index) => this.#byIndex.get(index) ?? []).filter((one) => one.presence !== "lost" && !one.isLeaving);
    const free = this.writable.filter(
      ({ index, isFull }) => !others.includes(index) && (isFull !== true || index === places[fragment]?.drive),
    );
    const own = this.#byIndex.get(places[fragment]?.drive ?? -1);
    const best = this.#bestOf(free, staying, id, m);
    if (best === null) return null;
    if (own?.presence !== "here" || others.includes(own.index) || places[fragment]?.container === 0) return best.index;
    if (own.isLeaving) {
      const before = others.flatMap((index) => this.#byIndex.get(index) ?? []);
      // The segment may already depend on one domain or node. The move then adds no such risk.
      const all = [own, ...before];
      const risks = all.map((one, at) => riskOf(one, all.toSpliced(at, 1), m));
      return riskOf(best, staying, m) <= Math.max(...risks) ? best.index : null;
    }
    // While a node is away, or before a re-encoding, a fragment moves only for its safety.
    if ((this.#isAnyAway || this.mustReencode(segment)) && riskOf(best, staying, m) >= riskOf(own, staying, m)) return own.index;
    const ownCost = costOf({ ...own, isAvoided: false }, staying, m);
    if (best.isAvoided !== true && costOf(best, staying, m) < ownCost) return best.index;
    const ideal = isBalancing ? (this.#balanced(segment) ?? []) : [];
    if (ideal.length === 0 || ideal.includes(own.index)) return own.index;
    return free.find((one) => ideal.includes(one.index) && costOf(one, staying, m) <= ownCost)?.index ?? own.index;
  }

  #balanced(segment: PlannedSegment): number[] | null {
    const target = { ...segment, driveClass: this.targets.classes.length > 1 ? this.classOf(segment) : undefined };
    return target.driveClass !== undefined && this.targets.drivesOfClass(target) === null ? null : this.choose(target, segment.id);
  }

  /**
   * The moves that are worth their work. An unfit segment gets another layout instead. That takes
   * long for a wide one, so its lost fragments are rebuilt first where there is a drive for them.
   */
  repairs(segment: PlannedSegment, isBalancing = false): Move[] {
    if (!this.isUnfit(segment)) return this.moves(segment, isBalancing);
    const isLost = ({ fragment }: Move): boolean => this.#byIndex.get(segment.places[fragment]?.drive ?? -1)?.presence !== "here";
    return segment.hasOwnCode ? this.moves(segment).filter((move) => move.to !== null && isLost(move)) : [];
  }

  /**
   * The fragments that are not where they belong, lost ones first. A drive that is away keeps its
   * own.
   */
  moves(segment: PlannedSegment, isBalancing = false): Move[] {
    const places = [...segment.places];
    const order = [...places.keys()].toSorted((one, other) => Number(this.#mustGo(segment, other)) - Number(this.#mustGo(segment, one)));
    const moves: Move[] = [];
    for (const fragment of order) {
      const to = this.#move({ ...segment, places }, fragment, isBalancing);
      if (to === "stays") continue;
      moves.push({ fragment, to });
      if (to !== null) places[fragment] = { drive: to, container: 1 };
    }
    return moves;
  }

  /** Whether the drive is on its way out of the table, or has left it. */
  isGoing(drive: number): boolean {
    return this.#byIndex.get(drive)?.isLeaving ?? true;
  }

  /** Whether a fragment is where it belongs. */
  stays(segment: PlannedSegment, fragment: number, isBalancing = false): boolean {
    return this.#move(segment, fragment, isBalancing) === "stays";
  }

  #move(segment: PlannedSegment, fragment: number, isBalancing: boolean): number | null | "stays" {
    if (this.#mustGo(segment, fragment)) return this.target(segment, fragment);
    const own = this.#byIndex.get(segment.places[fragment]?.drive ?? -1);
    if (own !== undefined && !isBalancing && this.#isCheapest(own, segment)) return "stays";
    const to = own?.presence === "here" ? this.target(segment, fragment, isBalancing) : null;
    return to === null || to === own?.index ? "stays" : to;
  }

  /** Spares a census the search through all drives: none costs less than the load of its domain. */
  #isCheapest(own: PlannedDrive, segment: PlannedSegment): boolean {
    const [{ places }, m] = [segment, shareOf(segment)];
    const others = places.flatMap(({ drive }) => this.#byIndex.get(drive) ?? []);
    const staying = others.filter((one) => one !== own && one.presence !== "lost" && !one.isLeaving);
    const cost = costOf({ ...own, isAvoided: false }, staying, m);
    return (
      cost === 0 ||
      (this.targets.unit === "drive" && staying.every(({ node }) => node === own.node)) ||
      this.#domains.every((domain) => staying.filter((one) => domainOf(one) === domain).length >= cost)
    );
  }

  #mustGo({ places }: PlannedSegment, fragment: number): boolean {
    const place = places[fragment];
    const drive = this.#byIndex.get(place?.drive ?? -1);
    if (drive === undefined || drive.presence === "lost" || drive.isLeaving || place?.container === 0) return true;
    return places.findIndex((one) => one.drive === drive.index) !== fragment;
  }

  /** No move can make segments of this layout as safe as new ones are, so they get a new layout. */
  isUnfit(old: Target): boolean {
    return this.#verdict(old) === "unfit";
  }

  /**
   * Whether the data of a segment is stored again in the present layout. While drives are away,
   * this happens only if the data gets safer: otherwise it would move again when they are back.
   */
  mustReencode(old: Target): boolean {
    return this.#verdict(old) !== "stays";
  }

  #verdict(old: Target): Verdict {
    const key = `${old.k}+${old.m} ${old.hasOwnCode}`;
    const verdict = this.#verdicts.get(key) ?? this.#judge(old);
    this.#verdicts.set(key, verdict);
    return verdict;
  }

  #judge(old: Target): Verdict {
    const { layout } = this;
    const final = layoutOver(this.#expected);
    if (layout === null || final === null) return "stays";
    if (old.hasOwnCode) return !this.#isAnyAway && this.targets.unitCount(this.writable) < old.k + old.m ? "unfit" : "stays";
    const gain = safetyOf(this.preferred, layout) - safetyOf(this.#expected, old);
    if (gain !== 0) return gain > 0 && layout.m >= final.m ? "unfit" : "stays";
    const isFinal = layout.k === final.k && layout.m === final.m;
    return old.m < layout.m || (isFinal && old.m === layout.m && old.k < layout.k) ? "narrow" : "stays";
  }

  /** What a segment survives that is written now. */
  get newTolerance(): Tolerance {
    const layout = this.layout ?? { k: 1, m: 0 };
    return this.tolerance({ id: 1, ...layout, places: (this.choose(layout, 1) ?? []).map((drive) => ({ drive, container: 1 })) });
  }

  tolerance({ k, places }: PlannedSegment): Tolerance {
    const readable = places.flatMap(({ drive, container }) => {
      const known = this.#byIndex.get(drive);
      return container !== 0 && known?.presence === "here" ? [known] : [];
    });
    const by = (unitOf: (drive: PlacedDrive) => unknown): number => {
      const sizes = [...Map.groupBy(readable, unitOf).values()].map(({ length }) => length).toSorted((one, other) => other - one);
      let left = readable.length;
      return left < k ? -1 : sizes.findIndex((size) => (left -= size) < k);
    };
    return { drives: by(({ index }) => index), nodes: by(hostOf), domains: by(domainOf) };
  }
}

function commonClass(drives: readonly PlannedDrive[]): string | undefined {
  const name = drives[0]?.driveClass;
  return drives.every(({ driveClass }) => driveClass === name) ? name : undefined;
}

/** The most drives in one node, and the most in one domain, together. */
function crowdOf(drives: readonly PlacedDrive[]): number {
  const most = (unitOf: (drive: PlacedDrive) => unknown): number =>
    Math.max(...Array.from(Map.groupBy(drives, unitOf).values(), ({ length }) => length));
  return most(hostOf) + most(domainOf);
}
