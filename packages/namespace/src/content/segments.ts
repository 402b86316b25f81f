/**
 * Segments come (writeSegment, publish), move (relocate) and go (dropSegment).
 *
 * Invariants: a segment's record appears in the same command as the extents that point at it; a drive holds at most one of its fragments.
 * publish swaps a range only where the file still has the very bytes that were packed; what was overwritten meanwhile stays as it is.
 */
import type { ErrorCode, InodeNumber, SegmentId } from "@cfs/core";
import type { DropSegment, NewSegment, Publish, Relocate, Swap } from "../commands.ts";
import { carryFingerprints, forgetChunks } from "../dedupe/chunk-index.ts";
import { isCached } from "../keep/cache-marks.ts";
import { shardOfSegment } from "../names/placement.ts";
import { done, fail } from "../outcome.ts";
import { extentsWithin, setRegionVersion, versionsOfRegion } from "../snapshots/region-versions.ts";
import { noteSpread } from "../spreads/spreads.ts";
import { lessen, sums } from "../state/counters.ts";
import { regionBytes } from "../state/records.ts";
import type { Extent, ExtentSource, FragmentPlace, Segment, Usage } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { Accounts, isCandidate, storedBytesOf } from "./accounting.ts";
import { extentEnd, isSourceAt, shiftSource, spliceExtents } from "./extents.ts";
import { eachRegion, moveRange, visitExtents } from "./file-ranges.ts";

/** What a fragment takes on its drive beside its payload. */
export const fragmentHeaderBytes = 4096;
const fileEndMax: number = 2 ** 52;
const fragmentUnitBytes = 4096;

type ChunkSizes = readonly { readonly rawBytes: number }[];

/** Do these bytes lie inside a chunk of the table? */
function isInChunk(chunks: ChunkSizes, source: ExtentSource & { readonly kind: "chunk" }, lengthBytes: number): boolean {
  const chunk = chunks[source.chunkIndex];
  return chunk !== undefined && source.rawOffsetBytes + lengthBytes <= chunk.rawBytes;
}

/** May an extent of a write point there? `added` is the segment that comes with the same command. */
export function isPlaceable(
  content: ContentState,
  extent: { readonly lengthBytes: number; readonly source: ExtentSource },
  added: NewSegment | null = null,
): boolean {
  const { source, lengthBytes } = extent;
  if (lengthBytes <= 0 || source.kind === "reserved") return false;
  if (source.kind === "log") return true;
  const chunks = added?.id === source.segment ? added.chunks : content.segment(source.segment)?.chunks;
  return chunks !== undefined && isInChunk(chunks, source, lengthBytes);
}

/** The first shard has the table of drives; the others take what the server says. */
function isGoodPlace(content: ContentState, place: FragmentPlace): boolean {
  const { shard, drives } = content.superblock() ?? { shard: 0, drives: [] };
  return (shard > 0 || place.drive < drives.length) && place.offsetBytes % fragmentUnitBytes === 0;
}

export function segmentError(content: ContentState, segment: NewSegment): ErrorCode | null {
  const { k, m, places, chunks, fragmentBytes, segmentBytes } = segment;
  if (segment.id < 1 || content.superblock()?.shard !== shardOfSegment(segment.id)) return "INVALID";
  if (content.segment(segment.id) !== null) return "EXISTS";
  const isShapeGood =
    k >= 1 && places.length === k + m && fragmentBytes > 0 && fragmentBytes % fragmentUnitBytes === 0 && segmentBytes <= k * fragmentBytes;
  const arePlacesGood =
    places.every((place) => isGoodPlace(content, place)) && new Set(places.map(({ drive }) => drive)).size === places.length;
  const areChunksGood = chunks.every((chunk) => chunk.rawBytes > 0 && chunk.storedOffsetBytes + chunk.storedBytes <= segmentBytes);
  return isShapeGood && arePlacesGood && areChunksGood ? null : "INVALID";
}

/** An extent that is to point into a new segment. */
export interface NewReference {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly source: ExtentSource;
}

