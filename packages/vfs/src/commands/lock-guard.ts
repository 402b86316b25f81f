/**
 * Stops the commands that rely on a lock, when that lock is lost.
 *
 * A lost lock only fails the reads and writes of its own file. The S3 gateway uses one to order
 * changes of other files.
 * Invariant: the check runs in the step of each command, and again when a late one is redone. So no
 * pause of the process lets such a command come behind the work of the next holder.
 */
import { CfsError } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";

export type NeedsLock = (command: ClientCommand) => boolean;

export class LockGuard {
  /** By handle. */
  readonly #guarded: Map<number, NeedsLock> = new Map();
  readonly #lost: Map<number, NeedsLock> = new Map();

  /**
   * From the loss of a lock of the handle until the disposal, these commands fail for all callers
   * of the vfs. Dispose only when the work under the lock is durable or has failed.
   */
  guard(handle: number, needsLock: NeedsLock): Disposable {
    this.#guarded.set(handle, needsLock);
    return {
      [Symbol.dispose]: () => {
        this.#guarded.delete(handle);
        this.#lost.delete(handle);
      },
    };
  }

  lose(handle: number): void {
    const needsLock = this.#guarded.get(handle);
    if (needsLock !== undefined) this.#lost.set(handle, needsLock);
  }

  check(command: ClientCommand): void {
    if (this.#lost.size === 0) return;
    for (const needsLock of this.#lost.values())
      if (needsLock(command)) throw new CfsError("AGAIN", "this client has lost a lock while it was silent; repeat the request");
  }
}
