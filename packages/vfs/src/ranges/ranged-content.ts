/**
 * Writes and reads of a file on which this mount has no lease, because several mounts write it.
 *
 * Invariant: the kernel has no page from such a call. So a range need not be aligned.
 */
import type { CfsError, InodeNumber } from "@cfs/core";
import { fileSizeMax, touchShared } from "@cfs/namespace";
import type { Write } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import type { SpaceGate, SpaceQuestion } from "../commands/space-gate.ts";
import type { WriteRuns } from "../commands/write-runs.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import type { RangeQuestion, WrittenPages } from "../kernel/written-pages.ts";
import type { Remote } from "../ports/remote.ts";
import type { Awaitable, ReadResult, VfsWait, WriteOptions } from "../ports/vfs.ts";
import type { QuotaGate } from "../quotas/quota-gate.ts";
import type { RangeLeases } from "./range-leases.ts";

export interface RangedContentParts {
  readonly rangeLeases: RangeLeases;
  readonly remote: Pick<Remote, "read">;
  readonly commands: Pick<CommandRunner, "now">;
  readonly state: Pick<PartialState, "inode">;
  readonly attempts: Attempts;
  readonly runs: WriteRuns;
  readonly space: SpaceGate;
  readonly quotas: QuotaGate;
  readonly writtenPages: WrittenPages;
  readonly durability: Pick<Durability, "spaceLeftBytes" | "whenDurable">;
  readonly lastErrorOf: (ino: InodeNumber) => CfsError | null;
}

/** Other mounts can use up so much while a write waits for its group. */
const shortBytes = 256 << 20;

const plain = { type: "write", source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, isShared: true } as const;

export class RangedContent {
  readonly #parts: RangedContentParts;
  #beforeRun = { ctimeSec: 0, ctimeNsec: 0 };

  constructor(parts: RangedContentParts) {
    this.#parts = parts;
  }

  /** Inside a step, for a write that does not append. False if it needs the lease. */
  write(file: FileHandle, offsetBytes: number, data: Uint8Array, options: WriteOptions, question: SpaceQuestion & RangeQuestion): boolean {
    const { rangeLeases, commands, runs, space, quotas, writtenPages } = this.#parts;
    if (options.fromPageCache || options.needsLease === true || file.guard !== undefined || offsetBytes + data.length > fileSizeMax)
      return false;
    const inode = rangeLeases.cover(file, offsetBytes, data.length, question);
    if (inode === null) return false;
    const range = { ino: file.ino, offsetBytes, lengthBytes: data.length };
    if (options.fillsPages === true) writtenPages.mustBeGone(range, question);
    space.check(data.length, question, range);
    const charge = quotas.checkContent(inode, data.length, { ...range, question });
    const mark = this.isSpaceShort && ({ mayFail: true } as const);
    const command: Write = { ...plain, ...range, ...mark, caller: options.caller ?? file.caller, time: commands.now() };
    const isJoined = runs.apply(command, data, { inode, missingBytes: rangeLeases.noteWrite(file, offsetBytes, data.length) });
    charge?.();
    // The next write has this as its basis, in case that it comes late.
    inode.sizeBytes = Math.max(inode.sizeBytes, offsetBytes + data.length);
    // The server sets the times once for a whole run.
    if (isJoined) Object.assign(inode, this.#beforeRun);
    else this.#beforeRun = { ctimeSec: inode.ctimeSec, ctimeNsec: inode.ctimeNsec };
    touchShared(inode, command);
    return true;
  }

  get isSpaceShort(): boolean {
    return this.#parts.durability.spaceLeftBytes < shortBytes;
  }

  /**
   * All writers count on the same last free bytes, and only the server can say who gets them. So
   * the write fails itself, and not a later fsync. `isRanged` is known when `written` has settled.
   */
  async whenAccepted(ino: InodeNumber, written: Awaitable<number>, isRanged: () => boolean): Promise<number> {
    const { durability, lastErrorOf } = this.#parts;
    const earlier = lastErrorOf(ino);
    const count = await written;
    if (!isRanged()) return count;
    await durability.whenDurable((change) => change.ino === ino);
    const error = lastErrorOf(ino);
    if (error !== null && error !== earlier) throw error;
    return count;
  }

  /** One rank may sync a header that describes the records of all. `own` waits for its commands. */
  sync(ino: InodeNumber, own: Awaitable<void>): Awaitable<void> {
    const { rangeLeases, attempts, state } = this.#parts;
    if (!rangeLeases.mayLackWrites(ino)) return own;
    const others = rangeLeases.collectAll(ino).then((isThere) => (isThere ? undefined : attempts.run(() => void state.inode(ino))));
    return Promise.all([own, others]).then(() => undefined);
  }

  /** Returns null, or resolves with null, if the read needs the lease. */
  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult | null> | null {
    const { rangeLeases, remote } = this.#parts;
    const endBytes = offsetBytes + lengthBytes;
    if (wait?.isDirect !== true || lengthBytes === 0 || endBytes > fileSizeMax || !rangeLeases.mayCollect(ino, endBytes)) return null;
    return rangeLeases
      .collect(ino, offsetBytes, lengthBytes)
      .then((isThere) => (isThere ? remote.read(ino, offsetBytes, lengthBytes, wait) : null));
  }
}