/** Does every chunk lie at one place of one file? Then that is where the segment's table says, and extents never move within a file. */
function hasOneHomeEach(references: Iterable<NewReference>): boolean {
  const homes = new Map<number, { readonly ino: InodeNumber; readonly beginBytes: number }>();
  for (const { ino, offsetBytes, source } of references) {
    if (source.kind !== "chunk") continue;
    const beginBytes = offsetBytes - source.rawOffsetBytes;
    const home = homes.get(source.chunkIndex);
    if (home === undefined) homes.set(source.chunkIndex, { ino, beginBytes });
    else if (home.ino !== ino || home.beginBytes !== beginBytes) return false;
  }
  return true;
}

/** An inode that is gone may live on in a snapshot. */
function areOfCaches(state: State, references: readonly NewReference[]): boolean {
  const isOfCache = ({ ino }: NewReference): boolean => isCached(state.inode(ino) ?? { xattrNames: [] });
  return references.length > 0 && references.every(isOfCache);
}

/** For a segment whose files did not exist when it was added. */
export function markIfOfCaches(state: State, content: ContentState, id: SegmentId, references: readonly NewReference[]): void {
  const segment = content.segment(id);
  if (segment === null || !areOfCaches(state, references)) return;
  content.setSegment(id, { ...segment, isOfCache: true });
}

/** Without references yet, so it is a candidate until the extents of the same command, `references`, point at it. */
export function addSegment(
  state: State,
  content: ContentState,
  added: NewSegment,
  references: readonly NewReference[],
  isOfCache: boolean = areOfCaches(state, references),
): Segment {
  const { id, k, m, fragmentBytes, segmentBytes } = added;
  const chunks = added.chunks.map((chunk) => ({ ...chunk, refs: 0, extentBytes: 0 }));
  const places = added.places.slice();
  const isShared = !hasOneHomeEach(references);
  const plain: Segment = { id, generation: 1, k, m, fragmentBytes, segmentBytes, places, chunks, liveBytes: 0, isShared };
  const segment: Segment = isOfCache ? { ...plain, isOfCache: true } : plain;
  if (added.hasOwnCode) segment.hasOwnCode = true;
  if (added.stamp !== undefined) segment.stamp = added.stamp;
  noteSpread(content, segment);
  content.tierTasks.noteSegment(null, segment);
  content.setSegment(id, segment);
  content.setCandidate(id, true);
  content.references.setHomes(id, []);
  countSegment(content, segment, 1);
  const superblock = content.superblock();
  if (superblock !== null && superblock.nextSegment <= id) {
    content.setSuperblock(superblock);
    superblock.nextSegment = id + 1;
  }
  return segment;
}

export function countSegment(content: ContentState, segment: Segment, sign: 1 | -1): void {
  const usage = content.usage();
  content.setUsage(usage);
  const add = (name: keyof Usage, count: number): void => {
    usage[name] = lessen(content, usage[name], -sign * count, sums[name]);
  };
  add("segments", 1);
  add("segmentStoredBytes", storedBytesOf(segment));
  add("fragmentBytes", segment.places.length * (segment.fragmentBytes + fragmentHeaderBytes));
}

export function swapError(content: ContentState, swap: Swap, added: NewSegment | null): ErrorCode | null {
  const isRangeGood = swap.lengthBytes > 0 && swap.offsetBytes + swap.lengthBytes <= fileEndMax;
  const isGood =
    isRangeGood && swap.from.kind !== "reserved" && isPlaceable(content, { lengthBytes: swap.lengthBytes, source: swap.to }, added);
  return isGood ? null : "INVALID";
}

/** Every stretch of the swap's range that still comes from `from` comes from `to`. */
function applySwap(content: ContentState, accounts: Accounts, swap: Swap): void {
  const current: { begin: number; end: number }[] = [];
  visitExtents(content, swap.ino, swap.offsetBytes, swap.offsetBytes + swap.lengthBytes, (offset, extent) => {
    if (isSourceAt(swap.from, offset - swap.offsetBytes, extent.source)) current.push({ begin: offset, end: offset + extent.lengthBytes });
    return true;
  });
  for (const { begin, end } of current) moveRange(content, accounts, swap.ino, begin, end, shiftSource(swap.to, begin - swap.offsetBytes));
  if (!content.versions.isEmpty) swapInVersions(content, accounts, swap);
}

