/** What a mount can be told; every field has a default. */
import { countsMax } from "./backlog/durability.ts";
import { cacheBudgetDefaults } from "./cache/partial-state.ts";
import type { CacheBudgets } from "./cache/partial-state.ts";
import type { AtimeMode } from "./kernel/attributes.ts";

export interface CachedVfsOptions {
  readonly cache: CacheBudgets;
  /** Memory of commands and payloads that are not durable yet, bytes; past it writers wait. Default 64 MiB. */
  readonly writeBytesMax: number;
  /** Writers wait when more writes than this are not durable yet. Default 4,096. */
  readonly writeCountMax: number;
  /** Memory kept for payloads, bytes, at least as much as `writeBytesMax` to be of use. Default 96 MiB. */
  readonly poolBytesMax: number;
  /** When reading changes the access time. Default "relatime". */
  readonly atime: AtimeMode;
  /** Reading a directory changes its access time too, as `atime` says. Default true. */
  readonly hasDirectoryAtime: boolean;
  /** New access times stay in memory until something else has to be sent for the file (lazy-atimes.ts). Default false. */
  readonly hasLazyAtimes: boolean;
  /** Every change is READ_ONLY. Default false. */
  readonly isReadOnly: boolean;
  /**
   * The front end's kernel has a write-back cache: it sends the times of what it wrote from its pages by itself. Default false:
   * writes from a page cache set mtime and ctime like others.
   */
  readonly kernelOwnsTimes: boolean;
  /** Reads and writes of files pass by the page cache of the front end's kernel; maps still use it. Default false. */
  readonly bypassPageCache: boolean;
  /**
   * False when the front end's kernel cannot map a file that was opened for direct access (before
   * Linux 6.6). Default: true.
   */
  readonly mayMapDirect: () => boolean;
  /** The size of a page of the front end's kernel. Default 4096. */
  readonly pageBytes: number;
  /** The most that one lock of its page cache covers, if that is more than a page. Default 0. */
  readonly folioBytesMax: number;
  /** The front end can wait until no write of a file is under way. Default true. */
  readonly mayPassWrites: boolean;
}

export const cachedVfsDefaults: CachedVfsOptions = {
  cache: cacheBudgetDefaults,
  writeBytesMax: 64 << 20,
  writeCountMax: countsMax.payload,
  poolBytesMax: 96 << 20,
  atime: "relatime",
  hasDirectoryAtime: true,
  hasLazyAtimes: false,
  isReadOnly: false,
  kernelOwnsTimes: false,
  bypassPageCache: false,
  mayMapDirect: () => true,
  pageBytes: 4096,
  folioBytesMax: 0,
  mayPassWrites: true,
};

export type CachedVfsSettings = Partial<Omit<CachedVfsOptions, "cache">> & { readonly cache?: Partial<CacheBudgets> };

export function withDefaults(settings: CachedVfsSettings): CachedVfsOptions {
  return { ...cachedVfsDefaults, ...settings, cache: { ...cacheBudgetDefaults, ...settings.cache } };
}
