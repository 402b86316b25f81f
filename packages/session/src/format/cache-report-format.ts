/**
 * What a mount tells the coordinator about the cache on its local disk. v = varint.
 *
 *     | size v | used v | pinned v | hit bytes v | miss bytes v | evictions v | damaged v |
 *     | has trouble u8 |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";

export interface CacheReport {
  readonly sizeBytes: number;
  readonly usedBytes: number;
  readonly pinnedBytes: number;
  readonly hitBytes: number;
  readonly missBytes: number;
  readonly evictionCount: number;
  readonly damagedCount: number;
  readonly hasTrouble: boolean;
}

export function writeCacheReport(writer: ByteWriter, report: CacheReport): ByteWriter {
  const { sizeBytes, usedBytes, pinnedBytes, hitBytes, missBytes, evictionCount, damagedCount } = report;
  for (const figure of [sizeBytes, usedBytes, pinnedBytes, hitBytes, missBytes, evictionCount, damagedCount])
    writer.varint(Math.max(0, Math.round(figure)));
  return writer.u8(Number(report.hasTrouble));
}

export function readCacheReport(reader: ByteReader): CacheReport {
  return {
    sizeBytes: reader.varint(),
    usedBytes: reader.varint(),
    pinnedBytes: reader.varint(),
    hitBytes: reader.varint(),
    missBytes: reader.varint(),
    evictionCount: reader.varint(),
    damagedCount: reader.varint(),
    hasTrouble: reader.u8() === 1,
  };
}
