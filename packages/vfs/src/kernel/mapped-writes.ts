/**
 * Dirty pages of memory maps that the kernel writes back while this mount lacks the lease to write.
 *
 * A map changes only pages that were fetched under that lease (file-reads.ts). But the kernel also
 * fills whole pages for a write that still waits for it, and the lease can end in an outage
 * (late-pages.ts).
 *
 * The lease may come only after this mount has given another one back, which waits for these pages.
 * So during a drop the request is answered before its bytes are stored.
 * Invariant: until then, each call of this mount that could notice waits for them.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { newQuestion } from "../commands/space-gate.ts";
import type { SpaceQuestion } from "../commands/space-gate.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import type { LatchedErrors } from "../hand-over/latched-errors.ts";
import type { Leases } from "../leases/leases.ts";
import { mustWait } from "../ports/miss.ts";
import type { Awaitable } from "../ports/vfs.ts";
import { allPagesOf, overlap } from "./kernel-pages.ts";
import type { KernelPages, PageRequest, Pages } from "./kernel-pages.ts";
import type { LatePages, PageOrigin } from "./late-pages.ts";

export interface MappedWritesParts {
  readonly attempts: Attempts;
  readonly commands: CommandRunner;
  readonly leases: Leases;
  readonly kernelPages: KernelPages;
  readonly latePages: LatePages;
  readonly errors: () => LatchedErrors;
  /** It runs inside a step. */
  readonly write: (file: FileHandle, offsetBytes: number, data: Uint8Array, question: SpaceQuestion) => void;
}

interface Patch {
  readonly file: FileHandle;
  readonly pages: Pages;
  readonly bytes: Uint8Array;
  readonly origin: PageOrigin | null;
}

/** The kernel lets a mount have far fewer dirty pages. */
const waitingBytesMax = 1 << 30;

export class MappedWrites {
  readonly #parts: MappedWritesParts;
  /** The kernel has written all of its pages itself, and no other mount is there. */
  readonly #isAlone: boolean;
  /** The oldest comes first. Each has a promise of its end that never rejects. */
  readonly #waiting: Map<InodeNumber, Map<Patch, Promise<void>>> = new Map();
  readonly #lastOf: WeakMap<object, Promise<void>> = new WeakMap();
  #waitingBytes = 0;

  constructor(parts: MappedWritesParts, { kernelOwnsTimes }: { readonly kernelOwnsTimes: boolean }) {
    this.#parts = parts;
    this.#isAlone = kernelOwnsTimes;
  }

  areWaiting(ino: InodeNumber): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(ino);
  }

  /** False if a page that comes now is right as a whole, and may be written like any bytes. */
  takes(ino: InodeNumber): boolean {
    const { leases, latePages } = this.#parts;
    return leases.tenureOf(ino) === undefined || this.areWaiting(ino) || latePages.isLate(latePages.originOf(ino));
  }

  #overlapping(pages: Pages): [Patch, Promise<void>][] {
    return [...(this.#waiting.get(pages.ino) ?? [])].filter(([patch]) => overlap(patch.pages, pages));
  }

  /** Inside the step of a read or a write. */
  mustBeStored(pages: Pages): void {
    const last = this.areWaiting(pages.ino) ? this.#overlapping(pages).at(-1) : undefined;
    if (last !== undefined) mustWait(() => last[1], true);
  }

  /** Runs the call when the pages of the file that wait now are stored. */
  after<T>(ino: InodeNumber, call: () => Awaitable<T>): Awaitable<T> {
    if (!this.areWaiting(ino)) return call();
    let last = this.#overlapping(allPagesOf(ino)).at(-1)?.[1];
    // As a step, because the next worker must learn which request has made a change.
    return this.#parts.attempts.run(() => {
      const stored = last;
      if (stored === undefined) return call();
      mustWait(() => stored.then(() => void (last = undefined)), true);
    });
  }

  /** Null if nothing waits. */
  whenAllStored(): Promise<unknown> | null {
    return this.#waiting.size === 0 ? null : Promise.all([...this.#waiting.values()].flatMap((patches) => [...patches.values()]));
  }

  /** `data` is borrowed. */
  write(file: FileHandle, pages: Pages, data: Uint8Array): Promise<number> {
    const isRecalled = (): boolean => this.#parts.leases.isRecalled(file.ino);
    const isFull = this.#waitingBytes > waitingBytesMax;
    if (isFull && isRecalled()) throw new CfsError("IO", `more than ${waitingBytesMax} bytes of maps wait for their leases`);
    const hurried = Promise.withResolvers<void>();
    // Without a recall, the request can wait in the kernel, where it outlives this process.
    const hurry = (): void => (isRecalled() || !(isFull || this.#isAlone) ? hurried.resolve() : undefined);
    const request: PageRequest = { pages, kind: "writeBack", hasRun: false, hurry };
    const answer = this.#write(file, pages, new Uint8Array(data), hurried.promise);
    this.#parts.kernelPages.hold(request, answer);
    return answer;
  }

  async #write(file: FileHandle, pages: Pages, bytes: Uint8Array, hurried: Promise<void>): Promise<number> {
    const origin = this.#parts.latePages.originOf(file.ino);
    const stored = this.#enqueue({ file, pages, bytes, origin });
    const isStored = await Promise.race([stored.then(() => true), hurried.then(() => false)]);
    if (!isStored) this.#parts.errors().answerFor(file.ino, stored);
    return bytes.length;
  }

  #enqueue(patch: Patch): Promise<void> {
    const { ino } = patch.file;
    const patches = this.#waiting.get(ino) ?? new Map<Patch, Promise<void>>();
    const stored = Promise.resolve(this.#lastOf.get(patches)).then(() => this.#store(patch));
    const end = (): void => {
      this.#waitingBytes -= patch.bytes.length;
      patches.delete(patch);
      if (patches.size === 0) this.#waiting.delete(ino);
    };
    const ended = stored.then(end, end);
    this.#waitingBytes += patch.bytes.length;
    this.#waiting.set(ino, patches.set(patch, ended));
    this.#lastOf.set(patches, ended);
    return stored;
  }

  #store({ file, pages, bytes, origin }: Patch): Awaitable<void> {
    const [{ commands, latePages, write }, question] = [this.#parts, newQuestion()];
    return commands.change(() =>
      latePages.conflicts(origin) ? latePages.keepAside(origin, pages.offsetBytes, bytes) : write(file, pages.offsetBytes, bytes, question),
    );
  }
}
