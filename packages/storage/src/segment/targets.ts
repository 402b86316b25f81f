/**
 * Turns what a directory wishes into a code and a class that the drives can store. Pure
 * (docs/adr/0079-wide-codes.md).
 *
 * A unit is what can be lost as one: a failure domain, or a drive of a single server. An own code
 * has one fragment in each unit. The usual layout may have more. Invariant: a class takes a segment
 * only if it stores it as safely as all drives together would.
 */
import { codeText, compareDriveClasses } from "@cfs/core";
import type { Redundancy } from "@cfs/core";
import { domainOf, fragmentsPer, hostOf, layoutOver, spreadOf } from "./placement.ts";
import type { Layout, PlacedDrive, Spread } from "./placement.ts";
import { bySize, fitOf, narrowedTo, Stripes } from "./stripes.ts";

export interface Target extends Layout {
  readonly hasOwnCode?: true;
  /** Without one, all drives take the segment. */
  readonly driveClass?: string | undefined;
}

export interface Wish {
  /** Without one: the usual layout. */
  readonly redundancy?: Redundancy | undefined;
  readonly driveClass?: string | undefined;
}

export interface ClassedDrive extends PlacedDrive {
  readonly driveClass?: string | undefined;
  /** Only its reserve is free. The journal needs that, so no fragment moves there. */
  readonly isFull?: boolean;
  /** Nearly full. The fastest class keeps the rest for journal and state as long as it can. */
  readonly isTight?: boolean;
  /** It has used up the part of its reserve that a copy may borrow. */
  readonly isSpent?: boolean;
  /** It has the last free space of the file system, so no rebuild takes that. */
  readonly isKeptForUsers?: boolean;
  /** The state needs the rest, so no fragment of another class moves there. It is tight too. */
  readonly isKeptForState?: boolean;
  /** That of the cluster. One that is older than `auto` mixes the classes on purpose. */
  readonly isAuto?: boolean | undefined;
}

/** The drives that are meant to stay, and those of them that work now. */
export interface TargetDrives {
  readonly members: readonly ClassedDrive[];
  readonly writable: readonly ClassedDrive[];
  /** The usual layout as it is written now, and its drives. */
  readonly layout: Layout | null;
  readonly preferred: readonly ClassedDrive[];
}

/** A write waits for all fragments, so new data has no more data fragments than this. */
const newDataCountMax = 4;
const noParity: Layout = { k: 1, m: 0 };
/** Data without a placement is kept within classes only if that costs no more of the space. */
const classCostMax = 0.08;
/** So many units get the widest code with two parity fragments. */
const twoParityUnitsMax = 12;

/** The widest code that leaves one unit for rebuilds. Null: none is wider than 4+2. */
export function autoCode(unitCount: number): Layout | null {
  const width = unitCount - 1;
  if (width >= 9 + 3) return { k: Math.min(16, width - 3), m: 3 };
  return width > 4 + 2 ? { k: Math.min(8, width - 2), m: 2 } : null;
}

export function isSameCode(one: Layout, other: Layout): boolean {
  return one.k === other.k && one.m === other.m;
}

const own = ({ k, m }: Layout): Target => ({ k, m, hasOwnCode: true });

export class Targets {
  readonly #drives: TargetDrives;
  readonly #unitOf: (drive: PlacedDrive) => unknown;
  /** The usual layout when all members work. */
  readonly #usual: Layout;
  /** Settings and classes bound it. */
  readonly #known = new Map<string, Target>();
  #areClassesApart: boolean | undefined;
  readonly unit: "drive" | "server" | "failure domain";
  /** The fastest is the first. */
  readonly classes: readonly string[];
  readonly largestClass: string | undefined;
  /** The writable drives that have most of their reserve. */
  readonly unspent: readonly ClassedDrive[];

  constructor(drives: TargetDrives) {
    const { members } = drives;
    this.#drives = drives;
    this.unspent = drives.writable.filter(({ isSpent }) => !isSpent);
    this.#usual = layoutOver(members) ?? noParity;
    const [nodeCount, domainCount] = [new Set(members.map(hostOf)).size, new Set(members.map(domainOf)).size];
    this.unit = nodeCount < 2 ? "drive" : domainCount < 2 || domainCount === nodeCount ? "server" : "failure domain";
    this.#unitOf = this.unit === "failure domain" ? domainOf : nodeCount < 2 ? ({ index }) => index : hostOf;
    this.classes = [...new Set(members.flatMap(({ driveClass }) => driveClass ?? []))].sort(compareDriveClasses);
    const sizeOf = (name: string): number => ofClass(members, name).reduce((sum, { weight = 1 }) => sum + weight, 0);
    this.largestClass = this.classes.toSorted((one, other) => sizeOf(one) - sizeOf(other)).at(-1);
  }

