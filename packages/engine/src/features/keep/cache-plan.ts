/**
 * When a cache is walked, and how far it is emptied (docs/adr/0119-no-walks.md).
 *
 * Invariant: a large cache is walked only after a fixed share of it may have changed or expired,
 * apart from 10 files a second. So a new file costs the same at any size.
 */
import { slicesOf } from "@cfs/core";
import type { CacheChanges, CacheDirectory, Usage } from "@cfs/namespace";

/** The counters of all shards, and the sum of the numbers of their settings. */
export type CacheMarks = CacheChanges & { readonly settings: number };

/** What a walk has left within the size of its cache, and the marks from before it. */
export interface Walked extends CacheMarks {
  readonly root: number;
  readonly beganMs: number;
  readonly countedMs: number;
  readonly bytes: number;
  readonly fileCount: number;
  readonly nextExpiryMs: number;
}

/** The order is on disk: never changed. */
const fields = ["root", "beganMs", "countedMs", "bytes", "fileCount", "nextExpiryMs", "settings", "names", "resizes", "grownKib"] as const;

/** A cache with fewer files keeps its limits exactly. */
export const largeFiles = 4_096;
/** Of the size and of the age. */
const slackShare = 1 / 32;
/** A cache that is exactly full must not be walked for each write. */
const overShare = 1 / 1_024;
const namesShare = 1 / 4;
const [calmMsMin, calmMsPerFile] = [300_000, 100];

/** For older rules. They also show changes outside of caches, and changes can cancel out. */
export function marksOfUsage(settingsNumber: number, { inodes, allocatedBytes }: Pick<Usage, "inodes" | "allocatedBytes">): CacheMarks {
  return { settings: -settingsNumber, names: inodes, resizes: allocatedBytes, grownKib: 0 };
}

export function areCounted({ settings }: CacheMarks): boolean {
  return settings > 0;
}

export function isWalkDue({ ttlSec, sizeBytes }: CacheDirectory, last: Walked, now: CacheMarks, nowMs: number): boolean {
  const isCounted = areCounted(now);
  const [names, resizes, grownBytes] = [now.names - last.names, now.resizes - last.resizes, 1024 * (now.grownKib - last.grownKib)];
  const [hasChanged, sinceMs] = [names !== 0 || resizes !== 0, nowMs - last.beganMs];
  if (now.settings !== last.settings || Math.min(names, resizes, grownBytes, sinceMs) < 0) return true;
  if ((hasChanged || !isCounted) && sinceMs >= Math.max(calmMsMin, calmMsPerFile * last.fileCount)) return true;
  if (!isCounted || last.fileCount < largeFiles) return hasChanged || nowMs >= last.nextExpiryMs;
  // No new file expires before those that the walk has seen.
  if (nowMs >= last.nextExpiryMs && sinceMs >= slackShare * 1000 * ttlSec) return true;
  return names > namesShare * last.fileCount || (sizeBytes > 0 && grownBytes > Math.max(sizeBytes - last.bytes, overShare * sizeBytes));
}

/** For a cache above its size. One that will be small afterwards needs no slack. */
export function targetBytesOf({ sizeBytes }: CacheDirectory, { bytes, fileCount }: Pick<Walked, "bytes" | "fileCount">): number {
  return (fileCount * sizeBytes) / bytes < largeFiles ? sizeBytes : Math.ceil((1 - slackShare) * sizeBytes);
}

export function amountsOf(all: readonly Walked[]): number[] {
  return all.flatMap((walked) => fields.map((name) => Math.min(Math.max(0, Math.floor(walked[name])), Number.MAX_SAFE_INTEGER)));
}

export function walkedIn(amounts: readonly number[], root: number): Walked | null {
  const row = [...slicesOf(amounts, fields.length)].find((one) => one[0] === root && one.length === fields.length);
  return row === undefined ? null : (Object.fromEntries(fields.map((name, at) => [name, row[at]])) as Record<keyof Walked, number>);
}

/** The bytes of a cache by the time since their last use, in steps of 1 %. */
export class UseAges {
  readonly #nowMs: number;
  readonly #bytesByStep = new Map<number, number>();

  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  #stepOf(usedMs: number): number {
    return Math.floor(100 * Math.log1p(Math.max(0, this.#nowMs - usedMs)));
  }

  add({ usedMs, bytes }: { readonly usedMs: number; readonly bytes: number }): void {
    const step = this.#stepOf(usedMs);
    this.#bytesByStep.set(step, (this.#bytesByStep.get(step) ?? 0) + bytes);
  }

  /** A filter for the next walk. It takes about so many bytes, of the oldest files. */
  oldest(wantedBytes: number): (file: Parameters<UseAges["add"]>[0]) => boolean {
    let [lastStep, leftBytes] = [0, wantedBytes];
    for (const [step, bytes] of [...this.#bytesByStep].sort(([one], [other]) => other - one)) {
      lastStep = step;
      if (bytes >= leftBytes) break;
      leftBytes -= bytes;
    }
    return ({ usedMs, bytes }) => {
      const step = this.#stepOf(usedMs);
      if (step !== lastStep) return step > lastStep;
      leftBytes -= bytes;
      return leftBytes + bytes > 0;
    };
  }
}
