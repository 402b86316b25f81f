/**
 * When this mount shares a directory, and when it gives that and its names back unasked
 * (docs/internals/name-leases.md). Only speed depends on this.
 */
import { isNameKey, RecentMap } from "@cfs/core";
import type { Clock, GrantedLease, InodeNumber, LeaseKey, Name, Recall } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { NameWish } from "../remote.ts";
import type { Leases } from "./leases.ts";
import { NameSeries } from "./name-series.ts";

export interface DirectorySharesParts {
  readonly clock: Clock;
  readonly remote: { readonly sharesWork?: boolean };
  readonly leases: Pick<Leases, "giveBack" | "stopSharing" | "isShared" | "isHeld">;
  readonly durableSeq: () => number;
  readonly state: Pick<PartialState, "sharedNames" | "isInUse">;
}

/** A name goes back when it was not used for one such period. */
const tickMs = 50;
/** A guessed name waits so many periods for its first use. */
const guessTicks = 4;
/** After another mount has wanted a guessed name, so many requests guess none. */
const unguessedNames = 256;
/** A directory goes back when this mount has not changed it for so long. */
const termMs = 1_000;
/**
 * A mount that needs the exact record after fewer changes gains nothing by sharing. After some such
 * times within a term of each other, it takes turns with the other mounts for a while.
 */
const changesMin = 8;
const vainCountMax = 3;
const abstainMs = 3_000;
/** So many names after a change are asked for to write, and after a read with their content. */
const writerNames = 16;
const inlineNames = 256;
/** To fetch a whole directory costs more than to ask for less than this part of its names. */
const prefetchedPart = 1 / 6;
/** A job stats, reads and deletes about as many files on a mount as it has made there. */
const usesPerChange = 4;
const directoriesMax = 1_024;

interface Share {
  /** Of the grant, or of the last change. */
  activeMs: number;
  changeCount: number;
  /** The last command that has changed it. */
  seq: number;
  isCollected: boolean;
  writerLeft: number;
  inlineLeft: number;
  unguessedLeft: number;
}

interface HeldName {
  ticksLeft: number;
  /** The last command that has changed it. */
  seq: number;
  /** Its directory, until a guessed name is used. */
  guessedIn: LeaseKey | null;
}

export class DirectoryShares {
  readonly #parts: DirectorySharesParts;
  /** Both have what was granted. A tick removes what has gone back in other ways. */
  readonly #directories: Map<LeaseKey, Share> = new Map();
  readonly #names: Map<LeaseKey, HeldName> = new Map();
  /** It may be between its lookup and its change. */
  #lastUsed: LeaseKey | null = null;
  readonly #series: NameSeries = new NameSeries();
  readonly #inVain: RecentMap<LeaseKey, { readonly count: number; readonly atMs: number }> = new RecentMap(directoriesMax);
  readonly #changeCounts: RecentMap<LeaseKey, number> = new RecentMap(directoriesMax);
  #cancelTick: (() => void) | null = null;
  #isClosed = false;

  constructor(parts: DirectorySharesParts) {
    this.#parts = parts;
  }

