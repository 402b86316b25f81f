/**
 * Keeps cache directories within their age and size, on the coordinator. A pass walks one cache. It
 * removes the files that are too old, and then those that were not used for longest.
 * cache-plan.ts says when a pass is due.
 *
 * Invariants: walks take a tenth of the time at most. The list of candidates is bounded.
 */
import { earliestMs, formatBytes, isDefect, wallMs } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { keepItemsMax, live } from "@cfs/namespace";
import type { CacheDirectory, Usage } from "@cfs/namespace";
import { sumOf } from "../../shards/shards.ts";
import { shownName } from "../../shards/views/paths.ts";
import type { Views } from "../../shards/views/views.ts";
import { namePages } from "../../shards/walk/pages.ts";
import type { Pages } from "../../shards/walk/pages.ts";
import { Rest, Walk } from "../../shards/walk/walk.ts";
import type { CacheFile, CacheFiles } from "./cache-files.ts";
import { amountsOf, areCounted, isWalkDue, largeFiles, marksOfUsage, targetBytesOf, UseAges, walkedIn } from "./cache-plan.ts";
import type { CacheMarks, Walked } from "./cache-plan.ts";
import { CacheTrails } from "./cache-trails.ts";
import type { KeptDirectories } from "./kept-directories.ts";

export interface CachesParts {
  readonly views: Pick<Views, "list" | "inode">;
  readonly files: Pick<CacheFiles, "look" | "remove" | "trails" | "savedWalks" | "saveWalks">;
  readonly directories: Pick<KeptDirectories, "settings" | "endRestore" | "placed">;
  /** Of the whole file system. */
  readonly usage: () => Pick<Usage, "inodes" | "allocatedBytes">;
  readonly clock: Clock;
}

export interface CacheFigures {
  /** Of the end of the last pass; 0 if this node knows none. */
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
  pathDueMs: number;
  readonly rest: Rest;
  /** Null if the next pass is due in any case. */
  walked: Walked | null;
  /** Since when each pass has left the cache too large. */
  overSinceMs: number | null;
}

/** What a walk has left in the cache. */
interface Found {
  bytes: number;
  fileCount: number;
  /** They include those that were not used for longest. */
  candidates: CacheFile[];
  readonly ages: UseAges;
  nextExpiryMs: number;
  hasRestored: boolean;
}

const candidatesMax = 100_000;
const restShare = 9;
/** Changes can cancel out in the usage, so the nodes are asked so often in any case. */
const marksMs = 30_000;
const pathMs = 300_000;
const overMsMax = 900_000;

function oldest(files: CacheFile[]): CacheFile[] {
  return files.sort((one, other) => one.usedMs - other.usedMs).slice(0, candidatesMax);
}

export class Caches {
  readonly #parts: CachesParts;
  readonly #progress = new Map<InodeNumber, Progress>();
  readonly #trails: CacheTrails;
  #asked: { readonly stamp: string; readonly untilMs: number; readonly marks: CacheMarks | null } | null = null;
  readonly walk: Walk = new Walk();

