/** Changes the shape of a file's content: without its holes, in blocks, or as a hash. */
import { createHash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Piece } from "./folder.ts";

export const pieceBytes: number = 1 << 20;
const pageBytes = 4096;
const zeros = Buffer.alloc(pageBytes);

export function changedMeanwhile(): CfsError {
  return new CfsError("AGAIN", "it has changed while it was read; run the command again");
}

/** Leaves out the pages of zeros. The piece begins at a page. */
export function* withoutZeros({ offsetBytes, bytes }: Piece): Generator<Piece> {
  let start = 0;
  for (let at = 0; at < bytes.length; at += pageBytes) {
    const end = Math.min(at + pageBytes, bytes.length);
    if (bytes[at] !== 0 || zeros.compare(bytes, at, end, 0, end - at) !== 0) continue;
    if (at > start) yield { offsetBytes: offsetBytes + start, bytes: bytes.subarray(start, at) };
    start = end;
  }
  if (start < bytes.length) yield { offsetBytes: offsetBytes + start, bytes: bytes.subarray(start) };
}

/** All blocks of a range, holes too. The last one comes only when `pieces` has ended well. */
export async function* blocksOf(
  pieces: AsyncIterable<Piece>,
  fromBytes: number,
  endBytes: number,
  blockBytes: number,
): AsyncGenerator<Piece> {
  const blockAt = (offsetBytes: number): Piece => ({ offsetBytes, bytes: Buffer.alloc(Math.min(blockBytes, endBytes - offsetBytes)) });
  let block = blockAt(fromBytes);
  for await (const { offsetBytes, bytes } of pieces) {
    if (offsetBytes + bytes.length > endBytes) throw changedMeanwhile();
    for (let done = 0; done < bytes.length;) {
      for (; offsetBytes + done >= block.offsetBytes + blockBytes; block = blockAt(block.offsetBytes + blockBytes)) yield block;
      const at = offsetBytes + done - block.offsetBytes;
      const part = bytes.subarray(done, done + blockBytes - at);
      block.bytes.set(part, at);
      done += part.length;
    }
  }
  for (; block.offsetBytes + blockBytes < endBytes; block = blockAt(block.offsetBytes + blockBytes)) yield block;
  yield block;
}

/** The same for equal bytes, wherever the holes are. A hole costs no time. */
export async function digestOf(pieces: AsyncIterable<Piece>): Promise<string> {
  const [data, gaps] = [createHash("sha256"), createHash("sha256")];
  let endBytes = 0;
  for await (const piece of pieces) {
    for (const { offsetBytes, bytes } of withoutZeros(piece)) {
      if (offsetBytes > endBytes) gaps.update(`${endBytes}-${offsetBytes},`);
      data.update(bytes);
      endBytes = offsetBytes + bytes.length;
    }
  }
  return data.digest("hex") + gaps.digest("hex");
}
