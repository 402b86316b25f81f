/** Compresses a head as release 0.4.0 did (group-log/compressed-head.ts). */
import { constants, zstdCompressSync } from "node:zlib";

export function compressRecords(head: Uint8Array): Uint8Array {
  const prefix = Buffer.alloc(5, 9);
  prefix.writeUInt32LE(head.length, 1);
  const params = { [constants.ZSTD_c_compressionLevel]: 1, [constants.ZSTD_c_checksumFlag]: 1 };
  return Buffer.concat([prefix, zstdCompressSync(head, { params })]);
}