  constructor(parts: CachesParts) {
    this.#parts = parts;
    this.#trails = new CacheTrails(parts.views);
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
      const cure = "close them, or raise the size: cfs policy set PATH cache.size=SIZE";
      return `${what}; files that are open or immutable cannot be removed; ${cure}`;
    });
  }

  #progressOf({ root, path }: CacheDirectory): Progress {
    const figures = { countedMs: 0, bytes: 0, fileCount: 0, expiredCount: 0, evictedCount: 0 };
    const rest = new Rest(this.#parts.clock, restShare);
    const progress = this.#progress.get(root) ?? {
      figures,
      beganMs: this.#nowMs,
      path,
      pathDueMs: 0,
      rest,
      walked: null,
      overSinceMs: null,
    };
    this.#progress.set(root, progress);
    return progress;
  }

  /** A step of the worker. A cache that fails does not stop the others. */
  async round(): Promise<void> {
    const { directories } = this.#parts;
    const { caches, number } = directories.settings;
    for (const root of this.#progress.keys()) if (!caches.some((cache) => cache.root === root)) this.#progress.delete(root);
    const counted = caches.length === 0 ? null : await this.#marks();
    const failures: unknown[] = [];
    for (const cache of caches) {
      // Each cache must go by its newest setting.
      if (this.walk.isClosed || directories.settings.number !== number) return;
      await this.#visit(cache, counted).catch((reason: unknown) => {
        if (isDefect(reason)) throw reason;
        failures.push(reason);
      });
    }
    if (failures.length > 0) throw failures[0];
  }

  async #marks(): Promise<CacheMarks | null> {
    const { directories, usage, clock } = this.#parts;
    const { inodes, allocatedBytes } = usage();
    const [stamp, nowMs] = [`${directories.settings.number} ${inodes} ${allocatedBytes}`, clock.monotonicMs()];
    if (this.#asked?.stamp !== stamp || nowMs >= this.#asked.untilMs)
      this.#asked = { stamp, untilMs: nowMs + marksMs, marks: await this.#ask() };
    return this.#asked.marks;
  }

  async #ask(): Promise<CacheMarks | null> {
    const trails = await this.#parts.files.trails();
    if (trails === null) return null;
    const discount = await this.#trails.follow(trails, [...this.#progress.keys()]);
    for (const progress of this.#progress.values()) progress.walked &&= discount(progress.walked);
    return sumOf(trails.map(({ after, settings }) => ({ ...after, settings })));
  }

  async #visit(cache: CacheDirectory, counted: CacheMarks | null): Promise<void> {
    const { directories, files, usage, clock } = this.#parts;
    const progress = this.#progressOf(cache);
    if (!progress.rest.isOver) return;
    if (progress.figures.countedMs === 0 && !cache.isRestored) {
      progress.walked = walkedIn(files.savedWalks(), cache.root);
      const { countedMs, bytes, fileCount } = progress.walked ?? progress.figures;
      Object.assign(progress.figures, { countedMs, bytes, fileCount });
    }
    const marks = counted ?? marksOfUsage(directories.settings.number, usage());
    const isDue = progress.walked === null || isWalkDue(cache, progress.walked, marks, this.#nowMs);
    if (isDue) await this.#pass(cache, progress, marks);
    if (this.walk.isClosed || (!isDue && clock.monotonicMs() < progress.pathDueMs)) return;
    progress.path = (await directories.placed(cache)).path;
    progress.pathDueMs = clock.monotonicMs() + pathMs;
    if (isDue && counted !== null) await this.#save();
  }

  /** A walk of a small cache costs little more than an entry in the log. */
  async #save(): Promise<void> {
    const { files, directories } = this.#parts;
    const saved = files.savedWalks();
    const all = directories.settings.caches.flatMap(({ root }) => this.#progress.get(root)?.walked ?? walkedIn(saved, root) ?? []);
    const amounts = amountsOf(all.filter(({ fileCount }) => fileCount >= largeFiles));
    if (amounts.join() !== saved.join()) await files.saveWalks(amounts);
  }

  async #pass(cache: CacheDirectory, progress: Progress, marks: CacheMarks): Promise<void> {
    const { directories, clock } = this.#parts;
    const [{ figures }, beganMs] = [progress, this.#nowMs];
    const found: Found = { bytes: 0, fileCount: 0, candidates: [], ages: new UseAges(beganMs), nextExpiryMs: Infinity, hasRestored: false };
    const removedBefore = figures.expiredCount + figures.evictedCount;
    const isOver = (): boolean => cache.sizeBytes > 0 && found.bytes > cache.sizeBytes;
    if (!(await this.#eachPage(cache, progress, (items) => this.#expire(cache, progress, found, items)))) return;
    if (isOver()) await this.#evict(cache, progress, found);
    if (cache.isRestored && !found.hasRestored) await directories.endRestore(cache.root);
    const count = { countedMs: wallMs(clock), bytes: found.bytes, fileCount: found.fileCount };
    Object.assign(figures, count);
    progress.overSinceMs = isOver() ? (progress.overSinceMs ?? this.#nowMs) : null;
    progress.walked =
      isOver() || found.hasRestored ? null : { ...marks, ...count, root: cache.root, beganMs, nextExpiryMs: found.nextExpiryMs };
    if (figures.expiredCount + figures.evictedCount === removedBefore) return;
    // New files can make up for the removed ones in the usage.
    this.#asked = null;
    if (!areCounted(marks)) progress.walked = null;
  }

  /** False if it has ended early. */
  #eachPage(cache: CacheDirectory, { rest }: Progress, step: (files: readonly CacheFile[]) => Promise<void>): Promise<boolean> {
    return this.walk.run({
      pages: rest.after(this.#filesBelow(cache.root)),
      step: ({ items }) => step(items),
      isWanted: () => this.#isCurrent(cache),
    });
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
      if (cache.sizeBytes === 0 || file.bytes === 0) continue;
      found.candidates.push(file);
      found.ages.add(file);
    }
    if (found.candidates.length >= 2 * candidatesMax) found.candidates = oldest(found.candidates);
  }

  async #evict(cache: CacheDirectory, progress: Progress, found: Found): Promise<void> {
    const targetBytes = targetBytesOf(cache, found);
    const remove = async (chosen: readonly CacheFile[]): Promise<void> => {
      for (const { bytes } of await this.#parts.files.remove(chosen)) {
        found.bytes = Math.max(0, found.bytes - bytes);
        found.fileCount--;
        progress.figures.evictedCount++;
      }
    };
    const left = oldest(found.candidates).reverse();
    if (left.reduce((sum, { bytes }) => sum - bytes, found.bytes) > targetBytes) {
      const isOld = found.ages.oldest(found.bytes - targetBytes);
      await this.#eachPage(cache, progress, (files) => remove(files.filter((file) => file.bytes > 0 && isOld(file))));
      return;
    }
    while (found.bytes > targetBytes && left.length > 0 && this.#isCurrent(cache)) {
      const chosen: CacheFile[] = [];
      for (let bytes = found.bytes; bytes > targetBytes && chosen.length < keepItemsMax;) {
        const file = left.pop();
        if (file === undefined) break;
        chosen.push(file);
        bytes -= file.bytes;
      }
      await remove(chosen);
    }
  }
}
