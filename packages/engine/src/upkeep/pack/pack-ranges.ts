/**
 * The table of a round of the packer: which ranges of files still lie in the log, and where each
 * lies in the round's memory. A byte is copied once, from the journal to its place there.
 *
 * Invariant: the places follow the order of file and offset. So neighbours in a file are one view
 * of the memory, one piece of a segment, and one extent unless they compress.
 * The memory holds old bytes, so a range may be stored only if `readRanges` has filled all of it.
 */
import { allEnded, assert, CfsError, isDefect, pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { allExtents, isSourceAt, shiftSource } from "@cfs/namespace";
import type { ExtentSource, KvState, Swap } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { inFileOrder } from "../../io/write/joined-pieces.ts";
import type { Piece, PieceExtent } from "../../io/write/segment-writer.ts";
import type { PackItem } from "./pack-queue.ts";

/** What one turn of the loop does at most. A single payload can have more bytes. */
const [itemsPerTurn, payloadsPerTurn, bytesPerTurn] = [1024, 512, 4 << 20];

type LogSource = ExtentSource & { readonly kind: "log" };

export interface PackRange {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  lengthBytes: number;
  readonly from: LogSource;
  /** Its place in the memory of the round. */
  atBytes: number;
}

export interface RangeTable {
  readonly ranges: readonly PackRange[];
  readonly sizeBytes: number;
}

async function nextTurn(shard: Shard, clock: Clock): Promise<void> {
  await pause(clock, 0);
  shard.mustLead();
}

/** The parts of the items that are still current. */
export async function planRanges(shard: Shard, items: readonly PackItem[], clock: Clock): Promise<RangeTable> {
  const ranges: PackRange[] = [];
  for (const [at, item] of items.entries()) {
    if (at > 0 && at % itemsPerTurn === 0) await nextTurn(shard, clock);
    addRanges(ranges, shard.state, item);
  }
  let sizeBytes = 0;
  for (const range of ranges.sort(inFileOrder)) {
    range.atBytes = sizeBytes;
    sizeBytes += range.lengthBytes;
  }
  return { ranges, sizeBytes };
}

export function isInLog(state: KvState, item: PackItem): boolean {
  const ranges: PackRange[] = [];
  addRanges(ranges, state, item);
  return ranges.length > 0;
}

/** A snapshot may have parts that the file has lost. What both have is packed once. */
function addRanges(ranges: PackRange[], state: KvState, item: PackItem): void {
  const { ino } = item;
  const extents = allExtents(state, ino, item.offsetBytes, item.lengthBytes, "log");
  // A copy within the file can put other bytes of the payload at the same place.
  const ends = extents.length > 1 ? new Map<number, number>() : null;
  for (const { offsetBytes, lengthBytes, source } of extents.sort((a, b) => a.offsetBytes - b.offsetBytes)) {
    if (source.kind !== "log" || source.entryIndex !== item.entryIndex) continue;
    const shiftBytes = offsetBytes - source.payloadOffsetBytes;
    const begin = Math.max(offsetBytes, ends?.get(shiftBytes) ?? 0);
    const end = offsetBytes + lengthBytes;
    if (begin >= end) continue;
    ends?.set(shiftBytes, end);
    const from = shiftSource(source, begin - offsetBytes) as LogSource;
    const last = ranges.at(-1);
    // The border of a region does not divide a write between two segments.
    if (last?.ino === ino && last.offsetBytes + last.lengthBytes === begin && isSourceAt(last.from, last.lengthBytes, from))
      last.lengthBytes += end - begin;
    else ranges.push({ ino, offsetBytes: begin, lengthBytes: end - begin, from, atBytes: 0 });
  }
}

/** Fills the memory, in the order of the log. Returns the entries that cannot be read, and why. */
export async function readRanges(
  shard: Shard,
  ranges: readonly PackRange[],
  memory: Uint8Array,
  clock: Clock,
): Promise<ReadonlyMap<number, unknown>> {
  // Bundles and copies of a file make many ranges of one payload.
  const users = Map.groupBy(ranges, ({ from }) => from.entryIndex);
  const unreadable = new Map<number, unknown>();
  const copy = (index: number, payload: Uint8Array): void => {
    for (const { from, lengthBytes, atBytes } of users.get(index) ?? []) {
      const end = from.payloadOffsetBytes + lengthBytes;
      if (end > payload.length) throw new CfsError("CORRUPT", `entry ${index} has ${payload.length} bytes, but a file needs ${end}`);
      memory.set(lengthBytes === payload.length ? payload : payload.subarray(from.payloadOffsetBytes, end), atBytes);
    }
  };
  const readOne = async (index: number): Promise<void> => {
    try {
      copy(index, await shard.readPayload(index));
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      unreadable.set(index, reason);
    }
  };
  for (const [turn, indexes] of turnsOf(users).entries()) {
    if (turn > 0) await nextTurn(shard, clock);
    await shard.readPayloads(indexes, (at, payload) => copy(indexes[at] as number, payload)).catch(() => allEnded(indexes.map(readOne)));
  }
  return unreadable;
}

/** The entries in ascending order, cut into what one turn copies. */
function turnsOf(users: ReadonlyMap<number, readonly PackRange[]>): number[][] {
  const turns: number[][] = [];
  let sizeBytes = 0;
  for (const index of Float64Array.from(users.keys()).sort()) {
    const last = turns.at(-1);
    if (last !== undefined && last.length < payloadsPerTurn && sizeBytes < bytesPerTurn) last.push(index);
    else {
      turns.push([index]);
      sizeBytes = 0;
    }
    for (const { lengthBytes } of users.get(index) ?? []) sizeBytes += lengthBytes;
  }
  return turns;
}

/** A range that could not be read leaves a gap in the memory. */
function continues(last: PackRange, next: PackRange): boolean {
  const { ino, offsetBytes, atBytes, lengthBytes } = last;
  return ino === next.ino && offsetBytes + lengthBytes === next.offsetBytes && atBytes + lengthBytes === next.atBytes;
}

/** One piece for each run of neighbours. */
export function piecesOf(ranges: readonly PackRange[], memory: Uint8Array): Piece[] {
  const pieces: Piece[] = [];
  let first: PackRange | null = null;
  for (const [at, range] of ranges.entries()) {
    first ??= range;
    const next = ranges[at + 1];
    if (next !== undefined && continues(range, next)) continue;
    const view = memory.subarray(first.atBytes, range.atBytes + range.lengthBytes);
    pieces.push({ views: [view], lengthBytes: view.length, ino: first.ino, offsetBytes: first.offsetBytes });
    first = null;
  }
  return pieces;
}

/**
 * `stored` has the extents of `piecesOf(ranges)`: the same bytes in the same order, with other
 * cuts.
 */
export function swapsOf(ranges: readonly PackRange[], stored: readonly (readonly PieceExtent[])[]): Swap[] {
  const swaps: Swap[] = [];
  const extents = stored.flat();
  let [at, takenBytes] = [0, 0];
  for (const { ino, offsetBytes, lengthBytes: rangeBytes, from } of ranges)
    for (let doneBytes = 0; doneBytes < rangeBytes;) {
      const extent = extents[at];
      assert(extent !== undefined, "a segment holds all bytes of its ranges");
      const lengthBytes = Math.min(rangeBytes - doneBytes, extent.lengthBytes - takenBytes);
      const to = shiftSource(extent.source, takenBytes);
      swaps.push({ ino, offsetBytes: offsetBytes + doneBytes, lengthBytes, from: shiftSource(from, doneBytes), to });
      doneBytes += lengthBytes;
      takenBytes += lengthBytes;
      if (takenBytes === extent.lengthBytes) [at, takenBytes] = [at + 1, 0];
    }
  assert(at === extents.length, "a segment holds no other bytes than its ranges");
  return swaps;
}
