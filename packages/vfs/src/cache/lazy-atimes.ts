/**
 * Access times that only this mount knows yet, for the option lazytime of mount(8): a read then
 * costs no command.
 *
 * They are sent when the file is synced or its attributes change, a day after the first of them,
 * and at the end of the mount. Past the most that are kept a new one is sent at once.
 * Invariant: what this mount tells of an inode is the time here, if there is one. A time
 * that another mount has set since replaces it.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Inode, Moment } from "@cfs/namespace";

/** About 1 MiB of memory. */
const countMax = 10_000;
const waitMsMax = 86_400_000;

interface Kept {
  readonly atime: Moment;
  /** The access time that the inode had then. */
  readonly stored: Moment;
}

export class LazyAtimes {
  readonly #clock: Clock;
  readonly #kept: Map<InodeNumber, Kept> = new Map();
  #cancelDue: (() => void) | null = null;
  /** Hears that times have waited for a day. */
  onDue: () => void = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get inodes(): readonly InodeNumber[] {
    return [...this.#kept.keys()];
  }

  /** The inode with the access time that is true on this mount. */
  shown(inode: Inode): Inode {
    const atime = this.of(inode);
    return atime === null ? inode : { ...inode, atimeSec: atime.sec, atimeNsec: atime.nsec };
  }

  /** False when it has to be sent instead. */
  keep({ ino, atimeSec, atimeNsec }: Inode, atime: Moment): boolean {
    if (this.#kept.size >= countMax && !this.#kept.has(ino)) return false;
    this.#kept.set(ino, { atime, stored: { sec: atimeSec, nsec: atimeNsec } });
    this.#cancelDue ??= this.#clock.after(waitMsMax, () => {
      this.#cancelDue = null;
      this.onDue();
    });
    return true;
  }

  /** Null when the inode has the right time. */
  of({ ino, atimeSec, atimeNsec }: Inode): Moment | null {
    const kept = this.#kept.size === 0 ? undefined : this.#kept.get(ino);
    return kept?.stored.sec === atimeSec && kept.stored.nsec === atimeNsec ? kept.atime : null;
  }

  has(ino: InodeNumber): boolean {
    return this.#kept.has(ino);
  }

  drop(ino: InodeNumber): void {
    this.#kept.delete(ino);
  }

  close(): void {
    this.#cancelDue?.();
    this.#cancelDue = null;
  }
}
