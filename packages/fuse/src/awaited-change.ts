/**
 * Changes that are answered only when they are durable: what mount(8) promises with dirsync and
 * sync, and open(2) with O_SYNC.
 *
 * A caller that dies meanwhile is answered at once, and not with EINTR: the change is made, the
 * kernel has to know of it, and nobody hears the promise. A change of names that still waits for
 * the server is withdrawn instead, in every kind of mount.
 */
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, Vfs } from "@cfs/vfs";
import { Wait } from "./context.ts";
import { opcode } from "./protocol.ts";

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
const all: ReadonlySet<number> = new Set([
  ...names,
  opcode.tmpfile,
  opcode.open,
  opcode.setattr,
  opcode.setxattr,
  opcode.removexattr,
  opcode.fallocate,
  opcode.copyFileRange,
  opcode.copyFileRange64,
]);

function isAwaited(code: number, awaited: Awaited): boolean {
  return awaited !== "none" && (awaited === "all" ? all : names).has(code);
}

/**
 * How the answer to a change waits; null when it only waits for its result, whatever happens.
 * `call` is what the Vfs returned, and `result` what the session made of it.
 */
export function waitOfChange<T>(
  vfs: Vfs,
  request: { readonly opcode: number; readonly ino: InodeNumber },
  awaited: Awaited,
  call: Awaitable<unknown>,
  result: Awaitable<T>,
): AwaitedChange<T> | null {
  const mustBeDurable = isAwaited(request.opcode, awaited);
  const mayBeWithdrawn = call instanceof Promise && names.has(request.opcode);
  if (!mustBeDurable && !mayBeWithdrawn) return null;
  const ino = mustBeDurable ? request.ino : undefined;
  const change = new AwaitedChange(result, () => (mustBeDurable ? vfs.whenDurable(ino) : undefined));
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
