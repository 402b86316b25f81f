/**
 * The mount's side of shared-directories.ts. It asks for a name as programs have used the last
 * ones, and gives back what it has stopped using: a name after a turn, and a directory after a
 * pause. Path checks alone keep a directory for a second, and twice as long each time that it is
 * soon shared again. So they need no server while other mounts keep changing it now and then.
 */
import { isNameKey } from "@cfs/core";
import type { Clock, GrantedLease, InodeNumber, LeaseKey, Recall } from "@cfs/core";
import { runAside } from "./aside.ts";
import { pauseMs, Runs } from "./runs.ts";
import { guesses } from "./switch.ts";
import { contestedMs, turnMs } from "./turns.ts";

export interface DirectorySharesParts {
  readonly clock: Clock;
  readonly leases: {
    isHeld(key: InodeNumber): boolean;
    isShared(key: LeaseKey): boolean;
    giveBack(keys: readonly LeaseKey[], mode: "none" | "read"): Promise<void>;
    stopSharing(directory: LeaseKey): void;
  };
  /** The files behind the names of one lease. */
  readonly filesOf: (nameKey: LeaseKey) => readonly InodeNumber[];
  /** A command on its way uses the inode or the name. */
  readonly isInUse: (key: LeaseKey) => boolean;
}

/** So many names after a change are asked for to write, and after a read with their content. */
const followingNames = 32;
/** A mount that needs the exact record after fewer changes gains nothing by sharing. */
const changesMin = 8;
/** After a run of so many such times, it takes turns with the others until the run has ended. */
const vainCountMax = 3;

interface Share {
  /** Of the grant, or of the last change. */
  activeMs: number;
  /** Of that, or of the last path check. */
  usedMs: number;
  /** Path checks keep it for so long after `activeMs`. */
  readonly keptMs: number;
  changeCount: number;
  isCollected: boolean;
  writerLeft: number;
  inlineLeft: number;
}

interface HeldName {
  /** Since the last tick. */
  isUsed: boolean;
  isChanged: boolean;
}

export class DirectoryShares {
  readonly #parts: DirectorySharesParts;
  /** Both have what was granted. A tick removes what has gone back in other ways. */
  readonly #directories: Map<LeaseKey, Share> = new Map();
  readonly #names: Map<LeaseKey, HeldName> = new Map();
  readonly #inVain: Runs<{ count: number }> = new Runs(() => ({ count: 0 }));
  /** A run goes on while the directory is shared. */
  readonly #returns: Runs<{ count: number }> = new Runs(() => ({ count: 0 }), contestedMs);
  #cancelTick: (() => void) | null = null;
  #isClosed = false;

  constructor(parts: DirectorySharesParts) {
    this.#parts = parts;
  }

  mayShare(directory: InodeNumber): boolean {
    return guesses.areOn && (this.#inVain.current(directory, this.#parts.clock.monotonicMs())?.count ?? 0) < vainCountMax;
  }

  /** What to ask for with the next name. */
  nextWish(directory: InodeNumber): { readonly isWriter: boolean; readonly withInline: boolean } {
    const share = this.#directories.get(directory);
    return { isWriter: share !== undefined && share.writerLeft-- > 0, withInline: share !== undefined && share.inlineLeft-- > 0 };
  }

  /** A program needs the content of a small file in the directory. */
  missedInline(directory: InodeNumber): void {
    const share = this.#directories.get(directory);
    if (share !== undefined) share.inlineLeft = followingNames;
  }

  /** Before the leases count. */
  granted(leases: readonly GrantedLease[]): void {
    for (const { key, mode } of leases) {
      if (mode === "shared" && !this.#parts.leases.isShared(key)) this.#begin(key);
      else if (isNameKey(key)) this.#names.set(key, { isUsed: true, isChanged: false });
    }
    this.#schedule();
  }

  #begin(directory: LeaseKey): void {
    const nowMs = this.#parts.clock.monotonicMs();
    const keptMs = Math.min(contestedMs, pauseMs * 2 ** this.#returns.note(directory, nowMs).count++);
    this.#directories.set(directory, {
      activeMs: nowMs,
      usedMs: nowMs,
      keptMs,
      changeCount: 0,
      isCollected: false,
      writerLeft: 0,
      inlineLeft: 0,
    });
  }

  /** A call has checked the rights of a directory that this mount shares. */
  passed(directory: InodeNumber): void {
    const share = this.#directories.get(directory);
    if (share !== undefined) share.usedMs = this.#parts.clock.monotonicMs();
  }

  used(nameKey: LeaseKey): void {
    const name = this.#names.get(nameKey);
    if (name !== undefined) name.isUsed = true;
  }

  changed(directory: InodeNumber, nameKey: LeaseKey): void {
    this.#names.set(nameKey, { isUsed: true, isChanged: true });
    const share = this.#directories.get(directory);
    if (share === undefined) return;
    share.activeMs = share.usedMs = this.#parts.clock.monotonicMs();
    share.changeCount++;
    share.writerLeft = followingNames;
  }

  /** A call needs the exact record of a directory that this mount shares. */
  collects(directory: InodeNumber): void {
    const share = this.#directories.get(directory);
    if (share === undefined || share.isCollected) return;
    share.isCollected = true;
    if (share.changeCount < changesMin) this.#inVain.note(directory, this.#parts.clock.monotonicMs()).count++;
    else this.#inVain.end(directory);
  }

  /**
   * Passes the recall on. Who wants a new name wants its file too, and may remove it next. The file
   * goes first, so that the answer for the name can bring it along.
   */
  recalled(recall: Recall, passOn: (recall: Recall) => void): void {
    if (this.#names.get(recall.key)?.isChanged !== true) return passOn(recall);
    runAside(this.#parts.leases.giveBack(this.#parts.filesOf(recall.key), "none").then(() => passOn({ ...recall, mode: "none" })));
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
  }

  #schedule(): void {
    if (this.#directories.size + this.#names.size > 0 && !this.#isClosed)
      this.#cancelTick ??= this.#parts.clock.after(turnMs, () => this.#tick());
  }

  /** What goes back is durable. So no release holds up a command, or the next request for it. */
  #tick(): void {
    const { leases, clock, filesOf, isInUse } = this.#parts;
    const unused: LeaseKey[] = [];
    for (const [key, name] of this.#names) {
      if (!leases.isHeld(key as InodeNumber)) this.#names.delete(key);
      else if (!name.isUsed && !isInUse(key)) unused.push(key);
      name.isUsed = false;
    }
    const nowMs = clock.monotonicMs();
    for (const [key, { activeMs, usedMs, keptMs }] of this.#directories) {
      this.#returns.note(key, nowMs);
      if (!leases.isShared(key)) this.#directories.delete(key);
      else if (nowMs >= Math.min(activeMs + keptMs, usedMs + pauseMs) && !isInUse(key)) leases.stopSharing(key);
    }
    // Other mounts can then read the files without a recall, and this one keeps its caches.
    const files = unused.flatMap((key) => filesOf(key)).filter((ino) => !isInUse(ino));
    runAside(leases.giveBack(files, "read"));
    runAside(leases.giveBack(unused, "none"));
    this.#cancelTick = null;
    this.#schedule();
  }
}