  unitCount(drives: readonly PlacedDrive[]): number {
    return new Set(drives.map(this.#unitOf)).size;
  }

  /** False where drives of different classes need each other to be filled. */
  get areClassesApart(): boolean {
    return (this.#areClassesApart ??= this.classes.length < 2 || this.#classCost() <= classCostMax);
  }

  #classCost(): number {
    const all = bySize(this.#drives.members);
    const [{ k, m }, spread] = [this.#usual, this.spreadOf(this.#usual)];
    let [left, bytes] = [all, 0];
    for (const name of this.classes) {
      const stripes = new Stripes(ofClass(all, name), k + m, spread);
      if (stripes.width === k + m) [left, bytes] = [stripes.rest(left), bytes + k * stripes.heightBytes];
    }
    return 1 - (bytes + fitOf(left, this.#usual, spread).dataBytes) / fitOf(all, this.#usual, spread).dataBytes;
  }

  /** The class of data without a placement. A layout that full drives have narrowed needs all. */
  defaultClass(isOld: boolean): string | undefined {
    const { preferred, layout, writable } = this.#drives;
    const isNarrowed = (layout?.k ?? 0) < this.#usual.k && preferred.length < writable.length && writable.some(({ isTight }) => isTight);
    return !this.areClassesApart || isNarrowed ? undefined : isOld ? this.largestClass : this.classes[0];
  }

  spreadOf(target: Target, drives: readonly PlacedDrive[] = this.#drives.members): Spread {
    if (!target.hasOwnCode) return spreadOf(drives, target);
    return { perHost: this.unit === "drive" ? Infinity : 1, perDomain: this.unit === "failure domain" ? 1 : Infinity };
  }

  /** How many units a whole segment survives. */
  lossesOf(target: Target): number {
    if (target.hasOwnCode || this.unit === "drive") return target.m;
    return Math.floor(target.m / this.spreadOf(target)[this.unit === "server" ? "perHost" : "perDomain"]);
  }

  /** A layout that full drives have narrowed is spread only as far as the usual one must be. */
  sureLossesOf(target: Target): number {
    return target.hasOwnCode ? target.m : Math.min(target.m, this.lossesOf(this.#usual));
  }

  /** Where resting data belongs when all members work and have room. */
  ideal(wish: Wish): Target {
    return this.#cached("ideal", wish, () => {
      const { members } = this.#drives;
      for (const driveClass of this.#classesFor(wish)) {
        const code = this.#ownCode(wish, ofClass(members, driveClass)) ?? this.#usual;
        if (this.#holds(ofClass(members, driveClass), code, members)) return { ...code, driveClass };
      }
      return this.#narrowed(this.#ownCode(wish, members), members, this.#usual);
    });
  }

  /** Where resting data can go now. It has `parityMin` if the drives allow that at all. */
  resting(wish: Wish, parityMin = 0): Target {
    return this.#cached(`resting ${parityMin}`, wish, () => {
      const { members, preferred, layout } = this.#drives;
      const usual = layout ?? noParity;
      for (const driveClass of this.#classesFor(wish)) {
        const roomy = this.#roomy(driveClass);
        // The last few drives with some space are no reason to give up the wide code.
        const counted = [ofClass(members, driveClass), ...(roomy.every(({ isTight }) => isTight) ? [] : [roomy])];
        // A full unit counts as the spare one, or a further small drive would narrow the code.
        const fullCount = Number(ofClass(members, driveClass).some(({ isFull }) => isFull));
        const codes = counted.map((drives) => this.#ownCode(wish, drives, drives === roomy ? fullCount : 0) ?? usual);
        const code = codes.find((one) => one.m >= parityMin && this.#holds(roomy, one, preferred));
        if (code !== undefined) return { ...code, driveClass };
      }
      const left = this.#lastResort(wish);
      const code = this.#ownCode(wish, left);
      return this.#narrowed((code ?? this.#usual).m < parityMin ? { k: (code ?? usual).k, m: parityMin } : code, left, usual);
    });
  }

  /** New data has the usual layout, unless that survives less than a code that was set by hand. */
  fresh(wish: Wish, parityMin = 0): Target {
    return this.#cached(`fresh ${parityMin}`, wish, () => {
      const { redundancy, driveClass } = wish;
      const code = redundancy === "auto" ? null : this.#ownCode(wish, []);
      const isSafer = code !== null && code.m > this.lossesOf(this.#usual);
      if (!isSafer && parityMin <= this.#usual.m) return this.resting({ driveClass });
      const [k, m] = [Math.min(newDataCountMax, code?.k ?? newDataCountMax), Math.max(parityMin, code?.m ?? 0)];
      return this.resting({ redundancy: { k, m }, driveClass });
    });
  }

  hasReserveFor(target: Target): boolean {
    return target.hasOwnCode === true && this.#holds(this.unspent, target, []);
  }

  /** The drives among which a segment of this target is spread; null if its class cannot. */
  drivesOfClass(target: Target): readonly ClassedDrive[] | null {
    if (target.driveClass === undefined) return null;
    const roomy = this.#roomy(target.driveClass);
    return this.#holds(roomy, target, this.#drives.preferred) ? roomy : null;
  }

  /** Why the members cannot store data as wished, with the numbers; null if they can. */
  shortage(wish: Wish): string | null {
    const { driveClass } = wish;
    const { members } = this.#drives;
    const drives = ofClass(members, driveClass);
    if (driveClass !== undefined && drives.length === 0)
      return `no drive has the class ${driveClass}${this.classes.length > 0 ? `, only ${this.classes.join(" or ")}` : ""}`;
    const code: Target = this.#ownCode(wish, drives) ?? this.#usual;
    if (this.#holds(drives, code, members)) return null;
    const [width, who] = [code.k + code.m, driveClass === undefined ? "the cluster" : `the class ${driveClass}`];
    const most = code.hasOwnCode ? 1 : fragmentsPer(this.#unitOf, members, width);
    if (most === 1) return `${codeText(code)} needs ${width} ${this.unit}s, and ${who} has ${this.unitCount(drives)}`;
    const has = `${drives.length} in ${this.unitCount(drives)}`;
    return `${codeText(code)} needs ${width} drives, spread evenly over ${Math.ceil(width / most)} ${this.unit}s, and ${who} has ${has}`;
  }

  /**
   * Why new data survives less than a code that was set by hand; null if no full drive causes that.
   */
  lackOfSpace(wish: Wish): string | null {
    const { writable } = this.#drives;
    const [code, roomyCount] = [this.ideal(wish), this.unitCount(writable.filter(({ isFull }) => !isFull))];
    if (wish.redundancy === "auto" || !code.hasOwnCode || roomyCount === this.unitCount(writable)) return null;
    const now = this.fresh(wish);
    if (roomyCount > code.m || this.sureLossesOf(now) >= code.m) return null;
    return `${codeText(code)} needs free space on ${code.m + 1} ${this.unit}s, and only ${roomyCount} have some`;
  }

  #cached(kind: string, { redundancy, driveClass }: Wish, find: () => Target): Target {
    const key = `${kind} ${typeof redundancy === "object" ? codeText(redundancy) : redundancy} ${driveClass ?? ""}`;
    let target = this.#known.get(key);
    if (target === undefined) this.#known.set(key, (target = find()));
    return target;
  }

  /** The order in which data spills: to slower classes, to faster ones, and over all drives. */
  #classesFor({ driveClass }: Wish): (string | undefined)[] {
    const at = driveClass === undefined || this.classes.length < 2 ? -1 : this.classes.indexOf(driveClass);
    return at < 0 ? [undefined] : [...this.classes.slice(at), ...this.classes.slice(0, at).reverse(), undefined];
  }

  #roomy(driveClass: string | undefined): readonly ClassedDrive[] {
    const keepsRoom = driveClass !== undefined && driveClass === this.classes[0];
    return ofClass(this.#drives.writable, driveClass).filter(({ isAvoided, isTight }) => !isAvoided && !(keepsRoom && isTight));
  }

  /**
   * A nearly full file system gets space back only by copies, so they may borrow the reserve. So
   * may a code that was set by hand, before it gives up parity.
   */
  #lastResort({ redundancy }: Wish): readonly ClassedDrive[] {
    const { writable, layout } = this.#drives;
    const { k, m } = layout ?? noParity;
    const withRoom = writable.filter(({ isFull }) => !isFull);
    const parity = typeof redundancy === "object" ? redundancy.m : 0;
    if (parity > this.lossesOf(this.#usual) && this.unitCount(withRoom) <= parity && this.unitCount(this.unspent) > parity)
      return this.unspent;
    if (withRoom.filter(({ isTight }) => !isTight).length >= k + m) return withRoom;
    return this.unspent.length >= k + m ? this.unspent : writable;
  }

  #ownCode({ redundancy }: Wish, drives: readonly PlacedDrive[], moreUnits = 0): Target | null {
    // A wide code survives two units, which is more than the lower limits are to pay for.
    const limit = drives[0]?.safetyLimit;
    const unitsMax = limit === undefined || limit === "two-losses" ? Infinity : this.lossesOf(this.#usual) < 2 ? 0 : twoParityUnitsMax;
    const code = redundancy === "auto" ? autoCode(Math.min(unitsMax, this.unitCount(drives) + moreUnits)) : redundancy;
    return code && !isSameCode(code, this.#usual) ? own(code) : null;
  }

  #holds(some: readonly PlacedDrive[], { k, m, hasOwnCode }: Target, all: readonly PlacedDrive[]): boolean {
    if (hasOwnCode) return this.unitCount(some) >= k + m;
    return narrowedTo(some, { k, m }, spreadOf(all, { k, m }))?.k === k;
  }

  /** Too few units cost data fragments first, and parity last. */
  #narrowed(code: Layout | null, drives: readonly PlacedDrive[], usual: Layout): Target {
    if (code === null) return usual;
    const unitCount = this.unitCount(drives);
    if (unitCount >= code.k + code.m) return own(code);
    const m = Math.min(code.m, unitCount - 1);
    const k = unitCount - m;
    return m <= Math.min(this.lossesOf(usual), this.sureLossesOf(usual)) && k <= usual.k ? usual : own({ k, m });
  }
}

function ofClass<Drive extends ClassedDrive>(drives: readonly Drive[], name: string | undefined): readonly Drive[] {
  return name === undefined ? drives : drives.filter(({ driveClass }) => driveClass === name);
}