function swapInVersions(content: ContentState, accounts: Accounts, { ino, offsetBytes, lengthBytes, from, to }: Swap): void {
  eachRegion(offsetBytes, offsetBytes + lengthBytes, (index, begin, end) => {
    const deltaOf = (extent: Extent): number => index * regionBytes + extent.offsetBytes - offsetBytes;
    for (const { region, ...id } of versionsOfRegion(content, ino, index, from.kind === "log" ? "log" : "chunk")) {
      const current = extentsWithin(region, begin, end).filter((extent) => isSourceAt(from, deltaOf(extent), extent.source));
      if (current.length === 0) continue;
      const extents = [...region.extents];
      accounts.enter(ino, index);
      accounts.arrive(to);
      for (const extent of current)
        spliceExtents(extents, extent.offsetBytes, extentEnd(extent), shiftSource(to, deltaOf(extent)), accounts);
      setRegionVersion(content.versions, id, { extents });
    }
  });
}

export function applySwaps(content: ContentState, swaps: readonly Swap[]): void {
  const accounts = new Accounts(content);
  for (const swap of swaps) applySwap(content, accounts, swap);
  // The index looks at files with data in the log by itself.
  for (const ino of new Set(swaps.filter(({ from }) => from.kind === "chunk").map((swap) => swap.ino))) content.moves.note({ ino });
  accounts.finish(null);
}

export function publishError(content: ContentState, { segment, swaps }: Omit<Publish, "type">): ErrorCode | null {
  let error = segmentError(content, segment);
  for (const swap of swaps) error ??= swapError(content, swap, segment);
  return error;
}

export function addPublished(state: State, content: ContentState, { segment, swaps }: Omit<Publish, "type">): Segment {
  const references = swaps.map(({ ino, offsetBytes, to }) => ({ ino, offsetBytes, source: to }));
  return addSegment(state, content, segment, references);
}

export function publish(state: State, command: Publish): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const error = publishError(content, command);
  if (error !== null) return fail(error);
  carryFingerprints(content, addPublished(state, content, command), command.swaps);
  applySwaps(content, command.swaps);
  return done;
}

export function isSamePlace(a: FragmentPlace, b: FragmentPlace): boolean {
  return a.drive === b.drive && a.container === b.container && a.offsetBytes === b.offsetBytes;
}

/**
 * Only when the fragment is still where the sender believed it, or a newer move would be undone; never to a drive that holds another fragment of
 * the segment (BUSY), or both would be lost together.
 */
export function relocate(state: State, command: Relocate): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const segment = content.segment(command.segment);
  if (segment === null) return fail("NOT_FOUND");
  const place = segment.places[command.fragment];
  if (place === undefined || !isGoodPlace(content, command.to)) return fail("INVALID");
  if (!isSamePlace(place, command.from)) return fail("STALE_HANDLE");
  if (segment.places.some(({ drive }, other) => other !== command.fragment && drive === command.to.drive)) return fail("BUSY");
  content.setSegment(segment.id, segment);
  if (!isSamePlace(place, command.to)) content.references.leave(segment, [place]);
  segment.places[command.fragment] = { ...command.to };
  noteSpread(content, segment);
  return done;
}

export function dropSegment(state: State, command: DropSegment): Outcome {
  const { content } = state;
  if (content === null) return fail("INVALID");
  const segment = content.segment(command.segment);
  if (segment === null) return fail("NOT_FOUND");
  if (segment.liveBytes > 0 || segment.chunks.some((chunk) => chunk.refs > 0)) return fail("BUSY");
  if (isCandidate(segment.liveBytes, storedBytesOf(segment))) content.setCandidate(segment.id, false);
  countSegment(content, segment, -1);
  content.tierTasks.noteSegment(segment, null);
  forgetChunks(content, segment);
  content.references.setHomes(segment.id, null);
  content.setSegment(segment.id, null);
  return done;
}
