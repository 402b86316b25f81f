/**
 * Changes that are answered only when they are durable: what mount(8) promises with dirsync and
 * sync, and open(2) with O_SYNC. So is any change that would not outlive this process, and any
 * that a sync(2) or an umount(2) would miss.
 *
 * A caller that dies meanwhile is answered at once, and not with EINTR: the change is made, the
 * kernel has to know of it, and nobody hears the promise. A change of names that still waits for
 * the server is withdrawn instead, in every kind of mount.
 */
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, Vfs } from "@cfs/vfs";
import { Wait } from "./context.ts";
import { opcode, openFlag } from "./protocol.ts";

/**
 * Changes of names, or all but the bytes of files: the kernel sends an FSYNC after each write(2) of
 * a mount with sync.
 */
export type Awaited = "none" | "names" | "all";

const names: ReadonlySet<number> = new Set([
  opcode.create,
  opcode.mknod,
  opcode.mkdir,
  opcode.symlink,
  opcode.link,
  opcode.unlink,
  opcode.rmdir,
  opcode.rename,
  opcode.rename2,
]);
const ofAttributes: ReadonlySet<number> = new Set([opcode.setattr, opcode.setxattr, opcode.removexattr]);
const all: ReadonlySet<number> = new Set([
  ...names,
  opcode.tmpfile,
  opcode.open,
  ...ofAttributes,
  opcode.fallocate,
  opcode.copyFileRange,
  opcode.copyFileRange64,
]);

export interface AwaitRules {
  readonly awaited: Awaited;
  readonly missesSyncs: boolean;
  readonly areChangesKept: (() => boolean) | null;
  readonly writebackCache: boolean;
}

/** A program learns at the close that its writes are lost. With that cache no FLUSH comes. */
function mustBeKept(code: number, { areChangesKept, writebackCache }: AwaitRules): boolean {
  return areChangesKept !== null && (all.has(code) || code === (writebackCache ? opcode.write : opcode.flush));
}

interface Change {
  readonly opcode: number;
  readonly ino: InodeNumber;
  /** Of the body. */
  u32(offsetBytes: number): number;
}

/** The changes of a file that is open for writing share one wait, that of its close. */
function standsForSync(vfs: Vfs, request: Change, { missesSyncs, writebackCache }: AwaitRules): boolean {
  if (!missesSyncs) return false;
  const code = request.opcode;
  if (writebackCache) return all.has(code) || code === opcode.write;
  if (code === opcode.flush) return vfs.isOpenForWriting(request.ino);
  if (code === opcode.create || code === opcode.open) return (request.u32(0) & openFlag.accessMode) === openFlag.readOnly;
  return names.has(code) || (ofAttributes.has(code) && !vfs.isOpenForWriting(request.ino));
}

function isAwaited(code: number, awaited: Awaited): boolean {
  return awaited !== "none" && (awaited === "all" ? all : names).has(code);
}

/**
 * How the answer to a change waits; null when it only waits for its result, whatever happens.
 * `call` is what the Vfs returned, and `result` what the session made of it.
 */
export function waitOfChange<T>(
  vfs: Vfs,
  request: Change,
  rules: AwaitRules,
  call: Awaitable<unknown>,
  result: Awaitable<T>,
): AwaitedChange<T> | null {
  const mustBeDurable = isAwaited(request.opcode, rules.awaited) || standsForSync(vfs, request, rules);
  const isKept = mustBeKept(request.opcode, rules) ? rules.areChangesKept : null;
  const mayBeWithdrawn = call instanceof Promise && names.has(request.opcode);
  // Whether a change finds space shows only when it is made.
  const mayBeLost = isKept !== null && (call instanceof Promise || !isKept());
  if (!mustBeDurable && !mayBeWithdrawn && !mayBeLost) return null;
  const ino = mustBeDurable || mayBeLost ? request.ino : undefined;
  const change = new AwaitedChange(result, () => (mustBeDurable || isKept?.() === false ? vfs.whenDurable(ino) : undefined));
  if (mayBeWithdrawn) change.onInterrupt = () => vfs.withdraw(call);
  return change;
}

export class AwaitedChange<T> extends Wait {
  readonly result: Promise<T>;

  constructor(change: Awaitable<T>, whenDurable: () => Awaitable<void>) {
    super();
    this.result = this.#settle(change, whenDurable);
  }

  async #settle(change: Awaitable<T>, whenDurable: () => Awaitable<void>): Promise<T> {
    const value = await change;
    if (!this.isInterrupted) {
      const { promise: left, resolve } = Promise.withResolvers<void>();
      this.onInterrupt = resolve;
      await Promise.race([whenDurable(), left]);
    }
    return value;
  }
}
