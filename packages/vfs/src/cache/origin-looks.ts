/**
 * Lets the server bring a directory of an origin up to date before a call uses it
 * (docs/internals/origins.md). The server changes it under leases, so the call waits without any.
 *
 * Invariant: no call takes a name for missing, or a listing for whole, while its directory is
 * unlisted. Only the bucket's own word on that one name counts then.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { hasOrigin, hasWriteBack, isBacked, isLocal, isOriginTop, isUnlisted } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { mustWait } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Remote } from "../ports/remote.ts";
import type { PartialState } from "./partial-state.ts";

export interface OriginLooksParts {
  readonly remote: Pick<Remote, "lookAtOrigin">;
  readonly state: () => PartialState;
  readonly clock: Pick<Clock, "monotonicMs">;
}

const rememberedMax = 65_536;
/** An answer counts at least so long, or a slow step would ask for ever. */
const answerMsMin = 500;
const unmarked = { xattrNames: [] };

export class OriginLooks {
  readonly #parts: OriginLooksParts;
  /** Up to when an answer counts. The key is an inode, with a name if that was asked for. */
  readonly #untilMs = new RecentMap<InodeNumber | string, number>(rememberedMax);
  readonly #underWay = new Map<InodeNumber | string, Promise<void>>();

  constructor(parts: OriginLooksParts) {
    this.#parts = parts;
  }

  /** Inside a step that opens the inode. */
  beforeOpen(inode: Inode): void {
    if (!hasOrigin(inode) || isLocal(inode)) return;
    const ino = this.#directoryOf(inode);
    // A kernel then looks the name up again, and finds the new version.
    if (inode.nlink === 0) throw quickError("STALE_HANDLE", "its object has been replaced or deleted");
    if (isUnlisted(inode) || this.#leftMs(ino) <= 0) mustWait(() => this.#ask(ino, null, inode.ino), true);
  }

  /** Inside a step that looks the name up. */
  beforeLookup(directory: Inode, name: Name): void {
    if (!hasOrigin(directory)) return;
    if (!isUnlisted(directory)) return this.beforeOpen(directory);
    const { ino } = directory;
    if (this.#parts.state().dirent(ino, name) === null && this.#leftMs(`${ino}/${name}`) <= 0) mustWait(() => this.#ask(ino, name), true);
  }

  /** Inside a change that makes, replaces or removes the name. */
  beforeChange(parent: InodeNumber, name: Name, mayRemove = false): void {
    const state = this.#parts.state();
    // Without the directory the step runs again.
    if (!hasWriteBack(state.peekInode(parent)?.inode ?? unmarked)) return;
    const directory = state.rights(parent);
    if (directory?.kind !== "directory" || directory.nlink === 0) return;
    this.beforeLookup(directory, name);
    const dirent = mayRemove ? state.dirent(parent, name) : null;
    const victim = dirent?.kind === "directory" ? state.rights(dirent.ino) : null;
    if (victim !== null && isUnlisted(victim)) this.beforeOpen(victim);
  }

  /**
   * Inside a change that keeps some bytes of the file. A server may evict those of a backed one.
   */
  beforeWrite(inode: Inode): void {
    if (hasWriteBack(inode) && isBacked(inode) && inode.hasExtents)
      mustWait(async () => void (await this.#answer(inode.ino, null, true)), true);
  }

  /** The bucket had no such directory when its parent was listed. */
  madeDirectory(inode: Inode): void {
    if (hasWriteBack(inode)) this.#trust(inode.ino, this.#leftMs(inode.parent as InodeNumber));
  }

  /** Clients of NFS notice a change only by attributes. They get it with their next question. */
  noteUse(inode: Inode): void {
    if (!hasOrigin(inode) || isUnlisted(inode) || inode.nlink === 0) return;
    const ino = this.#directoryOf(inode);
    if (this.#leftMs(ino) > 0) return;
    // The next call that needs the answer asks again, and reports the error.
    this.#ask(ino, null, inode.ino).catch(() => undefined);
  }

  /** A read has failed. The server may be replacing the file, and the next open waits for that. */
  doubt(ino: InodeNumber): void {
    const inode = this.#parts.state().peekInode(ino)?.inode;
    if (inode && hasOrigin(inode)) this.#untilMs.delete(this.#directoryOf(inode));
  }

  /** How long a kernel may keep the name of the inode. Its next lookup then counts as a use. */
  entryMs(inode: Inode): number {
    if (!hasOrigin(inode) || isOriginTop(inode)) return Infinity;
    return Math.max(answerMsMin, this.#leftMs(inode.parent || this.#directoryOf(inode)));
  }

  /** How long a kernel may keep that the directory lacks a name. */
  missingNameMs(ino: InodeNumber): number {
    const inode = this.#parts.state().peekInode(ino)?.inode;
    if (!inode || !hasOrigin(inode)) return Infinity;
    return isUnlisted(inode) ? 0 : Math.max(0, this.#leftMs(ino));
  }

  /** A file stands for itself if the mount has found it without its directory. */
  #directoryOf({ ino, kind }: Inode): InodeNumber {
    return (kind === "file" && this.#parts.state().peekInode(ino)?.parent) || ino;
  }

  #leftMs(key: InodeNumber | string): number {
    return Math.floor((this.#untilMs.get(key) ?? -Infinity) - this.#parts.clock.monotonicMs());
  }

  #trust(key: InodeNumber | string, validMs: number): void {
    this.#untilMs.set(key, this.#parts.clock.monotonicMs() + Math.max(answerMsMin, validMs));
  }

  /** For a file (`about`), the server does not wait until a loading directory is whole. */
  #ask(directory: InodeNumber, name: Name | null, about: InodeNumber = directory): Promise<void> {
    const key = name === null ? directory : `${directory}/${name}`;
    let asking = this.#underWay.get(key);
    if (asking === undefined) {
      asking = this.#answer(about, name)
        .then((validMs) => this.#trust(key, validMs))
        .finally(() => this.#underWay.delete(key));
      this.#underWay.set(key, asking);
    }
    return asking;
  }

  /** The server answers within seconds, also if it has only got further. */
  async #answer(ino: InodeNumber, name: Name | null, isForWrite = false): Promise<number> {
    const { remote } = this.#parts;
    if (remote.lookAtOrigin === undefined) throw new CfsError("IO", "this directory shows a bucket, which only a server can read");
    for (;;) {
      const validMs = await remote.lookAtOrigin(ino, name, isForWrite);
      if (validMs !== null) return validMs;
    }
  }
}
