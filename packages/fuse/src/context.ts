/**
 * What an operation sees of its session: the Vfs, the replies, and how to answer now or later.
 *
 * Invariant: each request is answered exactly once. An answer that comes by a promise keeps only the request's unique number,
 * since the slot is used again.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Awaitable, Caller, Invalidation, Vfs, VfsWait } from "@cfs/vfs";
import type { DirectWrites } from "./direct-writes.ts";
import type { Presented } from "./encode.ts";
import type { PagePool } from "./direntries.ts";
import type { FailedWrites } from "./failed-writes.ts";
import type { KernelNames } from "./kernel-names.ts";
import type { KernelSizes } from "./kernel-sizes.ts";
import type { ReaderCloses } from "./reader-closes.ts";
import type { Replies } from "./replies.ts";
import type { Request } from "./request.ts";
import type { UnreturnedWrites } from "./unreturned-writes.ts";

/** Writes the reply to `value`. */
export type ReplyWith<T> = (replies: Replies, low: number, upper: number, value: T) => void;

/**
 * Undoes a result that nobody waits for any more. An operation that has one is answered EINTR at once when its caller dies,
 * whatever the Vfs does meanwhile; so only operations that change nothing which the kernel should know have one.
 */
export type Undo<T> = (vfs: Vfs, value: T) => void;

export interface Context {
  readonly vfs: Vfs;
  readonly clock: Clock;
  readonly replies: Replies;
  readonly names: KernelNames;
  readonly sizes: KernelSizes;
  readonly pages: PagePool;
  readonly presented: Presented | null;
  readonly isReadOnly: boolean;
  readonly hasDefaultPermissions: boolean;
  readonly hasWritebackCache: boolean;
  readonly hasExtendedSetxattr: boolean;
  readonly maxReadBytes: number;
  readonly maxWriteBytes: number;
  readonly pageBytes: number;
  readonly folioBytesMax: number;
  /** See `SessionOptions.isCheckingRights`. */
  readonly isCheckingRights: (threadId: number) => boolean;
  /** Its ids may be `unnamedId`, except in requests that make something. */
  caller(request: Request): Caller;
  /** The same with its ids, where they decide what becomes of the set-id bits of `ino`. */
  changer(request: Request, ino: InodeNumber): Caller;
  /** The same with its ids, where a trash records who has removed or replaced a name. */
  remover(request: Request): Caller;
  /** Uid and gid as stored, for those that a user of this mount names. */
  storedUid(uid: number): number;
  storedGid(gid: number): number;
  /** The kernel has judged who may set which inode flag (Linux 5.13). */
  readonly isJudgedForFlags: boolean;
  /** Resolves when the kernel has forgotten, and written back what it held. Few replies may wait for it: docs/internals/fuse.md. */
  invalidate(what: Invalidation): Promise<void>;
  /** The same for everything that the kernel knows. */
  invalidateAll(): Promise<void>;
  /** From now on every call fails with EIO. Null if no program may cause that. */
  readonly shutDown: (() => void) | null;
  readonly directWrites: DirectWrites;
  readonly unreturnedWrites: UnreturnedWrites;
  readonly failedWrites: FailedWrites;
  readonly readerCloses: ReaderCloses;
  answer<T>(request: Request, result: Awaitable<T>, reply: ReplyWith<T>, undo: Undo<T> | null, wait?: Wait): void;
  /** The same, but `convert` gets the result first, even if the reply has to wait. */
  answerAs<T>(request: Request, result: Awaitable<T>, convert: (value: T) => T, reply: ReplyWith<T>, undo: Undo<T> | null): void;
}

/** Tells the Vfs that nobody waits for a request any more. */
export class Wait implements VfsWait {
  /** Whose call must end with any signal, and not only when its thread dies, is answered by the Vfs when it hears of the interrupt. */
  readonly endsWith: "death" | "any signal";
  isInterrupted = false;
  isDirect = false;
  onInterrupt: (() => void) | null = null;

  constructor(endsWith: "death" | "any signal" = "death") {
    this.endsWith = endsWith;
  }

  interrupt(): void {
    if (this.isInterrupted) return;
    this.isInterrupted = true;
    this.onInterrupt?.();
  }
}

export interface Operation {
  readonly name: string;
  /** Fixed part of the body; a shorter request is answered EINVAL. */
  readonly bodyBytesMin: number;
  /** Refused with EROFS on a read-only mount. */
  readonly mutates: boolean;
  readonly run: (context: Context, request: Request) => void;
}

/** Nothing to undo, yet a caller that dies need not wait. */
export function undoNothing(): void {}
