/**
 * Lets somebody else answer the reads of a handle that pass by the page cache, for a short time.
 *
 * Invariant: a permit is revoked in the synchronous step in which the record of its inode changes
 * or goes, or in which a lock on it is lost. The record goes before its lease does. The taker
 * itself ends a permit when the leases run out.
 */
import type { InodeNumber } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Leases } from "../leases/leases.ts";
import type { LoadMeter } from "../load-meter.ts";
import type { FileVersion } from "../remote.ts";
import type { FileContent } from "./file-content.ts";
import { openNoAtime } from "./handles.ts";
import type { FileHandle } from "./handles.ts";

export interface ReadPermit {
  readonly handle: number;
  readonly version: FileVersion;
  readonly sizeBytes: number;
  /** Counts a read for `cfs top`. */
  count(lengthBytes: number): void;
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
  readonly content: Pick<FileContent, "isAtimeDue">;
  readonly load: LoadMeter;
}

export class ReadPermits {
  taker: PermitTaker | null = null;
  readonly #parts: ReadPermitsParts;

  constructor(parts: ReadPermitsParts) {
    this.#parts = parts;
    parts.state.watchInodes((ino) => this.taker?.revoke(ino));
  }

  /** A read of the handle has begun, and its lock is not lost. */
  offer({ handle, ino, flags, caller }: FileHandle): void {
    const { state, attempts, leases, content, load } = this.#parts;
    const version = state.peekInode(ino);
    if (!version?.inode || this.taker?.wants(version) !== true) return;
    if (attempts.gate !== null || !leases.isHeld(ino) || leases.isRecalled(ino)) return;
    if ((flags & openNoAtime) === 0 && content.isAtimeDue(version.inode)) return;
    const count = (lengthBytes: number): void => load.counting?.reading(caller, ino, { lengthBytes, parts: [], release: () => undefined });
    this.taker.permit({ handle, version, sizeBytes: version.inode.sizeBytes, count });
  }
}
