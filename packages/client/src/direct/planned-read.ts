/** Reads by a plan: finds its pieces, reads neighbours together, and unpacks them. */
import { decompressChunk } from "@cfs/native";
import type { PayloadPool } from "@cfs/rpc";
import type { PackedPiece, PlannedSegment, PlanPiece, StoredPiece } from "@cfs/session";
import { cutViews, joinRanges } from "@cfs/storage/reading";
import type { FragmentReader, StoredRange } from "@cfs/storage/reading";

export interface PlannedReadParts {
  readonly reader: FragmentReader<PlannedSegment>;
  readonly memory: PayloadPool;
}

/** Pieces that one access to a segment serves. */
export interface Run {
  readonly segment: PlannedSegment;
  readonly beginBytes: number;
  endBytes: number;
  readonly pieces: StoredPiece[];
}

/** Chunks lie side by side but for their alignment. */
const gapBytesMax = 4096;

/** `offsetBytes` counts from the start of the plan. Null: the plan does not cover the range. */
export function runsOf(plan: readonly PlanPiece[], offsetBytes: number, lengthBytes: number): Run[] | null {
  const runs: Run[] = [];
  let skipBytes = offsetBytes;
  let leftBytes = lengthBytes;
  for (const piece of plan) {
    if (skipBytes >= piece.lengthBytes) {
      skipBytes -= piece.lengthBytes;
      continue;
    }
    if (piece.kind === "server") return null;
    const part = partOf(piece, skipBytes, Math.min(leftBytes, piece.lengthBytes - skipBytes));
    add(runs, part);
    skipBytes = 0;
    leftBytes -= part.lengthBytes;
    if (leftBytes === 0) return runs;
  }
  return null;
}

function partOf(piece: StoredPiece, skipBytes: number, lengthBytes: number): StoredPiece {
  if (piece.kind === "packed") return { ...piece, lengthBytes, rawOffsetBytes: piece.rawOffsetBytes + skipBytes };
  return { ...piece, lengthBytes, storedOffsetBytes: piece.storedOffsetBytes + skipBytes };
}

function storedBytesOf(piece: StoredPiece): number {
  return piece.kind === "packed" ? piece.storedBytes : piece.lengthBytes;
}

function add(runs: Run[], piece: StoredPiece): void {
  const { segment, storedOffsetBytes: beginBytes } = piece;
  const endBytes = beginBytes + storedBytesOf(piece);
  const last = runs.at(-1);
  if (last?.segment === segment && beginBytes >= last.endBytes && beginBytes - last.endBytes < gapBytesMax) {
    last.endBytes = endBytes;
    last.pieces.push(piece);
  } else {
    runs.push({ segment, beginBytes, endBytes, pieces: [piece] });
  }
}

export function readRuns({ reader, memory }: PlannedReadParts, runs: readonly Run[]): Promise<StoredRange> {
  return joinRanges(
    runs.map((run) => {
      const reading = reader.read(run.segment, run.beginBytes, run.endBytes - run.beginBytes);
      return run.pieces.length === 1 && run.pieces[0]?.kind === "plain"
        ? reading
        : reading.then((stored) => contentOf(run, stored, memory));
    }),
  );
}

function contentOf({ pieces, beginBytes }: Run, stored: StoredRange, memory: PayloadPool): StoredRange {
  const buffers: Uint8Array[] = [];
  const release = (): void => {
    stored.release();
    for (const buffer of buffers) memory.release(buffer);
  };
  const unpack = ({ codec, rawBytes, rawOffsetBytes, lengthBytes }: PackedPiece, views: readonly Uint8Array[]): Uint8Array => {
    const raw = memory.allocate(rawBytes);
    buffers.push(raw);
    decompressChunk(codec, views.length === 1 ? (views[0] as Uint8Array) : Buffer.concat(views), rawBytes, raw);
    return raw.subarray(rawOffsetBytes, rawOffsetBytes + lengthBytes);
  };
  try {
    const parts = pieces.flatMap((piece) => {
      const views = cutViews(stored.parts, piece.storedOffsetBytes - beginBytes, storedBytesOf(piece));
      return piece.kind === "plain" ? views : [unpack(piece, views)];
    });
    return { parts, release };
  } catch (reason) {
    release();
    throw reason;
  }
}
