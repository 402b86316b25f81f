/**
 * Reads a range of an open file in pieces, and ahead as far as the memory of all readers allows.
 */
import { withinMemory } from "@cfs/core";
import type { ReadResult } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import type { ByteRange } from "../objects/byte-range.ts";
import type { Bucket, Store } from "./store.ts";

export interface OpenHandle extends Pick<Bucket, "store" | "vfs"> {
  readonly handle: number;
}

const pieceBytes = 1 << 20;
const piecesAheadMax = 4;
/** Beyond this for all readers together, each holds one small piece. Slow clients keep theirs. */
const heldBytesMax = withinMemory(256 << 20, 1 / 8);
const smallPieceBytes = 64 << 10;
/** A server that has much more to send copies it to its heap, which takes four times the CPU. */
const readingBytesMax = 8 << 20;

function mayReadAhead({ heldBytes, readingBytes }: Store): boolean {
  return heldBytes < heldBytesMax && readingBytes < readingBytesMax;
}

export function changedMeanwhile(): S3Error {
  return new S3Error("ServiceUnavailable", "A program has written to the file while it was read. Send the request again.");
}

async function read({ store, vfs, handle }: OpenHandle, offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
  store.readingBytes += lengthBytes;
  try {
    const result = await vfs.read(handle, offsetBytes, lengthBytes);
    if (result.lengthBytes === lengthBytes) return result;
    result.release();
    throw changedMeanwhile();
  } finally {
    store.readingBytes -= lengthBytes;
  }
}

/** It throws if the file ends inside the range. Release each piece. */
export async function* readPieces(file: OpenHandle, { offsetBytes, lengthBytes }: ByteRange): AsyncGenerator<ReadResult> {
  const { store } = file;
  const ahead: Promise<ReadResult>[] = [];
  const endBytes = offsetBytes + lengthBytes;
  let [askedBytes, givenBytes] = [offsetBytes, offsetBytes];
  try {
    while (givenBytes < endBytes) {
      while (askedBytes < endBytes && ahead.length < (mayReadAhead(store) ? piecesAheadMax : 1)) {
        const stepBytes = store.heldBytes < heldBytesMax ? pieceBytes : smallPieceBytes;
        const wantedBytes = Math.min(endBytes - askedBytes, stepBytes - (askedBytes % stepBytes));
        const reading = read(file, askedBytes, wantedBytes);
        // Its failure is reported when its turn comes.
        reading.catch(() => undefined);
        ahead.push(reading);
        askedBytes += wantedBytes;
        store.heldBytes += wantedBytes;
      }
      const piece = await (ahead.shift() as Promise<ReadResult>);
      const pieceLengthBytes = piece.lengthBytes;
      yield piece;
      givenBytes += pieceLengthBytes;
      store.heldBytes -= pieceLengthBytes;
    }
  } finally {
    store.heldBytes -= askedBytes - givenBytes;
    for (const left of await Promise.allSettled(ahead)) if (left.status === "fulfilled") left.value.release();
  }
}
