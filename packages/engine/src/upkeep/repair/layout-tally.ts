/**
 * Adds up where the extents of one file lie, and which losses their segments survive. It judges
 * them with the planner of the cluster's own census, so the two cannot disagree. Pure.
 */
import type { BytesToMove, FileBytes, FileCode } from "@cfs/api";
import { codeText } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { fragmentHeaderBytes } from "@cfs/namespace";
import type { Extent, Segment } from "@cfs/namespace";
import type { Planner, Tolerance } from "@cfs/storage";
import type { Goal } from "../../io/placement/goals.ts";

export interface ShownSegment extends Pick<Segment, "id" | "k" | "m"> {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** Null for a fragment that was never written. */
  readonly drives: readonly (number | null)[];
  readonly isInBucket: boolean;
}

/** Plain data, for another node. */
export interface TalliedLayout {
  readonly bytes: Omit<FileBytes, "inlineBytes" | "holeBytes" | "snapshotBytes">;
  /** Of the segment that survives least. Null if no data depends on fragments. */
  readonly tolerance: Tolerance | null;
  readonly drives: readonly { readonly index: number; readonly fragments: number; readonly bytes: number }[];
  readonly layouts: readonly string[];
  readonly segmentCount: number;
  readonly segments: readonly ShownSegment[];
}

interface Use {
  readonly segment: Segment;
  readonly offsetBytes: number;
  /** By chunk: what the live file has of it, and what its versions hold. */
  readonly chunks: Map<number, { liveBytes: number; keptBytes: number }>;
}

type Sums = { -readonly [Name in keyof TalliedLayout["bytes"]]: number };

const segmentsShown = 100;

export function lowerOf(one: Tolerance, other: Tolerance): Tolerance {
  return {
    drives: Math.min(one.drives, other.drives),
    nodes: Math.min(one.nodes, other.nodes),
    domains: Math.min(one.domains, other.domains),
  };
}

export class LayoutTally {
  readonly #segmentOf: (id: SegmentId) => Segment | null;
  readonly #uses = new Map<SegmentId, Use>();
  #journalBytes = 0;
  #reservedBytes = 0;
  /** Only damage leaves an extent without its segment. */
  #danglingBytes = 0;

  constructor(segmentOf: (id: SegmentId) => Segment | null) {
    this.#segmentOf = segmentOf;
  }

  get segmentCount(): number {
    return this.#uses.size;
  }

