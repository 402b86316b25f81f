/**
 * What the flags immutable and append-only (chattr(1)) forbid for content and attributes, for
 * everybody; the namespace judges names and extended attributes (namespace, inode-flags.ts).
 *
 * A file may be open for writing when it becomes immutable. From then on write(2) is refused like
 * all else. What still comes from a kernel's page cache was stored through a map, which no kernel
 * can refuse for us: it is refused here, and the kernel forgets it. Where it makes the file longer
 * it comes from a write(2) that had begun before, and is taken.
 * A file that is opened while it is append-only gets each write as it was made (`mustSeeWrites`),
 * so that only its end can be written. Whoever had it open before may write anywhere, as on a local
 * file system.
 * Source: may_open() in fs/namei.c, notify_change(), vfs_fallocate(), generic_copy_file_checks(),
 * ext4_setattr(), ext4_write_checks().
 */
import type { InodeNumber } from "@cfs/core";
import { hasOrigin, hasWriteBack, isAppendOnly, isImmutable, isRetained, isSealed } from "@cfs/namespace";
import type { Allocate, Inode } from "@cfs/namespace";
import { openAccessMask, openAppend, openTruncate } from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import type { Entries } from "../kernel/entries.ts";
import { quickError } from "../ports/quick-error.ts";
import type { AttributeChange } from "../ports/vfs.ts";

function refuse(inode: Inode): never {
  if (isRetained(inode)) throw quickError("NOT_PERMITTED", "it is locked by retention");
  throw quickError("NOT_PERMITTED", `it is ${isImmutable(inode) ? "immutable" : "append-only"} (lsattr, chattr)`);
}

export class Seals {
  readonly #entries: Pick<Entries, "hasCachedWriter">;
  /** A kernel's page cache holds what was refused. */
  onRefusedPages: (ino: InodeNumber) => void = () => {};

  constructor(entries: Pick<Entries, "hasCachedWriter">) {
    this.#entries = entries;
  }

  /** For a change of its bytes or its names. */
  judgeOrigin(inode: Inode): void {
    if (hasOrigin(inode) && !hasWriteBack(inode)) throw quickError("READ_ONLY", "it shows a bucket, which cfs does not change");
  }

  judgeOpen(inode: Inode, flags: number): void {
    const isTruncating = (flags & openTruncate) !== 0;
    if ((flags & openAccessMask) === 0 && !isTruncating) return;
    this.judgeOrigin(inode);
    if (isSealed(inode) && (isImmutable(inode) || isTruncating || (flags & openAppend) === 0)) refuse(inode);
  }

  judgeChange(inode: Inode, change: AttributeChange): void {
    if (!isSealed(inode)) return;
    const { mode, uid, gid, sizeBytes, atime = "now", mtime = "now" } = change;
    const isOfTimes = mode === undefined && uid === undefined && gid === undefined && sizeBytes === undefined;
    if (isOfTimes && change.isFromCache === true) return;
    // With a write-back cache the kernel says mtime itself, also for "now".
    const isTouch = isOfTimes && atime === "now" && (mtime === "now" || change.ctime !== undefined);
    if (isImmutable(inode) || !isTouch) refuse(inode);
  }

  judgeWrite(inode: Inode, file: FileHandle, offsetBytes: number, lengthBytes: number, isFromPageCache: boolean): void {
    if (!isSealed(inode)) return;
    if (isFromPageCache) {
      const mayBe = isImmutable(inode) ? offsetBytes + lengthBytes > inode.sizeBytes : this.#entries.hasCachedWriter(inode.ino);
      if (mayBe && !isRetained(inode)) return;
      this.onRefusedPages(inode.ino);
      refuse(inode);
    }
    if (isImmutable(inode) || (file.mustSeeWrites && offsetBytes < inode.sizeBytes)) refuse(inode);
  }

  judgeAllocate(inode: Inode, action: Allocate["action"]): void {
    if (isImmutable(inode) || (isAppendOnly(inode) && action !== "reserve")) refuse(inode);
  }

  judgeCopyTo(inode: Inode): void {
    if (isSealed(inode)) refuse(inode);
  }
}
