/**
 * Lets somebody else answer the reads of a handle, for a short time.
 *
 * Invariant: a permit is revoked in the synchronous step in which the record of its inode changes
 * or goes, in which a lock on it is lost, in which it gets a writer, or in which a read shows a
 * cut. The record goes before its lease does. The taker itself ends a permit when the leases run
 * out, and fills no more pages once the kernel is told to forget the file.
 */
import type { InodeNumber } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import { openNoAtime } from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import type { Entries } from "../kernel/entries.ts";
import type { Leases } from "../leases/leases.ts";
import type { FileVersion } from "../ports/remote.ts";
import type { FileContent } from "./file-content.ts";
import type { LoadMeter } from "./load-meter.ts";

export interface ReadPermit {
  readonly handle: number;
  readonly version: FileVersion;
  readonly sizeBytes: number;
  /** Also reads for the page cache. A writer needs to know each of those (written-pages.ts). */
  readonly fillsPages: boolean;
  /** Counts a read for `cfs top`. */
  count(lengthBytes: number): void;
  /** The taker gets a new permit, if a read of the handle would bring one now. */
  renew(): void;
}

export interface PermitTaker {
  wants(version: FileVersion): boolean;
  permit(permit: ReadPermit): void;
  /** Null: of all files. */
  revoke(ino: InodeNumber | null): void;
}

export interface ReadPermitsParts {
  readonly state: PartialState;
  readonly attempts: Pick<Attempts, "gate">;
  readonly leases: Pick<Leases, "isHeld" | "isRecalled">;
  readonly content: Pick<FileContent, "atimes" | "reads">;
  readonly entries: Pick<Entries, "isOpenForWriting" | "onWriter">;
  readonly load: LoadMeter;
  /** The handle is open, has lost no lock, and does not read through a cache on a disk. */
  readonly readsPlainly: (file: FileHandle) => boolean;
}

export class ReadPermits {
  taker: PermitTaker | null = null;
  readonly #parts: ReadPermitsParts;

  constructor(parts: ReadPermitsParts) {
    this.#parts = parts;
    parts.state.watchInodes((ino) => this.taker?.revoke(ino));
    parts.entries.onWriter = parts.content.reads.cuts.onHold = (ino) => this.taker?.revoke(ino);
  }

  /** The handle has begun a read, now or earlier. */
  offer(file: FileHandle): void {
    const { handle, ino, flags, caller, hasCached } = file;
    const { state, attempts, leases, content, entries, load, readsPlainly } = this.#parts;
    const version = state.peekInode(ino);
    if (!version?.inode || this.taker?.wants(version) !== true || !readsPlainly(file)) return;
    if (attempts.gate !== null || !leases.isHeld(ino) || leases.isRecalled(ino) || content.reads.cuts.isHolding(ino)) return;
    if ((flags & openNoAtime) === 0 && content.atimes.isDue(version.inode)) return;
    const count = (lengthBytes: number): void => load.counting?.reading(caller, ino, { lengthBytes, parts: [], release: () => undefined });
    const fillsPages = hasCached === true && !entries.isOpenForWriting(ino);
    this.taker.permit({ handle, version, sizeBytes: version.inode.sizeBytes, fillsPages, count, renew: () => this.offer(file) });
  }
}
