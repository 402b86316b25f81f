/** What a mount can be told; every field has a default. */
import { cacheBudgetDefaults } from "./cache/partial-state.ts";
import type { CacheBudgets } from "./cache/partial-state.ts";
import type { PrefetchOptions } from "./cache/prefetch.ts";
import { countsMax } from "./commands/durability.ts";
import type { AtimeMode } from "./operations/attributes.ts";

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
};

export type CachedVfsSettings = Partial<Omit<CachedVfsOptions, "cache">> & { readonly cache?: Partial<CacheBudgets> };

export function withDefaults(settings: CachedVfsSettings): CachedVfsOptions {
  return { ...cachedVfsDefaults, ...settings, cache: { ...cacheBudgetDefaults, ...settings.cache } };
}

export function namePrefetchOptions({ cache }: CachedVfsOptions): PrefetchOptions {
  const entriesMax = Math.min(cache.namesPerDirectory, Math.floor(cache.inodes / 2), Math.floor(cache.names / 2));
  // A full cache stays a little below its budgets.
  const fits: PrefetchOptions["fits"] = ({ inodes, names }, count) =>
    count <= cache.namesPerDirectory && inodes + count < 0.9 * cache.inodes && names + count < 0.9 * cache.names;
  return { withInline: false, pageEntries: 1000, entriesMax, entriesPerMiss: 500, fits };
}

/** For known names of files that others had. The first misses make them give all leases back. */
export function leasePrefetchOptions(options: CachedVfsOptions): PrefetchOptions {
  return { ...namePrefetchOptions(options), missesMin: 6, entriesPerMiss: 100 };
}

export function inlinePrefetchOptions({ cache }: CachedVfsOptions): PrefetchOptions {
  // At 2 KiB a file, what is fetched fills half of the budget.
  const entriesMax = Math.min(cache.namesPerDirectory, Math.floor(cache.inlineBytes / 4096));
  return { withInline: true, pageEntries: 250, entriesMax, entriesPerMiss: 500 };
}
