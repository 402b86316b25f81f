/**
 * The second look at segments. For each suspect it recounts the references of its chunks from all
 * extents, and judges its live bytes, its back references, and its place among the candidates.
 */
import type { SegmentId } from "@cfs/core";
import { isCandidate, liveBytesOf } from "../content/accounting.ts";
import { decodeRegion, decodeSegment } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import type { ChunkDelta } from "../operations/mend.ts";
import { faultOfEntry, referenceRanges, unnotedUsers } from "../references/reference-faults.ts";
import { regionBytes } from "../state/records.ts";
import type { Segment } from "../state/records.ts";
import { allRegionPages } from "./all-regions.ts";
import { Balance } from "./balance.ts";
import { checkExtents } from "./check-extents.ts";
import type { CheckRun, ProblemMend } from "./check.ts";
import { hasCandidateKeys, segmentStages } from "./segment-terms.ts";
import { isSuspect, sieve } from "./sieve.ts";
import type { Suspects } from "./sieve.ts";
import { decodeOr, pagesIn, pagesOf, quietly, shortPage } from "./stream.ts";

interface Counted {
  readonly segment: Segment;
  readonly refs: Float64Array;
  readonly extentBytes: Float64Array;
  /** The file of each chunk's first extent, 0 before one was found, and where in it the chunk begins. */
  readonly homeInos: Float64Array;
  readonly homeBegins: Float64Array;
  /** Chunks that lie elsewhere too. */
  shared: number;
}

function uncounted(segment: Segment): Counted {
  const perChunk = (): Float64Array => new Float64Array(segment.chunks.length);
  return { segment, refs: perChunk(), extentBytes: perChunk(), homeInos: perChunk(), homeBegins: perChunk(), shared: 0 };
}

function countRegion(run: CheckRun, suspects: Suspects, segments: ReadonlyMap<number, Counted>, entry: KvEntry): void {
  const { ino, index } = keys.parseRegionKey(entry.key);
  const all = decodeOr(quietly, entry, decodeRegion)?.extents ?? [];
  const extents = all.filter(({ source }) => source.kind === "chunk" && isSuspect(suspects, source.segment));
  if (extents.length === 0) return;
  const unnoted = new Set(unnotedUsers(run.kv, ino, index, { extents }).map(({ segment }) => segment));
  for (const { offsetBytes, source, lengthBytes } of extents) {
    if (source.kind !== "chunk") continue;
    const { segment, chunkIndex, rawOffsetBytes } = source;
    const found = segments.get(segment);
    const chunk = found?.segment.chunks[chunkIndex];
    if (found === undefined || chunk === undefined || rawOffsetBytes + lengthBytes > chunk.rawBytes) {
      run.report("region", `${ino}/${index}`, `an extent uses chunk ${chunkIndex} of segment ${segment}, which is missing or too short`);
      continue;
    }
    (found.refs[chunkIndex] as number) += 1;
    (found.extentBytes[chunkIndex] as number) += lengthBytes;
    noteHome(found, chunkIndex, ino, index * regionBytes + offsetBytes - rawOffsetBytes);
    if (found.segment.isIndexed && run.kv.get(keys.backReferenceKey({ segment, ino, index })) === null) unnoted.add(segment);
  }
  for (const segment of unnoted)
    run.report("segment", segment, `its back reference to region ${ino}/${index} is missing`, {
      kind: "backReference",
      segment,
      ino,
      index,
    });
}

function noteHome(counted: Counted, chunkIndex: number, ino: number, beginBytes: number): void {
  const { homeInos, homeBegins } = counted;
  if (homeInos[chunkIndex] === 0) {
    homeInos[chunkIndex] = ino;
    homeBegins[chunkIndex] = beginBytes;
  } else if (homeInos[chunkIndex] !== ino || homeBegins[chunkIndex] !== beginBytes) counted.shared++;
}

function differences(segment: Segment, counted: Float64Array, of: "refs" | "extentBytes"): ChunkDelta[] {
  return segment.chunks.flatMap((chunk, chunkIndex) => {
    const delta = (counted[chunkIndex] as number) - chunk[of];
    return delta === 0 ? [] : [{ chunkIndex, delta }];
  });
}

