/** Compresses each message of the link by itself, on the threads of the pool. */
import { promisify } from "node:util";
import { zstdCompress, zstdDecompress } from "node:zlib";
import { messageBytesMax } from "./frame-format.ts";

const [compress, decompress] = [promisify(zstdCompress), promisify(zstdDecompress)];
const bytesMin = 256;
/** Each chunk of output is a trip to the pool. */
const chunkBytesMax = 1 << 20;

/** Null if it saves too little. zstd passes quickly over bytes that it cannot compress. */
export async function compressed(bytes: Uint8Array): Promise<Uint8Array | null> {
  if (bytes.length < bytesMin) return null;
  const packed = await compress(bytes, { chunkSize: Math.min(bytes.length, chunkBytesMax) + 1024, pledgedSrcSize: bytes.length });
  return packed.length < 0.97 * bytes.length ? packed : null;
}

export function expanded(bytes: Uint8Array): Promise<Uint8Array> {
  return decompress(bytes, { chunkSize: Math.min(8 * bytes.length + 16_384, chunkBytesMax), maxOutputLength: messageBytesMax });
}
