/**
 * Keeps cache directories within their age and size, on the coordinator. A pass walks one cache. It
 * removes the files that are too old, and then those that were not used for longest.
 *
 * Invariants: walks take a tenth of the time at most. The list of candidates is bounded.
 */
import { earliestMs, formatBytes, isDefect, wallMs } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { keepItemsMax, live } from "@cfs/namespace";
import type { CacheDirectory, Usage } from "@cfs/namespace";
import { shownName } from "../../shards/views/paths.ts";
import type { Views } from "../../shards/views/views.ts";
import { namePages } from "../../shards/walk/pages.ts";
import type { Pages } from "../../shards/walk/pages.ts";
import { Rest, Walk } from "../../shards/walk/walk.ts";
import type { CacheFile, CacheFiles } from "./cache-files.ts";
import type { KeptDirectories } from "./kept-directories.ts";

export interface CachesParts {
  readonly views: Pick<Views, "list">;
  readonly files: Pick<CacheFiles, "look" | "remove">;
  readonly directories: Pick<KeptDirectories, "settings" | "endRestore" | "placed">;
  /** Of the whole file system. */
  readonly usage: () => Pick<Usage, "inodes" | "allocatedBytes">;
  readonly clock: Clock;
}

export interface CacheFigures {
  /** Of the end of the last pass; 0 before the first one of this node. */
  countedMs: number;
  bytes: number;
  fileCount: number;
  /** Removed by this node for their age. */
  expiredCount: number;
  /** Removed by this node for the size of the cache. */
  evictedCount: number;
}

export type CacheReport = CacheDirectory & Readonly<CacheFigures>;

interface Progress {
  readonly figures: CacheFigures;
  /** Files from before this moment have no data, if the cache comes from a bucket. */
  readonly beganMs: number;
  path: string;
  readonly rest: Rest;
  /** No pass is needed before this moment, while the settings and the usage stay as they are. */
  calm: { readonly stamp: string; readonly untilMs: number } | null;
  /** Since when each pass has left the cache too large. */
  overSinceMs: number | null;
}

/** What a walk has left in the cache. */
interface Found {
  bytes: number;
  fileCount: number;
  /** They include those that were not used for longest. */
  candidates: CacheFile[];
  nextExpiryMs: number;
  hasRestored: boolean;
}

const candidatesMax = 100_000;
const restShare = 9;
/** Changes can cancel out in the usage, so calm ends. That costs 10 files a second at most. */
const [calmMsMin, calmMsPerFile] = [300_000, 100];
const overMsMax = 900_000;

function oldest(files: CacheFile[]): CacheFile[] {
  return files.sort((one, other) => one.usedMs - other.usedMs).slice(0, candidatesMax);
}

export class Caches {
  readonly #parts: CachesParts;
  readonly #progress = new Map<InodeNumber, Progress>();
  readonly walk: Walk = new Walk();

  constructor(parts: CachesParts) {
    this.#parts = parts;
  }

  get #nowMs(): number {
    return earliestMs(this.#parts.clock);
  }

