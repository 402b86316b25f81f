/**
 * Where the blocks of a container lie on a raw device. Pure; all numbers count blocks of 4096.
 *
 * Invariant: the extents of a list ascend by their place in the container, and do not overlap
 * there. A list never changes, so a request can keep the one that it began with.
 */
import { firstNotBefore } from "@cfs/core";

/** Three numbers for each extent: `logical`, `block` and `count`. Objects take twice the memory. */
export type Extents = readonly number[];

/** Blocks of the device in a row. */
export interface Run {
  readonly block: number;
  readonly count: number;
}

export interface Piece extends Run {
  /** The first block in the container. */
  readonly logical: number;
}

/** The `block` of a piece that has no place. */
export const hole: number = -1;

function extentAt(extents: Extents, at: number): Piece {
  return { logical: extents[3 * at] as number, block: extents[3 * at + 1] as number, count: extents[3 * at + 2] as number };
}

export function listOf(extents: Extents): Piece[] {
  return Array.from({ length: extents.length / 3 }, (_, at) => extentAt(extents, at));
}

export function blocksIn(runs: readonly Run[]): number {
  return runs.reduce((sum, { count }) => sum + count, 0);
}

/** The whole range, in order, with its holes. */
export function piecesOf(extents: Extents, begin: number, end: number): Piece[] {
  const [pieces, extentCount] = [new Array<Piece>(), extents.length / 3];
  const endsBefore = (at: number): boolean => (extents[3 * at] as number) + (extents[3 * at + 2] as number) <= begin;
  let next = begin;
  for (let at = firstNotBefore(extentCount, endsBefore); at < extentCount && next < end; at++) {
    const { logical, block, count } = extentAt(extents, at);
    if (logical >= end) break;
    if (logical > next) pieces.push({ logical: next, block: hole, count: logical - next });
    const first = Math.max(logical, next);
    next = Math.min(logical + count, end);
    pieces.push({ logical: first, block: block + first - logical, count: next - first });
  }
  if (next < end) pieces.push({ logical: next, block: hole, count: end - next });
  return pieces;
}

/** Holes are left out, and neighbours become one. Of two that overlap, the first one counts. */
export function extentsOf(pieces: readonly Piece[]): Extents {
  const extents: number[] = [];
  let [logicalEnd, blockEnd] = [0, hole];
  for (const { logical, block, count } of pieces.toSorted((one, other) => one.logical - other.logical)) {
    if (block === hole || logical < logicalEnd) continue;
    if (logical === logicalEnd && block === blockEnd) extents.push((extents.pop() as number) + count);
    else extents.push(logical, block, count);
    [logicalEnd, blockEnd] = [logical + count, block + count];
  }
  return extents;
}

/** Takes a range out. `end` may be infinite. */
export function cut(extents: Extents, begin: number, end: number): { readonly kept: Extents; readonly freed: Run[] } {
  const freed = piecesOf(extents, begin, end).filter(({ block }) => block !== hole);
  if (freed.length === 0) return { kept: extents, freed };
  return { kept: extentsOf([...piecesOf(extents, 0, begin), ...piecesOf(extents, end, Infinity)]), freed };
}

/** Lays the runs under the holes, which have as many blocks. Each piece stays within one run. */
export function fill(holes: readonly Piece[], runs: readonly Run[]): Piece[] {
  const pieces: Piece[] = [];
  let [at, usedCount] = [0, 0];
  for (const { logical, count } of holes) {
    for (let done = 0; done < count;) {
      const run = runs[at] as Run;
      const part = Math.min(count - done, run.count - usedCount);
      pieces.push({ logical: logical + done, block: run.block + usedCount, count: part });
      done += part;
      usedCount += part;
      if (usedCount === run.count) [at, usedCount] = [at + 1, 0];
    }
  }
  return pieces;
}

/** The same blocks, ascending, in runs that do not touch. */
export function joinRuns(runs: readonly Run[]): Run[] {
  const joined: { block: number; count: number }[] = [];
  for (const { block, count } of runs.toSorted((one, other) => one.block - other.block)) {
    const last = joined.at(-1);
    if (last !== undefined && last.block + last.count === block) last.count += count;
    else joined.push({ block, count });
  }
  return joined;
}

/** What `used` leaves of `whole`. Null if two runs overlap, or one lies outside. */
export function gapsIn(whole: Run, used: readonly Run[]): Run[] | null {
  const gaps: Run[] = [];
  let next = whole.block;
  for (const { block, count } of [...joinRuns(used), { block: whole.block + whole.count, count: 0 }]) {
    if (block < next) return null;
    if (block > next) gaps.push({ block: next, count: block - next });
    next = block + count;
  }
  return gaps;
}
