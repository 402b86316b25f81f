/**
 * How segments of one width fill drives of different sizes (docs/adr/0095-places-by-size.md). Pure.
 *
 * Of n stripes with fragments of one byte, a drive takes min(its bytes, n). A host or a domain
 * takes what its parts take, but at most n times its limit. The height is the largest n for which
 * all together take n times the width. The share of a unit is what it takes then, divided by n.
 *
 * Invariant: a segment gives each unit its share, rounded up or down, and exactly that on average
 * (systematic sampling). So no limit is broken, and the drives last until the height is reached.
 */
import { assert } from "@cfs/core";
import { domainOf, hostOf, mix } from "./placement.ts";
import type { Layout, PlacedDrive, Spread } from "./placement.ts";

export interface SizedDrive extends PlacedDrive {
  readonly bytes: number;
}

/** A drive, a host, a failure domain, or all of them. */
interface Unit {
  /** Fragments of one segment that it can take. */
  readonly most: number;
  readonly parts: readonly Unit[];
  readonly drive: SizedDrive | null;
  share: number;
}

/** A smaller relative difference is an error of rounding. */
const noise = 1e-11;

function unitOf(parts: readonly Unit[], limit: number): Unit {
  const most = parts.reduce((sum, part) => sum + part.most, 0);
  return parts.length === 1 && most <= limit ? (parts[0] as Unit) : { most: Math.min(most, limit), parts, drive: null, share: 0 };
}

function treeOf(drives: readonly SizedDrive[], { perHost, perDomain }: Spread): Unit {
  const leaf = (drive: SizedDrive): Unit => ({ most: 1, parts: [], drive, share: 0 });
  const host = (own: readonly SizedDrive[]): Unit => unitOf(own.map(leaf), perHost);
  const domain = (own: readonly SizedDrive[]): Unit => unitOf(Array.from(Map.groupBy(own, hostOf).values(), host), perDomain);
  const roomy = drives.filter(({ bytes }) => bytes > 0);
  return unitOf(Array.from(Map.groupBy(roomy, domainOf).values(), domain), Infinity);
}

/** Near this height, the units take `fixed + slope * height` bytes. */
function lineOf(units: readonly Unit[], height: number): { readonly fixed: number; readonly slope: number } {
  let [fixed, slope] = [0, 0];
  for (const { drive, parts, most } of units) {
    const own = drive === null ? lineOf(parts, height) : { fixed: drive.bytes, slope: 0 };
    const isLimited = own.fixed > (most - own.slope) * height;
    fixed += isLimited ? 0 : own.fixed;
    slope += isLimited ? most : own.slope;
  }
  return { fixed, slope };
}

/** Divides a share among units, and returns their height. Newton's method finds it from above. */
function divide(units: readonly Unit[], share: number): number {
  let height = Infinity;
  for (;;) {
    const { fixed, slope } = lineOf(units, height);
    if (fixed / height + slope >= share * (1 - noise)) break;
    const lower = fixed / (share - slope);
    assert(lower < height, "the sizes are finite, so each step lowers the height");
    height = lower;
  }
  for (const unit of units) {
    const { fixed, slope } = lineOf([unit], height);
    unit.share = fixed / height + slope;
    if (unit.drive === null) divide(unit.parts, unit.share);
  }
  return height;
}

export class Stripes {
  readonly #root: Unit;
  /** Less than was asked for, if the drives with bytes cannot take that. */
  readonly width: number;
  readonly heightBytes: number;

  constructor(drives: readonly SizedDrive[], widthMax: number, spread: Spread) {
    this.#root = treeOf(drives, spread);
    this.width = Math.min(widthMax, this.#root.most);
    this.heightBytes = this.width === 0 ? 0 : divide([this.#root], this.width);
  }

  /** The drives with the bytes that they have left when the height is reached. */
  rest<Drive extends SizedDrive>(drives: readonly Drive[]): Drive[] {
    const shares = new Map<number | undefined, number>();
    const note = ({ drive, share, parts }: Unit): void => (drive === null ? parts.forEach(note) : void shares.set(drive.index, share));
    note(this.#root);
    return drives.map((drive) => {
      const bytes = drive.bytes - (shares.get(drive.index) ?? 0) * this.heightBytes;
      return { ...drive, bytes: bytes > 1000 * noise * drive.bytes ? bytes : 0 };
    });
  }

  /**
   * The drives of a segment. The shares lie side by side, and those at `width` points with a
   * distance of 1 are chosen. Each segment has an order of its own, so all drives help in a
   * rebuild.
   */
  choose(segment: number): SizedDrive[] {
    const chosen: SizedDrive[] = [];
    let drawCount = 0;
    const draw = (): number => (mix(-2 - drawCount++, segment) + 0.5) / 2 ** 32;
    const take = ({ drive, parts, most }: Unit, count: number, firstPoint: number): void => {
      if (drive !== null) return void chosen.push(drive);
      const left = [...parts];
      for (let [point, due] = [firstPoint, Math.min(count, most)]; due > 0 && left.length > 0;) {
        const at = Math.floor(draw() * left.length);
        const part = left[at] as Unit;
        left[at] = left.at(-1) as Unit;
        left.pop();
        const hits = Math.min(due, Math.ceil(part.share - point));
        if (hits > 0) take(part, hits, point);
        point += hits - part.share;
        due -= hits;
      }
    };
    take(this.#root, this.width, draw());
    return chosen;
  }
}

export interface Fit {
  readonly dataBytes: number;
  /** The mean number of data fragments of a stripe; 0 if nothing fits. */
  readonly k: number;
}

/**
 * What fits when data keeps its parity and its spread, and gets as many data fragments as the
 * drives with space allow, up to k. No other order of these codes stores more.
 */
export function fitOf(drives: readonly SizedDrive[], { k, m }: Layout, spread: Spread): Fit {
  let [left, dataBytes, heightBytes] = [drives, 0, 0];
  for (let width = k + m; width > m;) {
    const stripes = new Stripes(left, width, spread);
    if (stripes.width <= m) break;
    dataBytes += stripes.heightBytes * (stripes.width - m);
    heightBytes += stripes.heightBytes;
    [left, width] = [stripes.rest(left), stripes.width - 1];
  }
  return { dataBytes, k: heightBytes === 0 ? 0 : dataBytes / heightBytes };
}

/** The layout with as many of its data fragments as the drives can take; null for none. */
export function narrowedTo(drives: readonly PlacedDrive[], { k, m }: Layout, spread: Spread): Layout | null {
  const { most } = treeOf(bySize(drives), spread);
  return most > m ? { k: Math.min(k, most - m), m } : null;
}

/** The drives as if they were empty. One that was never measured counts like the largest. */
export function bySize<Drive extends PlacedDrive>(drives: readonly Drive[]): (Drive & SizedDrive)[] {
  const largest = drives.reduce((most, { weight = 1 }) => Math.max(most, weight), 1);
  return drives.map((drive) => ({ ...drive, bytes: drive.weight ?? largest }));
}
