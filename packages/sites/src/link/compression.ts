/** Compresses each message of the link by itself, on the threads of the pool. */
import { promisify } from "node:util";
import { zstdCompress, zstdCompressSync, zstdDecompress } from "node:zlib";
import { messageBytesMax } from "./frame-format.ts";

const [compress, decompress] = [promisify(zstdCompress), promisify(zstdDecompress)];
const bytesMin = 256;
const shareMax = 0.97;
const [sampleCount, sampleBytes] = [8, 2048];
/** Each chunk of output is a trip to the pool. */
const chunkBytesMax = 1 << 20;

/** Samples of a long message say whether zstd is worth its time. */
function looksRandom(bytes: Uint8Array): boolean {
  const stepBytes = Math.floor(bytes.length / sampleCount);
  if (stepBytes < 16 * sampleBytes) return false;
  const samples = Buffer.concat(
    Array.from({ length: sampleCount }, (_, at) => bytes.subarray(at * stepBytes, at * stepBytes + sampleBytes)),
  );
  return zstdCompressSync(samples).length >= shareMax * samples.length;
}

/** Null if it saves too little. */
export async function compressed(bytes: Uint8Array): Promise<Uint8Array | null> {
  if (bytes.length < bytesMin || looksRandom(bytes)) return null;
  const packed = await compress(bytes, { chunkSize: Math.min(bytes.length, chunkBytesMax) + 1024, pledgedSrcSize: bytes.length });
  return packed.length < shareMax * bytes.length ? packed : null;
}

export function expanded(bytes: Uint8Array): Promise<Uint8Array> {
  return decompress(bytes, { chunkSize: Math.min(8 * bytes.length + 16_384, chunkBytesMax), maxOutputLength: messageBytesMax });
}
