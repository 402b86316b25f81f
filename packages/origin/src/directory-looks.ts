/**
 * Decides when a directory is listed, and how long a call waits for that.
 *
 * Only a use begins a listing, so an idle origin costs no request. The times stay in memory: a new
 * leader lists each directory again at its next use.
 */
import { CfsError, isDefect, pause, RecentMap, waitAtMost } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { isPassing } from "@cfs/engine";
import { hasWriteBack, isUnlisted, isUsableName } from "@cfs/namespace";
import { checkName, Listing } from "./listing.ts";
import type { ListingParts } from "./listing.ts";
import { errorForPrograms } from "./origin-node.ts";

interface Run {
  readonly listing: Listing;
  readonly beganMs: number;
  /** It has a page that is not the last one, or has ended. */
  readonly advanced: Promise<void>;
  readonly ended: Promise<void>;
  hasAdvanced: boolean;
  /** Undefined while it runs. */
  error?: CfsError | null;
}

interface LastRun {
  readonly beganMs: number;
  readonly endedMs: number;
  readonly error: CfsError | null;
}

/** A call waits so long for a newer listing, and then goes on with the old one. */
const patienceMs = 2_000;
/** For an answer about a directory that still loads, or whose bucket is away. */
const shortMs = 1_000;
const retryMs = 5_000;
/** A directory that takes long to list rests so many times as long. */
const restTimes = 4;
const runsMax = 256;
const rememberedMax = 262_144;

export class DirectoryLooks {
  readonly #parts: ListingParts;
  readonly #runs = new Map<InodeNumber, Run>();
  readonly #last = new RecentMap<InodeNumber, LastRun>(rememberedMax);
  /** By directory and name. */
  readonly #checks = new Map<InodeNumber, Map<Name, Promise<void>>>();

  constructor(parts: ListingParts) {
    this.#parts = parts;
    parts.changes.onClear = (directory) => {
      const run = this.#runs.get(directory);
      if (run !== undefined) run.listing.isVoid = true;
    };
  }

  get #nowMs(): number {
    return this.#parts.node.parts.clock.monotonicMs();
  }

  /** See `Remote.lookAtOrigin`. */
  async look(ino: InodeNumber, name: Name | null): Promise<number | null> {
    try {
      return await this.#look(ino, name);
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      if (!isPassing(reason)) throw errorForPrograms(reason);
      return this.#later();
    }
  }

  async #later(): Promise<null> {
    await pause(this.#parts.node.parts.clock, 100);
    return null;
  }

  async #look(ino: InodeNumber, name: Name | null): Promise<number | null> {
    const { node } = this.#parts;
    const { clock } = node.parts;
    const { inode, mark } = node.marked(ino) ?? {};
    const directory = inode?.kind === "directory" ? ino : inode?.home?.parent;
    if (directory === undefined || mark === undefined) return 0;
    const { refreshMs } = await node.settingOf(mark.id);
    const isLoading = (): boolean => isUnlisted(node.marked(directory)?.inode ?? { xattrNames: [] });
    if (isLoading() && directory === ino) return this.#awaitNames(directory, name, isLoading);
    const checks = this.#checks.get(directory);
    if (checks !== undefined) await waitAtMost(clock, patienceMs, Promise.allSettled(checks.values()));
    const run = this.#leftMs(directory, refreshMs) > 0 ? null : this.#run(directory);
    const isWorthWaiting = run !== null && !isLoading() && node.openBucket(mark.id)?.isAway !== true;
    if (isWorthWaiting && this.#nowMs < run.beganMs + patienceMs)
      await waitAtMost(clock, run.beganMs + patienceMs - this.#nowMs, run.ended);
    const leftMs = this.#leftMs(directory, refreshMs);
    return leftMs > 0 ? leftMs : Math.min(refreshMs, shortMs);
  }

  /** The directory has no old listing to go on with. */
  async #awaitNames(directory: InodeNumber, name: Name | null, isLoading: () => boolean): Promise<number | null> {
    const run = this.#run(directory);
    if (run === null) return this.#later();
    await waitAtMost(this.#parts.node.parts.clock, patienceMs, name === null ? run.ended : run.advanced);
    if (run.error) throw run.error;
    if (!isLoading()) return this.#look(directory, null);
    if (name === null || !run.hasAdvanced) return run.error === null ? this.#later() : null;
    if (isUsableName(name)) await this.check(directory, name);
    return shortMs;
  }

  #leftMs(directory: InodeNumber, refreshMs: number): number {
    const last = this.#last.get(directory);
    if (last === undefined) return this.#youthMs(directory, refreshMs);
    const { beganMs, endedMs, error } = last;
    if (error !== null) return endedMs + Math.min(refreshMs, retryMs) - this.#nowMs;
    const restMs = endedMs - beganMs > patienceMs ? restTimes * (endedMs - beganMs) : 0;
    return Math.max(beganMs + refreshMs, endedMs + restMs) - this.#nowMs;
  }

  /** A directory that a program has made begins as if it had been listed. */
  #youthMs(directory: InodeNumber, refreshMs: number): number {
    const { node } = this.#parts;
    const inode = node.marked(directory)?.inode;
    if (inode === undefined || !hasWriteBack(inode) || isUnlisted(inode)) return 0;
    const ageMs = (node.parts.clock.wallTime().sec - inode.birthSec) * 1000;
    return ageMs < 0 ? 0 : refreshMs - ageMs;
  }

  /** True when a listing has ended that began at `sinceMs` or later. Else ask again. */
  async refresh(directory: InodeNumber, sinceMs: number): Promise<boolean> {
    const isDone = (): boolean => {
      const last = this.#last.get(directory);
      if (last === undefined || last.beganMs < sinceMs) return false;
      if (last.error !== null) throw last.error;
      return true;
    };
    if (isDone()) return true;
    await waitAtMost(this.#parts.node.parts.clock, patienceMs, this.#run(directory)?.ended ?? this.#later());
    return isDone();
  }

  /** Later looks at the directory wait for it. */
  check(directory: InodeNumber, name: Name): Promise<void> {
    const checks = this.#checks.get(directory) ?? new Map<Name, Promise<void>>();
    let checking = checks.get(name);
    if (checking !== undefined) return checking;
    checking = checkName(this.#parts, directory, name).finally(() => {
      checks.delete(name);
      if (checks.size === 0) this.#checks.delete(directory);
    });
    this.#checks.set(directory, checks.set(name, checking));
    this.#parts.node.own(checking);
    return checking;
  }

  /** The one that runs, or a new one. Null while too many run. */
  #run(directory: InodeNumber): Run | null {
    const known = this.#runs.get(directory);
    if (known !== undefined || this.#runs.size >= runsMax) return known ?? null;
    const { node } = this.#parts;
    const [advanced, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const listing = new Listing(this.#parts, async (below) => this.#run(below)?.ended);
    const run: Run = { listing, beganMs: this.#nowMs, advanced: advanced.promise, ended: ended.promise, hasAdvanced: false };
    const end = (error: CfsError | null): void => {
      run.error = error;
      this.#runs.delete(directory);
      if (listing.isVoid || isPassing(error)) this.#last.delete(directory);
      else this.#last.set(directory, { beganMs: run.beganMs, endedMs: this.#nowMs, error });
      advanced.resolve();
      ended.resolve();
    };
    this.#runs.set(directory, run);
    const onPage = (): void => {
      run.hasAdvanced = true;
      advanced.resolve();
    };
    const onError = (reason: unknown): never => {
      end(CfsError.from(reason));
      throw reason;
    };
    node.own(listing.run(directory, onPage).then(() => end(null), onError));
    return run;
  }
}
