/**
 * Reads for the page cache that show the kernel a cut by another mount.
 *
 * The kernel lowers its size when such a read comes back short. But it ignores that if the file was
 * invalidated since the request began, and then shows zeros up to its old size.
 * Invariant: such a read succeeds only if it has met no drop, and the lease stays until the kernel
 * has had time for the answer.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Leases } from "../leases/leases.ts";
import { missRecord } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Awaitable } from "../ports/vfs.ts";
import type { KernelPages, PageRequest } from "./kernel-pages.ts";

export interface CutReadsParts {
  readonly clock: Clock;
  readonly leases: Leases;
  readonly kernelPages: KernelPages;
}

/** The thread that waits for the answer may need so long to get a core. */
const holdMs = 100;

export class CutReads {
  readonly #parts: CutReadsParts;

  constructor(parts: CutReadsParts) {
    this.#parts = parts;
  }

  /** Inside a step. `earlierSizeBytes`: that of the file when the request came. */
  run<T>(request: PageRequest, sizeBytes: number, earlierSizeBytes: number, read: () => Awaitable<T>): Awaitable<T> {
    const [{ leases, kernelPages }, { ino }] = [this.#parts, request.pages];
    const cut = kernelPages.cutShownBy(request.pages, sizeBytes, earlierSizeBytes);
    if (cut === "no") return read();
    if (cut === "yes" && leases.isLeaving(ino)) {
      request.hasMetDrop = true;
      missRecord({ kind: "inode", ino, withInline: false }, "read");
    }
    if (cut === "yes" && (request.hasMetDrop === true || kernelPages.isDropping(ino))) {
      // After a read-ahead the kernel asks again, and that read must meet no drop.
      this.#holdThrough(ino, null);
      throw quickError("IO", `another mount has cut inode ${ino} during this read`);
    }
    const result = read();
    kernelPages.knowsEnd(ino);
    this.#holdThrough(ino, result);
    return result;
  }

  #holdThrough(ino: InodeNumber, answer: unknown): void {
    const end = this.#parts.leases.hold(ino, true);
    const endLater = (): void => void this.#parts.clock.after(holdMs, end);
    Promise.resolve(answer).then(endLater, endLater);
  }
}