  get reports(): CacheReport[] {
    return this.#parts.directories.settings.caches.map((cache) => {
      const { path, figures } = this.#progressOf(cache);
      return { ...cache, path, ...figures };
    });
  }

  get warnings(): string[] {
    const isStuck = (cache: CacheReport): boolean => this.#nowMs - (this.#progressOf(cache).overSinceMs ?? Infinity) > overMsMax;
    return this.reports.filter(isStuck).map(({ path, bytes, sizeBytes }) => {
      const what = `the cache ${shownName(path)} has ${formatBytes(bytes)}, and its size is ${formatBytes(sizeBytes)}`;
      return `${what}; files that are open or immutable cannot be removed`;
    });
  }

  #progressOf({ root, path }: CacheDirectory): Progress {
    const figures = { countedMs: 0, bytes: 0, fileCount: 0, expiredCount: 0, evictedCount: 0 };
    const rest = new Rest(this.#parts.clock, restShare);
    const progress = this.#progress.get(root) ?? { figures, beganMs: this.#nowMs, path, rest, calm: null, overSinceMs: null };
    this.#progress.set(root, progress);
    return progress;
  }

  /** A step of the worker. A cache that fails does not stop the others. */
  async round(): Promise<void> {
    const { directories, usage } = this.#parts;
    const { caches, number } = directories.settings;
    for (const root of this.#progress.keys()) if (!caches.some((cache) => cache.root === root)) this.#progress.delete(root);
    const failures: unknown[] = [];
    for (const cache of caches) {
      // Each cache must go by its newest setting.
      if (this.walk.isClosed || directories.settings.number !== number) return;
      const progress = this.#progressOf(cache);
      const { inodes, allocatedBytes } = usage();
      const stamp = `${number} ${inodes} ${allocatedBytes}`;
      if (!progress.rest.isOver || (progress.calm?.stamp === stamp && this.#nowMs < progress.calm.untilMs)) continue;
      await this.#pass(cache, progress, stamp).catch((reason: unknown) => {
        if (isDefect(reason)) throw reason;
        failures.push(reason);
      });
    }
    if (failures.length > 0) throw failures[0];
  }

  async #pass(cache: CacheDirectory, progress: Progress, stamp: string): Promise<void> {
    const { directories } = this.#parts;
    const { figures } = progress;
    const removedBefore = figures.expiredCount + figures.evictedCount;
    const found: Found = { bytes: 0, fileCount: 0, candidates: [], nextExpiryMs: Infinity, hasRestored: false };
    const isWhole = await this.walk.run({
      pages: progress.rest.after(this.#filesBelow(cache.root)),
      step: ({ items }) => this.#expire(cache, progress, found, items),
      isWanted: () => this.#isCurrent(cache),
    });
    if (!isWhole) return;
    if (cache.sizeBytes > 0) await this.#evict(cache, found, figures);
    if (cache.isRestored && !found.hasRestored) await directories.endRestore(cache.root);
    const isOver = cache.sizeBytes > 0 && found.bytes > cache.sizeBytes;
    const isCalm = !isOver && !found.hasRestored && figures.expiredCount + figures.evictedCount === removedBefore;
    Object.assign(figures, { countedMs: wallMs(this.#parts.clock), bytes: found.bytes, fileCount: found.fileCount });
    progress.path = (await directories.placed(cache)).path;
    progress.overSinceMs = isOver ? (progress.overSinceMs ?? this.#nowMs) : null;
    const calmMs = Math.max(calmMsMin, calmMsPerFile * found.fileCount);
    progress.calm = isCalm ? { stamp, untilMs: Math.min(found.nextExpiryMs, this.#nowMs + calmMs) } : null;
  }

  /** A pass ends early when the server stops, or its setting has changed. */
  #isCurrent({ root, ttlSec, sizeBytes }: CacheDirectory): boolean {
    const now = this.#parts.directories.settings.caches.find((cache) => cache.root === root);
    return !this.walk.isClosed && now?.ttlSec === ttlSec && now.sizeBytes === sizeBytes;
  }

  async *#filesBelow(root: InodeNumber): Pages<CacheFile> {
    const { views, files } = this.#parts;
    for await (const { items, directory, enter } of namePages(views, live, { ino: root })) {
      enter.push(...items.filter(({ kind }) => kind === "directory"));
      const names = items.filter(({ kind }) => kind !== "directory").map(({ name, ino }) => ({ parent: directory.ino, name, ino }));
      yield { items: await files.look(names) };
    }
  }

  /** Removes the files that are too old, and counts the others. */
  async #expire(cache: CacheDirectory, { beganMs, figures }: Progress, found: Found, page: readonly CacheFile[]): Promise<void> {
    const isRestored = ({ bornMs }: CacheFile): boolean => cache.isRestored && bornMs < beganMs;
    const expiryOf = ({ changedMs }: CacheFile): number => (cache.ttlSec === 0 ? Infinity : changedMs + cache.ttlSec * 1000);
    const nowMs = this.#nowMs;
    const removed = await this.#parts.files.remove(page.filter((file) => isRestored(file) || expiryOf(file) <= nowMs));
    const gone = new Set(removed.map(({ name }) => name));
    figures.expiredCount += removed.length;
    for (const file of page.filter(({ name }) => !gone.has(name))) {
      found.bytes += file.bytes;
      found.fileCount++;
      found.nextExpiryMs = Math.min(found.nextExpiryMs, expiryOf(file));
      found.hasRestored ||= isRestored(file);
      // An empty file frees nothing.
      if (cache.sizeBytes > 0 && file.bytes > 0) found.candidates.push(file);
    }
    if (found.candidates.length >= 2 * candidatesMax) found.candidates = oldest(found.candidates);
  }

  async #evict(cache: CacheDirectory, found: Found, figures: CacheFigures): Promise<void> {
    const left = found.bytes > cache.sizeBytes ? oldest(found.candidates).reverse() : [];
    while (found.bytes > cache.sizeBytes && left.length > 0 && this.#isCurrent(cache)) {
      const chosen: CacheFile[] = [];
      for (let bytes = found.bytes; bytes > cache.sizeBytes && chosen.length < keepItemsMax;) {
        const file = left.pop();
        if (file === undefined) break;
        chosen.push(file);
        bytes -= file.bytes;
      }
      for (const { bytes } of await this.#parts.files.remove(chosen)) {
        found.bytes = Math.max(0, found.bytes - bytes);
        found.fileCount--;
        figures.evictedCount++;
      }
    }
  }
}