  mayShare(directory: InodeNumber): boolean {
    if (this.#parts.remote.sharesWork !== true) return false;
    const past = this.#inVain.get(directory);
    return past === undefined || past.count < vainCountMax || this.#parts.clock.monotonicMs() - past.atMs > abstainMs;
  }

  /** What to ask for with the next name, by what programs have done with the last ones. */
  nextWish(directory: InodeNumber, name: Name): Omit<NameWish, "lease"> {
    const share = this.#directories.get(directory);
    if (share === undefined) return { isWriter: false, withInline: false, next: [] };
    const [isWriter, next] = [share.writerLeft > 0, share.unguessedLeft-- > 0 ? [] : this.#series.after(directory, name)];
    share.writerLeft -= 1 + next.length;
    return { isWriter, withInline: share.inlineLeft-- > 0, next };
  }

  /**
   * How many misses a prefetch should wait for. If each of many writers fetched the files of all,
   * the work of the leader would grow with the square of their number.
   */
  missesMin(directory: InodeNumber, entryCount: number): number {
    const [ownCount, evenCount] = [this.#changeCounts.get(directory) ?? 0, entryCount * prefetchedPart];
    return ownCount >= evenCount ? 0 : Math.min(usesPerChange * ownCount, evenCount);
  }

  /** A program needs the content of a small file in the directory. */
  missedInline(directory: InodeNumber): void {
    const share = this.#directories.get(directory);
    if (share !== undefined) share.inlineLeft = inlineNames;
  }

  /** Before the leases count. */
  granted(leases: readonly GrantedLease[]): void {
    for (const { key, mode } of leases) {
      if (mode === "shared" && !this.#parts.leases.isShared(key))
        this.#directories.set(key, {
          activeMs: this.#parts.clock.monotonicMs(),
          changeCount: 0,
          seq: 0,
          isCollected: false,
          writerLeft: 0,
          inlineLeft: 0,
          unguessedLeft: 0,
        });
      else if (isNameKey(key)) this.#names.set(key, { ticksLeft: 1, seq: this.#names.get(key)?.seq ?? 0, guessedIn: null });
    }
    this.#schedule();
  }

  guessed(directory: InodeNumber, nameKey: LeaseKey): void {
    const name = this.#names.get(nameKey);
    if (name === undefined) return;
    name.ticksLeft = guessTicks;
    name.guessedIn = directory;
  }

  used(nameKey: LeaseKey): void {
    const name = this.#names.get(nameKey);
    if (name === undefined) return;
    name.ticksLeft = 1;
    name.guessedIn = null;
    this.#lastUsed = nameKey;
  }

  changed(directory: InodeNumber, nameKey: LeaseKey, seq: number): void {
    this.#names.set(nameKey, { ticksLeft: 1, seq, guessedIn: null });
    this.#changeCounts.set(directory, (this.#changeCounts.get(directory) ?? 0) + 1);
    const share = this.#directories.get(directory);
    if (share === undefined) return;
    share.activeMs = this.#parts.clock.monotonicMs();
    share.changeCount++;
    share.writerLeft = writerNames;
    share.seq = seq;
  }

  /** A call needs the exact record of a directory that this mount shares. */
  collects(directory: InodeNumber): void {
    const share = this.#directories.get(directory);
    if (share === undefined || share.isCollected) return;
    share.isCollected = true;
    const [past, atMs] = [this.#inVain.get(directory), this.#parts.clock.monotonicMs()];
    const before = past !== undefined && atMs - past.atMs <= termMs ? past.count : 0;
    this.#inVain.set(directory, { count: share.changeCount < changesMin ? before + 1 : 0, atMs });
  }

  /**
   * Returns what to give back. A mount that wants one new name likely wants the others too, and
   * will change it next.
   */
  recalled(recall: Recall): Recall {
    const name = this.#names.get(recall.key);
    if (name === undefined) return recall;
    const durableSeq = this.#parts.durableSeq();
    const share = name.guessedIn === null ? undefined : this.#directories.get(name.guessedIn);
    if (share !== undefined) share.unguessedLeft = unguessedNames;
    const others: LeaseKey[] = [];
    for (const [key, { seq, guessedIn }] of this.#names) {
      const isNeeded = key === this.#lastUsed || (guessedIn !== null && guessedIn !== name.guessedIn);
      if (key !== recall.key && seq <= durableSeq && !isNeeded) others.push(key);
    }
    this.#giveBack(others);
    return name.seq > 0 || name.guessedIn !== null ? { ...recall, mode: "none" } : recall;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
  }

  /** Other mounts can then read the files without a recall, and this one keeps its caches. */
  #giveBack(names: readonly LeaseKey[]): void {
    const { leases, state } = this.#parts;
    const files = names.flatMap((key) => state.sharedNames.filesOf(key)).filter((ino) => !state.isInUse(ino));
    leases.giveBack(files, "read");
    leases.giveBack(names, "none");
  }

  #schedule(): void {
    if (this.#directories.size + this.#names.size > 0 && !this.#isClosed)
      this.#cancelTick ??= this.#parts.clock.after(tickMs, () => this.#tick());
  }

  /** What goes back is durable. So no release holds up a command, or the next request for it. */
  #tick(): void {
    const { leases, clock } = this.#parts;
    const [durableSeq, nowMs] = [this.#parts.durableSeq(), clock.monotonicMs()];
    const unused: LeaseKey[] = [];
    for (const [key, name] of this.#names) {
      if (!leases.isHeld(key as InodeNumber)) this.#names.delete(key);
      else if (name.ticksLeft-- <= 0 && name.seq <= durableSeq) unused.push(key);
    }
    for (const [key, { activeMs, seq }] of this.#directories) {
      if (!leases.isShared(key)) this.#directories.delete(key);
      else if (nowMs - activeMs >= termMs && seq <= durableSeq) leases.stopSharing(key);
    }
    this.#giveBack(unused);
    this.#cancelTick = null;
    this.#schedule();
  }
}
