/** When a read sets the access time of a file or directory, and when the server gets that time. */
import type { InodeNumber } from "@cfs/core";
import type { Inode, Moment } from "@cfs/namespace";
import type { CachedInode } from "../cache/inode-cache.ts";
import type { LazyAtimes } from "../cache/lazy-atimes.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { atimeUpdateOf, isAtimeDue, readTimeOf } from "../kernel/attributes.ts";
import type { AtimeMode } from "../kernel/attributes.ts";
import type { Leases } from "../leases/leases.ts";
import type { Awaitable } from "../ports/vfs.ts";
import { DirectoryAtimes } from "./directory-atimes.ts";
import type { DirectoryAtimesParts } from "./directory-atimes.ts";

export interface AccessTimesParts extends Omit<DirectoryAtimesParts, "send"> {
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly attempts: Attempts;
  readonly leases: Leases;
  readonly lazyAtimes: LazyAtimes;
}

export interface AccessTimesOptions {
  readonly atime: AtimeMode;
  readonly hasDirectoryAtime: boolean;
  readonly hasLazyAtimes: boolean;
}

export class AccessTimes {
  readonly directories: DirectoryAtimes;
  readonly #state: PartialState;
  readonly #commands: CommandRunner;
  readonly #attempts: Attempts;
  readonly #leases: Leases;
  readonly #lazyAtimes: LazyAtimes;
  readonly #options: AccessTimesOptions;

  constructor(parts: AccessTimesParts, options: AccessTimesOptions) {
    this.#state = parts.state;
    this.#commands = parts.commands;
    this.#attempts = parts.attempts;
    this.#leases = parts.leases;
    this.#lazyAtimes = parts.lazyAtimes;
    this.#options = options;
    this.directories = new DirectoryAtimes({ ...parts, send: (inode) => this.send(inode) });
  }

  touch(inode: Inode): void {
    if (!this.isDue(inode) || !this.#leases.allows(inode.ino, true)) return;
    const now = readTimeOf(inode, this.#commands.now());
    const isKept = this.#options.hasLazyAtimes
      ? this.#lazyAtimes.keep(inode, now)
      : inode.kind === "directory" && this.directories.hold(inode, now);
    if (isKept) return;
    this.#lazyAtimes.drop(inode.ino);
    this.#apply(inode, now);
  }

  #apply(inode: Inode, atime: Moment): void {
    const cached = this.#state.peekInode(inode.ino) as CachedInode;
    const { changeSeq, version, plan } = cached;
    this.#commands.apply(atimeUpdateOf(inode, atime));
    cached.changeSeq = changeSeq;
    cached.version = version;
    cached.plan = plan;
  }

  /** The mode of the mount asks for a new access time, and no other mount may read the inode. */
  isDue(inode: Inode): boolean {
    const { atime, hasDirectoryAtime } = this.#options;
    if (atime === "noatime" || this.#commands.isReadOnly || (inode.kind === "directory" && !hasDirectoryAtime)) return false;
    return this.#leases.mayChange(inode.ino) && isAtimeDue(this.#lazyAtimes.shown(inode), atime, this.#commands.now());
  }

  /** Inside a step: the server gets an access time that only this mount knows. */
  send(inode: Inode): void {
    const { ino } = inode;
    const atime = inode.nlink > 0 ? this.#lazyAtimes.of(inode) : null;
    if (atime !== null) this.#leases.mustAllowChange(ino);
    this.#lazyAtimes.drop(ino);
    if (atime !== null) this.#apply(inode, atime);
  }

  /** As `send`, outside a step. */
  sendOf(ino: InodeNumber): Awaitable<void> {
    if (!this.#lazyAtimes.has(ino)) return undefined;
    return this.#attempts.run(() => {
      const inode = this.#state.inode(ino);
      if (inode === null) this.#lazyAtimes.drop(ino);
      else this.send(inode);
      this.#state.settle();
    });
  }

  async sendAll(): Promise<void> {
    this.directories.sendAll();
    for (const ino of this.#lazyAtimes.inodes) await this.sendOf(ino);
  }
}
