/** The status of one cache directory that several sessions of a gateway use. */
import type { CacheStatus } from "./cache-options.ts";

/** The other figures describe the directory, so each session has the same ones. */
const ownCounts = [
  "hitCount",
  "hitBytes",
  "missCount",
  "missBytes",
  "fetchedBytes",
  "storedBytes",
  "evictionCount",
  "damagedCount",
] as const;

export function cacheStatusOf(sessions: readonly { readonly cache: { readonly status: CacheStatus } | null }[]): CacheStatus | null {
  const [first, ...others] = sessions.flatMap(({ cache }) => cache?.status ?? []);
  if (first === undefined) return null;
  const joined = { ...first };
  for (const other of others) {
    for (const key of ownCounts) joined[key] += other[key];
    joined.trouble ||= other.trouble;
    if (joined.isEncrypted === null || other.isEncrypted === false) joined.isEncrypted = other.isEncrypted;
  }
  return joined;
}
