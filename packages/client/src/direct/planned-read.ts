/** Reads by a plan: finds its pieces, reads neighbours together, and unpacks them. */
import { decompressChunk } from "@cfs/native";
import type { DataThreads, StoredChunk } from "@cfs/native";
import type { PayloadPool } from "@cfs/rpc";
import type { PlannedSegment, PlanPiece, StoredPiece } from "@cfs/session";
import { cutViews, joinRanges } from "@cfs/storage/reading";
import type { FragmentReader, StoredRange } from "@cfs/storage/reading";
import { threadBytesMin } from "./thread-links.ts";

export interface PlannedReadParts {
  readonly reader: FragmentReader<PlannedSegment>;
  readonly memory: PayloadPool;
  readonly threads?: DataThreads | undefined;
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
const nothing = new Uint8Array(0);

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
export function readPieces(parts: PlannedReadParts, pieces: readonly StoredPiece[]): Promise<StoredRange> {
  const { reader } = parts;
  const [first] = pieces;
  if (pieces.length === 1 && first?.kind === "plain") return reader.read(first.segment, first.storedOffsetBytes, first.lengthBytes);
  const offsets = new Map<StoredPiece, number>();
  let storedBytes = 0;
  const reading = runsOf(pieces).map(({ segment, beginBytes, endBytes, pieces: own }) => {
    for (const piece of own) offsets.set(piece, storedBytes + piece.storedOffsetBytes - beginBytes);
    storedBytes += endBytes - beginBytes;
    return reader.read(segment, beginBytes, endBytes - beginBytes);
  });
  return joinRanges(reading).then((stored) => unpackPieces(parts, pieces, offsets, stored));
}

/** `offsets` says where each piece begins in `stored`, which the result owns. */
async function unpackPieces(
  { memory, threads }: PlannedReadParts,
  pieces: readonly StoredPiece[],
  offsets: ReadonlyMap<StoredPiece, number>,
  stored: StoredRange,
): Promise<StoredRange> {
  const rawBytes = pieces.reduce((sum, piece) => sum + (piece.kind === "packed" ? piece.rawBytes : 0), 0);
  const raw = rawBytes === 0 ? nothing : memory.allocate(rawBytes);
  const [parts, chunks] = [[] as Uint8Array[], [] as StoredChunk[]];
  let at = 0;
  /** Whole chunks that follow each other make one part. */
  let last = { partCount: -1, beginBytes: 0, endBytes: 0 };
  for (const piece of pieces) {
    const storedOffsetBytes = offsets.get(piece) as number;
    if (piece.kind === "plain") {
      parts.push(...cutViews(stored.parts, storedOffsetBytes, piece.lengthBytes));
      continue;
    }
    chunks.push({ storedOffsetBytes, storedBytes: piece.storedBytes, rawBytes: piece.rawBytes, codec: piece.codec });
    const beginBytes = at + piece.rawOffsetBytes;
    if (last.partCount !== parts.length || last.endBytes !== beginBytes) last = { partCount: parts.length + 1, beginBytes, endBytes: 0 };
    last.endBytes = beginBytes + piece.lengthBytes;
    parts[last.partCount - 1] = raw.subarray(last.beginBytes, last.endBytes);
    at += piece.rawBytes;
  }
  const releaseRaw = (): void => (raw === nothing ? undefined : memory.release(raw));
  const release = (): void => {
    stored.release();
    releaseRaw();
  };
  try {
    if (rawBytes >= threadBytesMin && threads?.isRunning === true) await threads.unpack(stored.parts, chunks, raw);
    else unpackHere(stored.parts, chunks, raw);
  } catch (reason) {
    release();
    throw reason;
  }
  if (chunks.length < pieces.length) return { parts, release };
  stored.release();
  return { parts, release: releaseRaw };
}

function unpackHere(stored: readonly Uint8Array[], chunks: readonly StoredChunk[], raw: Uint8Array): void {
  let at = 0;
  for (const { storedOffsetBytes, storedBytes, rawBytes, codec } of chunks) {
    const views = cutViews(stored, storedOffsetBytes, storedBytes);
    decompressChunk(
      codec,
      views.length === 1 ? (views[0] as Uint8Array) : Buffer.concat(views),
      rawBytes,
      raw.subarray(at, (at += rawBytes)),
    );
  }
}
