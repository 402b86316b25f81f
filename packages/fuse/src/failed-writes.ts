/**
 * Recognizes the truncate that the kernel sends by itself after a failed direct write.
 *
 * If such a write would have extended the file, the kernel cuts the file back to the size that it
 * knows (fuse_direct_IO in fs/fuse/file.c). That would remove what other mounts have added. The
 * request looks exactly like that of ftruncate(2), so /proc has to show where its thread is. Where
 * it cannot, the first truncate of a handle below the end of a failed write counts as the kernel's.
 * The kernel ignores an error there, and a program gets to see it.
 */
import type { Awaitable } from "@cfs/vfs";

export class FailedWrites {
  readonly #isInWrite: (threadId: number) => boolean | null;
  /** By handle: the furthest end of a direct write that has failed since its last truncate. */
  readonly #ends: Map<number, number> = new Map();

  constructor(isInWrite: (threadId: number) => boolean | null) {
    this.#isInWrite = isInWrite;
  }

  /** Runs a direct write. */
  watch(handle: number, endBytes: number, write: () => Awaitable<number>): Awaitable<number> {
    const fail = (reason: unknown): never => {
      this.#ends.set(handle, Math.max(endBytes, this.#ends.get(handle) ?? 0));
      throw reason;
    };
    try {
      const written = write();
      return written instanceof Promise ? written.catch(fail) : written;
    } catch (reason) {
      return fail(reason);
    }
  }

  /** Call it for each truncate of a handle. `isShared`: the kernel's size may be an old one. */
  isHarmful(handle: number, threadId: number, sizeBytes: number, isShared: boolean): boolean {
    const followsFailure = sizeBytes < (this.#ends.get(handle) ?? 0);
    this.#ends.delete(handle);
    return isShared && (this.#isInWrite(threadId) ?? followsFailure);
  }

  released(handle: number): void {
    this.#ends.delete(handle);
  }
}
