/**
 * How a client spends a thousandth of the size of its cache in memory. A cached file is only fast
 * while its name, its inode and the names of its blocks need no request either.
 */
import { withinMemory } from "@cfs/core";
import { cacheBudgetDefaults } from "@cfs/vfs";
import type { CachedVfsSettings } from "@cfs/vfs";
import type { CacheOptions } from "./cache-options.ts";

export interface CacheMemory {
  readonly blockNamesBytes: number;
  /** These two come on top of what a client without a cache keeps. */
  readonly snapshotBytes: number;
  readonly liveFileCount: number;
}

/** More would make the pauses of the garbage collector and of a growing table too long. */
const bytesMax = 2 ** 30;
/** An inode with its name in the vfs. */
const liveFileBytes = 800;

export function memoryOf({ sizeBytes }: Pick<CacheOptions, "sizeBytes">): CacheMemory {
  const bytes = withinMemory(Math.min(sizeBytes / 1000, bytesMax), 1 / 8);
  return {
    blockNamesBytes: Math.floor(0.3 * bytes),
    snapshotBytes: Math.floor(0.3 * bytes),
    liveFileCount: Math.floor((0.4 * bytes) / liveFileBytes),
  };
}

export function settingsWithCache(settings: CachedVfsSettings | undefined, options: CacheOptions): CachedVfsSettings {
  const budgets = { ...cacheBudgetDefaults, ...settings?.cache };
  const { liveFileCount } = memoryOf(options);
  for (const name of ["inodes", "names", "namesPerDirectory"] as const) budgets[name] += liveFileCount;
  return { ...settings, cache: budgets };
}
