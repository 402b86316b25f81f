/**
 * Reads for the page cache that show the kernel a cut by another mount.
 *
 * The kernel lowers its size when such a read comes back short. But it ignores that if the file was
 * invalidated since the request began, or if an AIO has ended. It then shows zeros up to its old
 * size. An AIO looks like any direct read.
 * Invariant: such a read succeeds only if it has met no drop, or reads a write back. Until the
 * kernel has had time for the answer, the lease stays and the answers to direct reads wait.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { Leases } from "../leases/leases.ts";
import { missRecord } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Awaitable } from "../ports/vfs.ts";
import type { KernelPages, PageRequest } from "./kernel-pages.ts";

export interface CutReadsParts {
  readonly clock: Clock;
  readonly leases: Leases;
  readonly kernelPages: KernelPages;
  readonly state: Pick<PartialState, "peekInode">;
}

/** The thread that waits for the answer may need so long to get a core. */
const holdMs = 100;
/** Waiting AIOs can fill the queue of the kernel, and so block the read that they wait for. */
const directWaitMsMax = 1_000;

export class CutReads {
  readonly #parts: CutReadsParts;
  /** By file: resolves when its holds have ended. */
  readonly #holds: Map<InodeNumber, Promise<unknown>> = new Map();
  /** From now on nobody else may answer direct reads of the file either. */
  onHold: (ino: InodeNumber) => void = () => undefined;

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
    const hasMetDrop = request.hasMetDrop === true || kernelPages.isDropping(ino);
    if (cut === "yes" && hasMetDrop && kernelPages.isEndOfLastWrite(request.pages)) return this.#readOnce(request, read);
    // An AIO may have ended before the request came. Only a read-ahead can fail unnoticed.
    if (cut === "yes" && (kernelPages.isNewReadAhead(request.pages, sizeBytes) || hasMetDrop)) {
      // After a read-ahead the kernel asks again, and nothing may disturb that read.
      this.holdThrough(ino, null);
      throw quickError("IO", `another mount has cut inode ${ino} during this read`);
    }
    const result = read();
    if (request.pages.offsetBytes <= sizeBytes) kernelPages.knowsEnd(ino);
    this.holdThrough(ino, result);
    return result;
  }

  /**
   * A program reads back what it has written, and would take a failure for the end of the file. The
   * kernel keeps its old size, so the page must not stay.
   */
  #readOnce<T>({ pages }: PageRequest, read: () => Awaitable<T>): Awaitable<T> {
    const [result, drop] = [read(), (): Promise<void> => this.#parts.kernelPages.drop(pages)];
    void Promise.resolve(result).then(drop, drop);
    return result;
  }

  isHolding(ino: InodeNumber): boolean {
    return this.#holds.has(ino);
  }

  /** The result of a direct read, when its answer cannot void that of a read that shows a cut. */
  whenHarmless<T>(ino: InodeNumber, result: Awaitable<T>, untilMs?: number): Awaitable<T> {
    if (result instanceof Promise) return result.then((late) => this.whenHarmless(ino, late));
    const { kernelPages, state, clock } = this.#parts;
    const wait = this.#holds.get(ino) ?? kernelPages.readBehind(ino, state.peekInode(ino)?.inode?.sizeBytes ?? Infinity);
    if (wait === undefined) return result;
    const nowMs = clock.monotonicMs();
    const endMs = untilMs ?? nowMs + directWaitMsMax;
    return nowMs >= endMs ? result : waitAtMost(clock, endMs - nowMs, wait).then(() => this.whenHarmless(ino, result, endMs));
  }

  /** Keeps the lease until the kernel has had time for an answer that shows a cut. */
  holdThrough(ino: InodeNumber, answer: unknown): void {
    const [{ leases, clock }, ended] = [this.#parts, Promise.withResolvers<void>()];
    const endLater = (): void => void clock.after(holdMs, ended.resolve);
    const all: Promise<unknown> = Promise.all([this.#holds.get(ino), ended.promise.then(leases.hold(ino, true))]).then(
      () => this.#holds.get(ino) === all && this.#holds.delete(ino),
    );
    this.#holds.set(ino, all);
    this.onHold(ino);
    Promise.resolve(answer).then(endLater, endLater);
  }
}
