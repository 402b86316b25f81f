/**
 * Decides where fragments belong, for the drives as they are at one moment. Pure.
 *
 * Invariants: a fragment that can be read never moves to a place where its segment is less safe.
 * Each move lowers the cost of the segment's places (placement.ts), so the moves come to an end.
 */
import type { DrivePresence } from "./fragment-drive.ts";
import { chooseDrives, chooseSpare, costOf, domainOf, isAsSafe, layoutOver, riskOf, safetyOf } from "./placement.ts";
import type { Layout, PlacedDrive } from "./placement.ts";

export interface PlannedDrive extends PlacedDrive {
  readonly presence: DrivePresence;
  /** The drive takes no new fragments, and gives away those that it has. */
  readonly isLeaving: boolean;
  /** Only its reserve is free. The journal needs that, so no fragment moves there. */
  readonly isFull?: boolean;
  /** The drive works, or somebody is expected to bring it back or to replace it. */
  readonly isExpected: boolean;
}

export interface PlannedSegment extends Layout {
  readonly id: number;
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
  }

  /** The drives of a new segment; null when there are too few. */
  choose({ k, m }: Layout, segment: number): number[] | null {
    const isUsual = k === this.layout?.k && m === this.layout.m;
    // In another layout, the preferred drives alone may put too many fragments on one node.
    return chooseDrives(isUsual ? this.preferred : this.writable, k + m, segment, m);
  }

  /** One more drive for a segment that has fragments on `taken`; it is none of `tried`. */
  spare({ id, m }: Pick<PlannedSegment, "id" | "m">, taken: readonly number[], tried: ReadonlySet<number>): number | null {
    const free = this.writable.filter(({ index }) => !tried.has(index));
    return (
      chooseSpare(
        free,
        taken.flatMap((index) => this.#byIndex.get(index) ?? []),
        id,
        m,
      )?.index ?? null
    );
  }

  /**
   * The drive on which a fragment belongs, which may be the one that has it; null when there is
   * none. With `isBalancing` a fragment also moves to where a new segment would have it.
   */
  target(segment: PlannedSegment, fragment: number, isBalancing = false): number | null {
    const { id, m, places } = segment;
    const others = places.filter((_, at) => at !== fragment).map(({ drive }) => drive);
    const staying = others.flatMap((index) => this.#byIndex.get(index) ?? []).filter((one) => one.presence !== "lost" && !one.isLeaving);
    const free = this.writable.filter(
      ({ index, isFull }) => !others.includes(index) && (isFull !== true || index === places[fragment]?.drive),
    );
    const own = this.#byIndex.get(places[fragment]?.drive ?? -1);
    const best = chooseSpare(free, staying, id, m);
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
    const ideal = isBalancing ? (this.choose(segment, id) ?? []) : [];
    if (ideal.length === 0 || ideal.includes(own.index)) return own.index;
    return free.find((one) => ideal.includes(one.index) && costOf(one, staying, m) <= ownCost)?.index ?? own.index;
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
  #isCheapest(own: PlannedDrive, { places, m }: PlannedSegment): boolean {
    const others = places.flatMap(({ drive }) => this.#byIndex.get(drive) ?? []);
    const staying = others.filter((one) => one !== own && one.presence !== "lost" && !one.isLeaving);
    const cost = costOf({ ...own, isAvoided: false }, staying, m);
    return cost === 0 || this.#domains.every((domain) => staying.filter((one) => domainOf(one) === domain).length >= cost);
  }

  #mustGo({ places }: PlannedSegment, fragment: number): boolean {
    const place = places[fragment];
    const drive = this.#byIndex.get(place?.drive ?? -1);
    if (drive === undefined || drive.presence === "lost" || drive.isLeaving || place?.container === 0) return true;
    return places.findIndex((one) => one.drive === drive.index) !== fragment;
  }

  /** No move can make segments of this layout as safe as new ones are, so they get a new layout. */
  isUnfit(old: Layout): boolean {
    return this.#verdict(old) === "unfit";
  }

  /**
   * Whether the data of a segment is stored again in the present layout. While drives are away,
   * this happens only if the data gets safer: otherwise it would move again when they are back.
   */
  mustReencode(old: Layout): boolean {
    return this.#verdict(old) !== "stays";
  }

  #verdict(old: Layout): Verdict {
    const key = `${old.k}+${old.m}`;
    const verdict = this.#verdicts.get(key) ?? this.#judge(old);
    this.#verdicts.set(key, verdict);
    return verdict;
  }

  #judge(old: Layout): Verdict {
    const { layout } = this;
    const final = layoutOver(this.#expected);
    if (layout === null || final === null) return "stays";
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
    return { drives: by(({ index }) => index), nodes: by(({ node }) => node), domains: by(domainOf) };
  }
}