function compare(run: CheckRun, { segment, refs, extentBytes, shared }: Counted): void {
  let live = 0;
  let stored = 0;
  segment.chunks.forEach((chunk, index) => {
    stored += chunk.storedBytes;
    live += liveBytesOf({ ...chunk, refs: refs[index] as number, extentBytes: extentBytes[index] as number });
  });
  const { id } = segment;
  const report = (message: string, ...mends: readonly ProblemMend[]): void => run.report("segment", id, message, ...mends);
  const wrongRefs = differences(segment, refs, "refs");
  const wrongBytes = differences(segment, extentBytes, "extentBytes");
  if (wrongRefs.length > 0)
    report(`${wrongRefs.length} chunks have wrong reference counts`, { kind: "segment", segment: id, refs: wrongRefs });
  if (wrongBytes.length > 0)
    report(`${wrongBytes.length} chunks have a wrong number of used bytes`, {
      kind: "extentBytes",
      segment: id,
      bytes: wrongBytes,
    });
  const judgedAnew = { kind: "segment", segment: id, refs: [] } as const;
  if (segment.liveBytes !== live) report(`records ${segment.liveBytes} live bytes, but has ${live}`, judgedAnew);
  if (shared > 0 && !segment.isShared) report(`${shared} extents share its chunks, but it is not marked as shared`, judgedAnew);
  const shouldBeListed = isCandidate(live, stored);
  const isListed = run.kv.get(keys.candidateKey(segment.id)) !== null;
  if (hasCandidateKeys(run) && isListed !== shouldBeListed)
    report(
      shouldBeListed ? "should be on the list for compaction, but is not" : "is on the list for compaction, but should not be",
      judgedAnew,
    );
  if (id >= run.superblock.nextSegment)
    report("its number was never assigned", { kind: "counters", nextInodeCount: 0, nextSegment: id + 1 });
}

/** Entries of the suspects that should not exist, or count wrongly. */
async function checkEntries(run: CheckRun, suspects: Suspects): Promise<void> {
  for (const range of referenceRanges) {
    for await (const page of pagesIn(run.kv, range, shortPage)) {
      for (const entry of page) {
        const fault = isSuspect(suspects, keys.number8(entry.key, range.begin.length)) ? faultOfEntry(run.kv, entry) : null;
        if (fault !== null) run.report("segment", fault.reference.segment, fault.message, { kind: "backReference", ...fault.reference });
      }
    }
  }
  for await (const page of hasCandidateKeys(run) ? pagesOf(run.kv, "G") : []) {
    for (const id of page.map(({ key }) => keys.segmentOfKey(key))) {
      if (isSuspect(suspects, id) && run.kv.get(keys.segmentKey(id)) === null)
        run.report("segment", id, "is on the list for compaction, but does not exist", { kind: "segment", segment: id, refs: [] });
    }
  }
}

async function recount(run: CheckRun, suspects: Suspects): Promise<void> {
  const segments = new Map<SegmentId, Counted>();
  for await (const page of pagesOf(run.kv, "S", 2 * shortPage)) {
    for (const entry of page) {
      const segment = isSuspect(suspects, keys.segmentOfKey(entry.key)) ? decodeOr(quietly, entry, decodeSegment) : null;
      if (segment !== null) segments.set(segment.id, uncounted(segment));
    }
  }
  for await (const page of allRegionPages(run)) for (const entry of page) countRegion(run, suspects, segments, entry);
  for (const counted of segments.values()) compare(run, counted);
}

export async function lookAtSegments(run: CheckRun): Promise<void> {
  // Each chunk adds at least two terms.
  const groups = await sieve(2 * run.limits.chunksPerPass, async (segments) => {
    const again = { ...run, ...quietly, counts: { ...run.counts }, terms: { ...run.terms, segments, derived: new Balance() } };
    for (const stage of [checkExtents, ...segmentStages]) for await (const _ of stage(again, "")) continue;
  });
  for (const suspects of groups) {
    await recount(run, suspects);
    await checkEntries(run, suspects);
    if (run.isFull()) return;
  }
}
