/** References of chunks and the bytes they point at recounted from all extents, live bytes, the list of candidates, and the sums over segments. */
import type { SegmentId } from "@cfs/core";
import { isCandidate, liveBytesOf } from "../content/accounting.ts";
import { fragmentHeaderBytes } from "../content/segments.ts";
import { decodeRegion, decodeSegment } from "../format/content-format.ts";
import { backReferenceKey, candidateKey, parseNumberKey, parseRegionKey, segmentKey } from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import type { ChunkDelta } from "../operations/mend.ts";
import { unnotedUsers } from "../references/reference-faults.ts";
import { rulesWithReferences } from "../rules-version.ts";
import { regionBytes } from "../state/records.ts";
import type { Segment } from "../state/records.ts";
import { reportBackReference } from "./check-dedupe.ts";
import { versionedRegionPages } from "./check-versions.ts";
import type { CheckRun, ProblemMend } from "./check.ts";
import { decodeOr, pagesOf } from "./stream.ts";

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

/** Segments [first, end) of one pass with the references counted so far. */
interface Batch {
  readonly first: number;
  end: number;
  readonly segments: Map<number, Counted>;
  chunks: number;
}

function uncounted(segment: Segment): Counted {
  const perChunk = (): Float64Array => new Float64Array(segment.chunks.length);
  return { segment, refs: perChunk(), extentBytes: perChunk(), homeInos: perChunk(), homeBegins: perChunk(), shared: 0 };
}

async function countReferences(run: CheckRun, batch: Batch, pages: AsyncIterable<readonly KvEntry[]>): Promise<void> {
  for await (const page of pages) {
    for (const entry of page) {
      const { ino, index } = parseRegionKey(entry.key);
      const indexed = new Set<SegmentId>();
      const region = decodeOr(run, entry, decodeRegion) ?? { extents: [] };
      for (const { offsetBytes, source, lengthBytes } of region.extents) {
        if (source.kind !== "chunk" || source.segment < batch.first || source.segment >= batch.end) continue;
        const found = batch.segments.get(source.segment);
        const chunk = found?.segment.chunks[source.chunkIndex];
        if (found === undefined || chunk === undefined || source.rawOffsetBytes + lengthBytes > chunk.rawBytes) {
          run.report(
            "region",
            `${ino}/${index}`,
            `an extent uses chunk ${source.chunkIndex} of segment ${source.segment}, which is missing or too short`,
          );
          continue;
        }
        (found.refs[source.chunkIndex] as number) += 1;
        (found.extentBytes[source.chunkIndex] as number) += lengthBytes;
        noteHome(found, source.chunkIndex, ino, index * regionBytes + offsetBytes - source.rawOffsetBytes);
        if (found.segment.isIndexed) indexed.add(source.segment);
      }
      for (const user of unnotedUsers(run.kv, ino, index, region)) {
        if (batch.segments.has(user.segment)) reportBackReference(run, user, "is missing");
        indexed.delete(user.segment);
      }
      for (const segment of indexed)
        if (run.kv.get(backReferenceKey({ segment, ino, index })) === null) reportBackReference(run, { segment, ino, index }, "is missing");
    }
  }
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
  const isListed = run.kv.get(candidateKey(segment.id)) !== null;
  if (run.superblock.rulesVersion < rulesWithReferences && isListed !== shouldBeListed)
    report(
      shouldBeListed ? "should be on the list for compaction, but is not" : "is on the list for compaction, but should not be",
      judgedAnew,
    );
  if (id >= run.superblock.nextSegment)
    report("its number was never assigned", { kind: "counters", nextInodeCount: 0, nextSegment: id + 1 });
  run.noted.segmentLiveBytes += segment.liveBytes;
  run.usage.segments += 1;
  run.usage.segmentLiveBytes += live;
  run.usage.segmentStoredBytes += stored;
  run.usage.fragmentBytes += segment.places.length * (segment.fragmentBytes + fragmentHeaderBytes);
}

async function finishBatch(run: CheckRun, batch: Batch): Promise<void> {
  await countReferences(run, batch, pagesOf(run.kv, "E"));
  await countReferences(run, batch, versionedRegionPages(run));
  for (const counted of batch.segments.values()) compare(run, counted);
}

export async function checkSegments(run: CheckRun): Promise<void> {
  let batch: Batch = { first: 0, end: Infinity, segments: new Map(), chunks: 0 };
  for await (const page of pagesOf(run.kv, "S")) {
    for (const entry of page) {
      const segment = decodeOr(run, entry, decodeSegment);
      if (segment === null) continue;
      if (batch.chunks > 0 && batch.chunks + segment.chunks.length > run.limits.chunksPerPass) {
        batch.end = segment.id;
        await finishBatch(run, batch);
        batch = { first: segment.id, end: Infinity, segments: new Map(), chunks: 0 };
      }
      batch.segments.set(segment.id, uncounted(segment));
      batch.chunks += segment.chunks.length;
    }
  }
  await finishBatch(run, batch);
  if (run.superblock.rulesVersion >= rulesWithReferences) return;
  for await (const page of pagesOf(run.kv, "G")) {
    for (const entry of page) {
      const id = parseNumberKey(entry.key) as SegmentId;
      if (run.kv.get(segmentKey(id)) === null)
        run.report("segment", id, "is on the list for compaction, but does not exist", { kind: "segment", segment: id, refs: [] });
    }
  }
}