  /** An extent of the live file, in the region that begins at `baseBytes`. */
  add({ source, offsetBytes, lengthBytes }: Extent, baseBytes: number): void {
    if (source.kind === "log") this.#journalBytes += lengthBytes;
    if (source.kind === "reserved") this.#reservedBytes += lengthBytes;
    if (source.kind !== "chunk") return;
    const known = this.#uses.get(source.segment);
    const segment = known?.segment ?? this.#segmentOf(source.segment);
    if (segment?.chunks[source.chunkIndex] === undefined) return void (this.#danglingBytes += lengthBytes);
    const use: Use = known ?? { segment, offsetBytes: baseBytes + offsetBytes, chunks: new Map() };
    this.#uses.set(segment.id, use);
    const chunk = use.chunks.get(source.chunkIndex) ?? { liveBytes: 0, keptBytes: 0 };
    chunk.liveBytes += lengthBytes;
    use.chunks.set(source.chunkIndex, chunk);
  }

  /** An extent of a version of the file. Chunks count it too, but it is no other file. */
  addKept({ source, lengthBytes }: Extent): void {
    const chunk = source.kind === "chunk" ? this.#uses.get(source.segment)?.chunks.get(source.chunkIndex) : undefined;
    if (chunk !== undefined) chunk.keptBytes += lengthBytes;
  }

  codes(planner: Pick<Planner, "classOf">): FileCode[] {
    const rows = new Map<string, FileCode>();
    for (const use of this.#uses.values()) {
      const { segment } = use;
      if (segment.places.length === 0) continue;
      const [code, driveClass, { compressedBytes }] = [codeText(segment), planner.classOf(segment) ?? "", sizesOf(use)];
      const { storedBytes = 0, rawBytes = 0 } = rows.get(`${code} ${driveClass}`) ?? {};
      const fragmentBytes = segment.places.length * shareOfFragment(segment, compressedBytes);
      rows.set(`${code} ${driveClass}`, {
        code,
        driveClass,
        storedBytes: storedBytes + compressedBytes,
        rawBytes: rawBytes + fragmentBytes,
      });
    }
    return [...rows.values()];
  }

  toMove(goalOf: (segment: Segment) => Goal): BytesToMove {
    const bytes = { stays: 0, waits: 0, moves: 0, blocked: 0 };
    for (const use of this.#uses.values()) {
      const { places, isShared, hasOwnCode, m } = use.segment;
      if (places.length === 0) continue;
      const { verdict, target } = goalOf(use.segment);
      // Another file with a safer setting may keep it where it is.
      const mayStay = isShared && target !== null && target.m < m + Number(hasOwnCode === true);
      bytes[mayStay ? "stays" : verdict] += sizesOf(use).lengthBytes;
    }
    return { waitingBytes: bytes.waits, dueBytes: bytes.moves, blockedBytes: bytes.blocked };
  }

  result(planner: Pick<Planner, "tolerance">): TalliedLayout {
    const sums: Sums = {
      journalBytes: this.#journalBytes, reservedBytes: this.#reservedBytes, unreadableBytes: this.#danglingBytes, drivesBytes: 0,
      bucketOnlyBytes: 0, degradedBytes: 0, uploadedBytes: 0, compressedBytes: 0, fragmentBytes: 0, sharedBytes: 0,
    }; // prettier-ignore
    let tolerance: Tolerance | null = this.#danglingBytes > 0 ? { drives: -1, nodes: -1, domains: -1 } : null;
    const loads = new Map<number, { index: number; fragments: number; bytes: number }>();
    const layouts = new Set<string>();
    const segments: ShownSegment[] = [];
    for (const use of this.#uses.values()) {
      const { id, k, m, places, copy } = use.segment;
      const { lengthBytes, compressedBytes, sharedBytes } = sizesOf(use);
      const own = planner.tolerance(use.segment);
      const isInBucket = copy !== undefined;
      sums[own.drives >= 0 ? "drivesBytes" : isInBucket ? "bucketOnlyBytes" : "unreadableBytes"] += lengthBytes;
      if (own.drives >= 0 && own.drives < m) sums.degradedBytes += lengthBytes;
      if (own.drives >= 0 && isInBucket) sums.uploadedBytes += lengthBytes;
      if (own.drives >= 0 || !isInBucket) tolerance = lowerOf(tolerance ?? own, own);
      sums.compressedBytes += compressedBytes;
      sums.sharedBytes += sharedBytes;
      const shareBytes = shareOfFragment(use.segment, compressedBytes);
      const drives = places.map(({ drive, container }) => (container === 0 ? null : drive));
      for (const index of drives.filter((drive) => drive !== null)) {
        const load = loads.get(index) ?? { index, fragments: 0, bytes: 0 };
        loads.set(index, { index, fragments: load.fragments + 1, bytes: load.bytes + shareBytes });
        sums.fragmentBytes += shareBytes;
      }
      if (places.length > 0) layouts.add(`${k}+${m}`);
      if (segments.length < segmentsShown) segments.push({ id, k, m, offsetBytes: use.offsetBytes, lengthBytes, drives, isInBucket });
    }
    return { bytes: sums, tolerance, drives: [...loads.values()], layouts: [...layouts], segmentCount: this.#uses.size, segments };
  }
}

/** The files of a segment share its headers, its padding and its garbage by their sizes. */
function shareOfFragment({ fragmentBytes, liveBytes }: Segment, compressedBytes: number): number {
  return Math.ceil(((fragmentBytes + fragmentHeaderBytes) * compressedBytes) / Math.max(1, liveBytes, compressedBytes));
}

function sizesOf({ segment, chunks }: Use): { lengthBytes: number; compressedBytes: number; sharedBytes: number } {
  const sizes = { lengthBytes: 0, compressedBytes: 0, sharedBytes: 0 };
  for (const [index, { liveBytes, keptBytes }] of chunks) {
    const { storedBytes = 0, rawBytes = 1, extentBytes = 0 } = segment.chunks[index] ?? {};
    sizes.lengthBytes += liveBytes;
    // A file can have the same bytes at several places.
    sizes.compressedBytes += Math.min(storedBytes, Math.ceil((storedBytes * liveBytes) / Math.max(1, rawBytes)));
    // Small files lie side by side in a chunk, and share no bytes unless the segment says so.
    if (segment.isShared) sizes.sharedBytes += Math.max(0, Math.min(liveBytes, extentBytes - liveBytes - keptBytes));
  }
  return sizes;
}
