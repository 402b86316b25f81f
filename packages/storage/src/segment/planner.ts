/**
 * Decides where fragments belong, for the drives as they are at one moment. Pure.
 *
 * Invariants: a fragment that can be read never moves to a place where its segment is less safe.
 * Each move lowers the cost of the segment's places (placement.ts), or brings a fragment back to
 * its class at no higher cost, so the moves come to an end.
 */
import type { Rooms } from "./drive-rooms.ts";
import type { DrivePresence } from "./fragment-drive.ts";
import {
  chooseDrives,
  chooseSpare,
  costOf,
  domainOf,
  excessOf,
  hostOf,
  layoutOver,
  riskOf,
  safetyOf,
  spreadOf,
  survivesMore,
} from "./placement.ts";
import type { Layout, PlacedDrive, Spread } from "./placement.ts";
import { bySize, fitOf, Stripes } from "./stripes.ts";
import { isSameCode, Targets } from "./targets.ts";
import type { ClassedDrive, Target } from "./targets.ts";
import { usualLayout } from "./usual-layout.ts";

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

/** Hosts whose free space differs by less count as equal. */
const equalShare = 0.9;

/** What follows from one measurement of the drives. */
interface BySpace {
  readonly rooms: Rooms;
  /** By code and class. */
  readonly stripes: Map<string, Stripes>;
  /** By class. */
  readonly freeBytesOfUnits: Map<string | undefined, Map<string, number>>;
}

export class Planner {
  readonly #byIndex: ReadonlyMap<number, PlannedDrive>;
  readonly #expected: readonly PlannedDrive[];
  /** Of the writable drives. */
  readonly #domains: readonly (string | number)[];
  readonly #verdicts: Map<string, Verdict> = new Map();
  /** By code and class: the drives to which fragments go back. */
  readonly #homes: Map<string, readonly PlacedDrive[]> = new Map();
  readonly #measurements: { readonly measured: Rooms };
  /** Of new segments, and of the full layout. */
  readonly #newSpread: Spread | null;
  readonly #spread: Spread;
  readonly #spared: ReadonlySet<number>;
  /** All other nodes leave, which an administrator has confirmed. */
  readonly #isLastNode: boolean;
  #bySpace: BySpace | null = null;
  #sizedK: number | undefined;
  readonly writable: readonly PlannedDrive[];
  /** New segments go to these drives: to full and suspect ones only if safety needs them. */
  readonly preferred: readonly PlannedDrive[];
  /** The layout of new segments; null without a healthy drive. */
  readonly layout: Layout | null;
  /** The layout if no drive were avoided. */
  readonly fullLayout: Layout | null;
  readonly targets: Targets;
  /** A drive that is meant to stay does not answer, and is expected back. */
  readonly isAnyAway: boolean;

  /** `memberCount`: the drives that there should be, missing ones too. */
  constructor(drives: readonly PlannedDrive[], memberCount: number, measurements: { readonly measured: Rooms } = { measured: new Map() }) {
    this.#measurements = measurements;
    this.#byIndex = new Map(drives.map((drive) => [drive.index, drive]));
    this.#expected = drives.filter(({ isExpected, isLeaving }) => isExpected && !isLeaving);
    this.isAnyAway = this.#expected.some(({ presence }) => presence === "away");
    this.writable = drives.filter(({ presence, isLeaving }) => presence === "here" && !isLeaving);
    this.#domains = [...new Set(this.writable.map(domainOf))];
    const usual = usualLayout(
      this.writable,
      memberCount,
      drives.some(({ presence }) => presence !== "here"),
    );
    this.preferred = usual?.drives ?? [];
    this.layout = usual?.layout ?? null;
    this.#spared = usual?.spared ?? new Set();
    this.#newSpread = usual?.spread ?? null;
    this.fullLayout = layoutOver(this.writable, memberCount);
    this.#spread = spreadOf(this.writable, this.fullLayout ?? { k: 1, m: 0 });
    const [{ writable, preferred, layout }, members] = [this, drives.filter(({ isLeaving }) => !isLeaving)];
    this.#isLastNode = members.every(({ node }) => node === members[0]?.node);
    this.targets = new Targets({ members, writable, preferred, layout });
  }

  /** The only thing that changes in the life of a planner. */
  get rooms(): Rooms {
    return this.#measurements.measured;
  }

