/** What a front end is told about its cache on a local disk, and what it reports. Plain data. */
import type { StoreFigures } from "./block-store.ts";

export interface CacheOptions {
  /** An absolute path. */
  readonly directory: string;
  readonly sizeBytes: number;
  /** Only for mounts. Default true, because a worker can take over a mount of release 0.4.0. */
  readonly hasPassthrough?: boolean | undefined;
}

export interface CacheCounts {
  /** Reads that the cache has answered, without those by passthrough. */
  hitCount: number;
  hitBytes: number;
  /** Reads that have needed the servers. */
  missCount: number;
  missBytes: number;
  /** All that came from the servers, with whole blocks and with what was fetched ahead. */
  fetchedBytes: number;
  /** Opens after which the kernel reads from the cache by itself. */
  passthroughOpenCount: number;
}

export interface CacheStatus extends StoreFigures, Readonly<CacheCounts>, Pick<CacheOptions, "directory" | "sizeBytes"> {
  /** Null until a server has said it. */
  readonly isEncrypted: boolean | null;
  /** Why the kernel reads no file by itself. Empty if it can. */
  readonly whyNoPassthrough: string;
}
