/**
 * Tells by reading whether a file still has certain bytes. Its size and mtime cannot: `touch` looks
 * like an edit that keeps the size, and an append like a longer file that was written over it.
 */
import { createHash } from "node:crypto";
import { startChecksum } from "../http/checksums.ts";
import type { RunningChecksum } from "../http/checksums.ts";
import type { ByteRange } from "../objects/byte-range.ts";
import { readPieces } from "./read-pieces.ts";
import type { OpenHandle } from "./read-pieces.ts";
import type { StoredObject } from "./stored-object.ts";
import { readParts } from "./stored-parts.ts";

export interface SummedRange extends ByteRange {
  readonly sum: Buffer;
}

/** Downloads pay for it, so it is the cheapest one with 64 bits. */
export const rangeSumAlgorithm = "CRC64NVME";

export function startRangeSum(): RunningChecksum {
  return startChecksum(rangeSumAlgorithm);
}

export async function sumOfRange(file: OpenHandle, range: ByteRange, running: RunningChecksum = startRangeSum()): Promise<Buffer> {
  for await (const piece of readPieces(file, range)) {
    for (const part of piece.parts) running.update(part);
    piece.release();
  }
  return running.digest();
}

/** Whether the file begins with the bytes that the record of its upload describes. */
export async function hasUploadedBytes(file: OpenHandle, object: StoredObject): Promise<boolean> {
  const { uploaded, sizeBytes, encrypted, attributes } = object;
  if (uploaded === null) return false;
  if (encrypted !== null)
    return (await sumOfRange(file, { offsetBytes: 0, lengthBytes: attributes.sizeBytes })).toString("base64") === encrypted.sum;
  const md5Of = (offsetBytes: number, lengthBytes: number): Promise<Buffer> =>
    sumOfRange(file, { offsetBytes, lengthBytes }, createHash("md5"));
  if (uploaded.partCount === 0) return (await md5Of(0, sizeBytes)).toString("hex") === uploaded.etag;
  const whole = createHash("md5");
  let doneBytes = 0;
  for (const part of await readParts(file.vfs, { ...object, partCount: uploaded.partCount })) {
    whole.update(await md5Of(doneBytes, part.sizeBytes));
    doneBytes += part.sizeBytes;
  }
  return `${whole.digest("hex")}-${uploaded.partCount}` === uploaded.etag;
}