  get #space(): BySpace {
    if (this.#bySpace?.rooms !== this.rooms) this.#bySpace = { rooms: this.rooms, stripes: new Map(), freeBytesOfUnits: new Map() };
    return this.#bySpace;
  }

  readonly #freeBytesOf = ({ index, weight = 1 }: PlacedDrive): number => Math.max(1, this.rooms.get(index)?.freeBytes ?? weight);

  /** The data fragments that the sizes of the drives allow for all data in the usual layout. */
  get sizedK(): number {
    // Sizes go in steps, so nearly equal drives can differ by one step.
    return (this.#sizedK ??= Math.floor(fitOf(bySize(this.writable), this.fullLayout ?? { k: 1, m: 0 }, this.#spread).k + 0.3));
  }

  /** The drives of a new segment; null when there are too few. */
  choose(target: Target, segment: number): number[] | null {
    const { k, m, hasOwnCode, driveClass } = target;
    const isUsual = !hasOwnCode && k === this.layout?.k && m === this.layout.m;
    // In another layout, the preferred drives alone may put too many fragments on one node.
    const candidates = (): readonly ClassedDrive[] =>
      this.targets.drivesOfClass(target) ??
      (isUsual ? this.preferred : this.targets.hasReserveFor(target) ? this.targets.unspent : this.writable);
    const key = `${k} ${m} ${hasOwnCode} ${driveClass}`;
    let stripes = this.#space.stripes.get(key);
    if (stripes === undefined) {
      const sized = candidates().map((drive) => ({ ...drive, bytes: drive.isAvoided ? 0 : this.#freeBytesOf(drive) }));
      stripes = new Stripes(sized, k + m, (isUsual ? this.#newSpread : null) ?? this.targets.spreadOf(target, this.writable));
      this.#space.stripes.set(key, stripes);
    }
    const drawn = stripes.choose(segment);
    // This also orders the drawn drives, so that the data fragments lie on many nodes.
    return chooseDrives(drawn.length === k + m ? drawn : candidates(), k + m, segment, shareOf(target));
  }

  /** The class that the moves of a rebalance keep the segment in. */
  keptClassOf(segment: PlannedSegment): string | undefined {
    return this.targets.classes.length > 1 ? this.classOf(segment) : undefined;
  }

  /** The class that all drives of the segment have. */
  classOf({ places }: Pick<PlannedSegment, "places">): string | undefined {
    return commonClass(places.flatMap(({ drive }) => this.#byIndex.get(drive) ?? []));
  }

  /** A segment stays in its class, unless another drive is safer or its own ones are avoided. */
  #bestOf(free: readonly PlannedDrive[], taken: readonly PlannedDrive[], id: number, share: number): PlacedDrive | null {
    const best = chooseSpare(free, taken, id, share, this.#freeBytesOf);
    const name = this.targets.classes.length > 1 ? commonClass(taken) : undefined;
    if (best === null || name === undefined) return best;
    const ofClass = free.filter(({ driveClass, isAvoided }) => driveClass === name && (!isAvoided || best.isAvoided));
    const near = chooseSpare(ofClass, taken, id, share, this.#freeBytesOf);
    const isAsGood = near !== null && riskOf(near, taken, share) <= riskOf(best, taken, share);
    return isAsGood && crowdOf([...taken, near]) <= crowdOf([...taken, best]) ? near : best;
  }

  /** One more drive for a segment that has fragments on `taken`; it is none of `tried`. */
  spare(segment: Pick<PlannedSegment, "id" | "m" | "hasOwnCode">, taken: readonly number[], tried: ReadonlySet<number>): number | null {
    const free = this.writable.filter(({ index }) => !tried.has(index));
    const others = taken.flatMap((index) => this.#byIndex.get(index) ?? []);
    return this.#bestOf(free, others, segment.id, shareOf(segment))?.index ?? null;
  }

  /** The drive on which a fragment belongs, which may be the one that has it; null for none. */
  target(segment: PlannedSegment, fragment: number): number | null {
    return this.#wayHome(segment, fragment) ?? this.#bestPlace(segment, fragment);
  }

  /** For a damaged fragment whose own drive has refused it for lack of space. */
  elsewhere(segment: PlannedSegment, fragment: number): number | null {
    return this.#bestPlace(segment, fragment, true);
  }

  /** A drive in the class of most fragments, for one that a rebuild has put on another class. */
  #wayHome(segment: PlannedSegment, fragment: number): number | null {
    if (this.targets.classes.length < 2 || this.isAnyAway) return null;
    const drives = segment.places.flatMap(({ drive }) => this.#byIndex.get(drive) ?? []);
    const [own, name] = [drives[fragment], mainClass(drives)];
    if (own?.isAuto !== true || name === undefined || name === own.driveClass || !this.targets.areClassesApart) return null;
    // A lost fragment may need the same drive.
    if (this.mustReencode(segment) || segment.places.some((_, at) => this.#mustGo(segment, at))) return null;
    const [others, m, spread] = [drives.toSpliced(fragment, 1), shareOf(segment), this.#spreadFor(segment)];
    const home = chooseSpare(this.#homesOf(segment, name), others, segment.id, m, this.#freeBytesOf);
    if (home === null || excessOf(home, others, spread) > excessOf(own, others, spread)) return null;
    return costOf(home, others, m) <= costOf({ ...own, isAvoided: false }, others, m) ? home.index : null;
  }

  /** None unless the class could store the whole segment now. */
  #homesOf({ k, m, hasOwnCode }: PlannedSegment, driveClass: string): readonly PlacedDrive[] {
    const key = `${k} ${m} ${hasOwnCode} ${driveClass}`;
    let homes = this.#homes.get(key);
    if (homes === undefined) {
      const drives = this.targets.drivesOfClass({ k, m, driveClass, ...(hasOwnCode && { hasOwnCode }) }) ?? [];
      homes = drives.filter(({ isFull, isKeptForUsers }) => !isFull && !isKeptForUsers);
      this.#homes.set(key, homes);
    }
    return homes;
  }

  #bestPlace(segment: PlannedSegment, fragment: number, mustLeave = false): number | null {
    const [{ id, places }, m] = [segment, shareOf(segment)];
    const others = places.filter((_, at) => at !== fragment).map(({ drive }) => drive);
    const staying = others.flatMap((index) => this.#byIndex.get(index) ?? []).filter((one) => one.presence !== "lost" && !one.isLeaving);
    const own = this.#byIndex.get(places[fragment]?.drive ?? -1);
    const hasSpace = (one: PlannedDrive): boolean =>
      !one.isFull && !one.isKeptForUsers && (!one.isKeptForState || one.driveClass === this.classOf(segment));
    const free = this.writable.filter((one) => !others.includes(one.index) && (one === own ? !mustLeave : hasSpace(one)));
    const best = this.#bestOf(free, staying, id, m);
    if (best === null) return null;
    if (mustLeave || own?.presence !== "here" || others.includes(own.index) || places[fragment]?.container === 0) return best.index;
    if (own.isLeaving) {
      if (this.#isLastNode) return best.index;
      const before = others.flatMap((index) => this.#byIndex.get(index) ?? []);
      // The segment may already depend on one domain or node. The move then adds no such risk.
      const all = [own, ...before];
      const risks = all.map((one, at) => riskOf(one, all.toSpliced(at, 1), m));
      return riskOf(best, staying, m) <= Math.max(...risks) ? best.index : null;
    }
    // While a node is away, or before a re-encoding, a fragment moves only for its safety.
    if ((this.isAnyAway || this.mustReencode(segment)) && riskOf(best, staying, m) >= riskOf(own, staying, m)) return own.index;
    const ownCost = costOf({ ...own, isAvoided: false }, staying, m);
    if (best.isAvoided === true || costOf(best, staying, m) >= ownCost) return own.index;
    const spread = this.#spreadFor(segment);
    const isSafer = riskOf(best, staying, m) < riskOf(own, staying, m) || excessOf(best, staying, spread) < excessOf(own, staying, spread);
    return isSafer || this.#hasAsMuchSpace(best, own, this.keptClassOf(segment)) ? best.index : own.index;
  }

  #spreadFor(segment: PlannedSegment): Spread {
    return segment.hasOwnCode ? this.targets.spreadOf(segment) : this.#spread;
  }

  /** A large host or domain is meant to have more fragments of a segment than a small one. */
  #hasAsMuchSpace(one: PlacedDrive, other: PlacedDrive, name: string | undefined): boolean {
    const keysOf = (drive: PlacedDrive): string[] => [`host ${hostOf(drive)}`, `domain ${domainOf(drive)}`];
    const sums = this.#space.freeBytesOfUnits.get(name) ?? new Map<string, number>();
    this.#space.freeBytesOfUnits.set(name, sums);
    for (const drive of sums.size > 0 ? [] : this.writable.filter(({ driveClass }) => name === undefined || driveClass === name))
      for (const key of keysOf(drive)) sums.set(key, (sums.get(key) ?? 0) + this.#freeBytesOf(drive));
    const needed = keysOf(other).map((key) => equalShare * (sums.get(key) ?? 0));
    return keysOf(one).every((key, at) => (sums.get(key) ?? 0) >= (needed[at] ?? 0));
  }

  /** Whether a whole segment is as safe with a fragment on another drive, and then lies still. */
  mayMove(segment: PlannedSegment, fragment: number, to: number): boolean {
    const drives = segment.places.flatMap(({ drive }) => this.#byIndex.get(drive) ?? []);
    const taker = this.#byIndex.get(to);
    if (taker?.presence !== "here" || taker.isLeaving || taker.isAvoided || drives.includes(taker) || this.isAnyAway) return false;
    const [own, others, spread, m] = [drives[fragment], drives.toSpliced(fragment, 1), this.#spreadFor(segment), shareOf(segment)];
    if (own === undefined || drives.length < segment.places.length) return false;
    if (excessOf(taker, others, spread) > excessOf(own, others, spread) || riskOf(taker, others, m) > riskOf(own, others, m)) return false;
    return this.moves({ ...segment, places: segment.places.with(fragment, { drive: to, container: 1 }) }).length === 0;
  }

  /**
   * The moves that are worth their work. An unfit segment gets another layout instead. That takes
   * long for a wide one, so its lost fragments are rebuilt first where there is a drive for them.
   */
  repairs(segment: PlannedSegment): Move[] {
    if (!this.isUnfit(segment)) return this.moves(segment);
    const isLost = ({ fragment }: Move): boolean => this.#byIndex.get(segment.places[fragment]?.drive ?? -1)?.presence !== "here";
    return segment.hasOwnCode ? this.moves(segment).filter((move) => move.to !== null && isLost(move)) : [];
  }

  /**
   * The fragments that are not where they belong, lost ones first. A drive that is away keeps its
   * own.
   */
  moves(segment: PlannedSegment): Move[] {
    const places = [...segment.places];
    const order = [...places.keys()].toSorted((one, other) => Number(this.#mustGo(segment, other)) - Number(this.#mustGo(segment, one)));
    const moves: Move[] = [];
    for (const fragment of order) {
      const to = this.#move({ ...segment, places }, fragment);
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

  /** Lost ones too, and no removed ones. */
  get drives(): ReadonlyMap<number, PlannedDrive> {
    return this.#byIndex;
  }

  /** Whether all fragments of the drive need another one. */
  mustEmpty(drive: number): boolean {
    return this.isGoing(drive) || this.#byIndex.get(drive)?.presence === "lost";
  }

  /** Whether the drive is so full that its segments may be too wide. */
  needsSpaceBack(drive: number): boolean {
    return (this.#spared.has(drive) && this.#byIndex.get(drive)?.isFull === true) || this.#needsReserveBack(drive);
  }

  /** Whether a fragment is where it belongs. */
  stays(segment: PlannedSegment, fragment: number): boolean {
    return this.#move(segment, fragment) === "stays";
  }

  #move(segment: PlannedSegment, fragment: number): number | null | "stays" {
    if (this.#mustGo(segment, fragment)) return this.target(segment, fragment);
    const own = this.#byIndex.get(segment.places[fragment]?.drive ?? -1);
    if (own !== undefined && this.#isCheapest(own, segment)) return this.#wayHome(segment, fragment) ?? "stays";
    const to = own?.presence === "here" ? this.target(segment, fragment) : null;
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

  /** A host without a reserve takes no copy of a directory that needs all hosts. */
  #needsReserveBack(index: number): boolean {
    const drive = this.#byIndex.get(index);
    if (drive?.isSpent !== true || this.preferred.some(({ isTight }) => isTight)) return false;
    return !this.targets.unspent.some((other) => hostOf(other) === hostOf(drive));
  }

  /**
   * A fragment must move and only full drives could take it, or it fills a small drive that others
   * need. The narrower layout of new data does without those drives, so the segment is stored
   * again.
   */
  isTooWide(segment: PlannedSegment): boolean {
    const { layout, fullLayout } = this;
    if (this.isAnyAway || layout === null || fullLayout === null) return false;
    if (segment.hasOwnCode) {
      if (!segment.places.some((_, fragment) => this.#mustGo(segment, fragment))) return false;
      const { k, m } = this.targets.resting({ redundancy: segment }, segment.m);
      return m >= segment.m && k < segment.k && this.moves(segment).some(({ to }) => to === null);
    }
    if (layout.m < segment.m || layout.k >= segment.k || fullLayout.k < segment.k) return false;
    if (segment.places.some(({ drive }) => this.needsSpaceBack(drive))) return true;
    if (!segment.places.some((_, fragment) => this.#mustGo(segment, fragment))) {
      const { nodes, domains } = this.tolerance(segment);
      const isExposed = (nodes === 0 && this.#spread.perHost < Infinity) || (domains === 0 && this.#spread.perDomain < Infinity);
      return isExposed && this.moves(segment).length === 0;
    }
    return this.moves(segment).some(({ to }) => to === null || this.#byIndex.get(to)?.isFull === true);
  }

  #verdict(old: Target): Verdict {
    const key = `${old.k}+${old.m} ${old.hasOwnCode}`;
    const verdict = this.#verdicts.get(key) ?? this.#judge(old);
    this.#verdicts.set(key, verdict);
    return verdict;
  }

  #judge(old: Target): Verdict {
    const { layout, fullLayout } = this;
    const final = layoutOver(this.#expected);
    if (layout === null || fullLayout === null || final === null) return "stays";
    if (old.hasOwnCode) return !this.isAnyAway && this.targets.unitCount(this.writable) < old.k + old.m ? "unfit" : "stays";
    // A layout that full drives have narrowed can be safer by chance.
    const gain = Math.min(safetyOf(this.preferred, layout), safetyOf(this.writable, fullLayout)) - safetyOf(this.#expected, old);
    if (gain !== 0) return gain > 0 && layout.m >= final.m ? "unfit" : "stays";
    const isFinal = isSameCode(fullLayout, final) && layout.k >= this.sizedK;
    const { safetyLimit, isLimitChosen } = this.writable[0] ?? {};
    // 4+2 has two fragments on one of five hosts.
    if (isFinal && safetyLimit === "two-losses" && survivesMore(this.#expected, final, old)) return "narrow";
    // Who has chosen one parity fragment wants the space of the second one.
    const isDear = safetyLimit === "one-loss" && isLimitChosen ? old.m * this.sizedK > old.k : old.m === layout.m && old.k < this.sizedK;
    return old.m < layout.m || (isFinal && isDear && layout.m > 0) ? "narrow" : "stays";
  }

  /** What a segment survives that is written now. */
  get newTolerance(): Tolerance {
    return this.toleranceOfNew(this.layout ?? { k: 1, m: 0 });
  }

  toleranceOfNew(target: Target): Tolerance {
    const one = this.tolerance({ id: 1, ...target, places: (this.choose(target, 1) ?? []).map((drive) => ({ drive, container: 1 })) });
    if (target.hasOwnCode) return one;
    // One segment can be spread wider than all must be.
    const { perHost, perDomain } = this.#newSpread ?? this.#spread;
    const lossesAt = (most: number): number => Math.floor(target.m / most);
    const domains = lossesAt(this.targets.unit === "failure domain" ? perDomain : perHost);
    return { drives: one.drives, nodes: Math.min(one.nodes, lossesAt(perHost)), domains: Math.min(one.domains, domains) };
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

/** The class of more than half of the drives. */
function mainClass(drives: readonly PlannedDrive[]): string | undefined {
  return drives.find((one) => 2 * drives.filter(({ driveClass }) => driveClass === one.driveClass).length > drives.length)?.driveClass;
}

/** The most drives in one node, and the most in one domain, together. */
function crowdOf(drives: readonly PlacedDrive[]): number {
  const most = (unitOf: (drive: PlacedDrive) => unknown): number =>
    Math.max(...Array.from(Map.groupBy(drives, unitOf).values(), ({ length }) => length));
  return most(hostOf) + most(domainOf);
}
