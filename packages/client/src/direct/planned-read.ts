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
interface Run {
  readonly segment: PlannedSegment;
  readonly beginBytes: number;
  endBytes: number;
  readonly pieces: StoredPiece[];
}

/** Chunks lie side by side but for their alignment. */
const gapBytesMax = 4096;

/** `offsetBytes` counts from the start of the plan. Null: the plan does not cover the range. */
export function piecesOf(plan: readonly PlanPiece[], offsetBytes: number, lengthBytes: number): StoredPiece[] | null {
  const pieces: StoredPiece[] = [];
  let skipBytes = offsetBytes;
  let leftBytes = lengthBytes;
  for (const piece of plan) {
    if (skipBytes >= piece.lengthBytes) {
      skipBytes -= piece.lengthBytes;
      continue;
    }
    if (piece.kind === "server") return null;
    const part = partOf(piece, skipBytes, Math.min(leftBytes, piece.lengthBytes - skipBytes));
    pieces.push(part);
    skipBytes = 0;
    leftBytes -= part.lengthBytes;
    if (leftBytes === 0) return pieces;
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

/** Where several mounts have written a file, their segments alternate. */
function runsOf(pieces: readonly StoredPiece[]): Run[] {
  const runs: Run[] = [];
  const lastRuns = new Map<PlannedSegment, Run>();
  for (const piece of pieces) {
    const { segment, storedOffsetBytes: beginBytes } = piece;
    const endBytes = beginBytes + storedBytesOf(piece);
    const last = lastRuns.get(segment);
    if (last !== undefined && beginBytes >= last.endBytes && beginBytes - last.endBytes < gapBytesMax) {
      last.endBytes = endBytes;
      last.pieces.push(piece);
    } else {
      const run = { segment, beginBytes, endBytes, pieces: [piece] };
      runs.push(run);
      lastRuns.set(segment, run);
    }
  }
  return runs;
}

/** The bytes of the pieces, one after the other. */
export function readPieces({ reader, memory }: PlannedReadParts, pieces: readonly StoredPiece[]): Promise<StoredRange> {
  const [first] = pieces;
  if (pieces.length === 1 && first?.kind === "plain") return reader.read(first.segment, first.storedOffsetBytes, first.lengthBytes);
  const contents = new Map<StoredPiece, Uint8Array[]>();
  const reading = runsOf(pieces).map(async (run) =>
    unpackRun(run, await reader.read(run.segment, run.beginBytes, run.endBytes - run.beginBytes), memory, contents),
  );
  return joinRanges(reading).then((all) => ({
    parts: pieces.flatMap((piece) => contents.get(piece) as Uint8Array[]),
    release: () => all.release(),
  }));
}

/** Adds to `contents`. The result only owns that memory. */
function unpackRun(
  { pieces, beginBytes }: Run,
  stored: StoredRange,
  memory: PayloadPool,
  contents: Map<StoredPiece, Uint8Array[]>,
): StoredRange {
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
    for (const piece of pieces) {
      const views = cutViews(stored.parts, piece.storedOffsetBytes - beginBytes, storedBytesOf(piece));
      contents.set(piece, piece.kind === "plain" ? views : [unpack(piece, views)]);
    }
    return { parts: [], release };
  } catch (reason) {
    release();
    throw reason;
  }
}
