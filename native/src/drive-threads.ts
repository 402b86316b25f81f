/**
 * Threads that drive sessions, and answer the reads of "Blocks" streams from lent containers.
 *
 * Invariant: a lent descriptor stays open until its recall has resolved.
 */
import { loadAddon } from "./binding.ts";
import type { SectorBinding, SectorCipher } from "./sector-cipher.ts";
import type { WireDriver } from "./wire.ts";

interface Binding {
  adopt(wire: object, stream: number): number;
  setKey(key: Uint8Array): void;
  lend(driveId: Uint8Array, container: number, fd: number, loan: number, cipher: SectorBinding | undefined): void;
  recall(driveId: Uint8Array, container: number, loan: number): void;
  takeNews(): { readonly links: readonly number[]; readonly loans: readonly number[]; readonly failure?: string };
  takeReads(): Float64Array;
  takeCounts(driveId: Uint8Array): [number, number];
  close(): void;
}

interface DriveAddon {
  readonly DriveBinding: new (threadsMax: number, onNews: () => void) => Binding;
}

export interface DriveThreadsHandlers {
  /** `takeReads` may have something. It comes at least once after each first read. */
  onReads(): void;
  /** A thread has ended, and its sessions stand still. */
  onFailed(reason: string): void;
}

export class DriveThreads implements WireDriver {
  readonly #binding: Binding;
  readonly #handlers: DriveThreadsHandlers;
  readonly #links: Map<number, () => void> = new Map();
  readonly #loans: Map<number, () => void> = new Map();
  #lastLoan = 0;

  /** A thread starts with its first session. */
  constructor(threadsMax: number, handlers: DriveThreadsHandlers) {
    this.#handlers = handlers;
    this.#binding = new (loadAddon() as DriveAddon).DriveBinding(threadsMax, () => this.#takeNews());
  }

  adopt(wire: object, stream: number, onEvents: () => void): () => void {
    const link = this.#binding.adopt(wire, stream);
    this.#links.set(link, onEvents);
    return () => void this.#links.delete(link);
  }

  /** The key of tickets, 32 bytes. No read begins with the old one afterwards. */
  setKey(key: Uint8Array): void {
    this.#binding.setKey(key);
  }

  /** Returns the recall. No read begins after its call, and none is in flight when it resolves. */
  lend(driveId: string, container: number, fd: number, cipher?: SectorCipher): () => Promise<void> {
    const [name, loan] = [Buffer.from(driveId, "latin1"), (this.#lastLoan = (this.#lastLoan + 1) >>> 0)];
    const ended = new Promise<void>((resolve) => this.#loans.set(loan, resolve));
    this.#binding.lend(name, container, fd, loan, cipher?.binding);
    return () => {
      this.#binding.recall(name, container, loan);
      return ended;
    };
  }

  /** Bytes and milliseconds of each read since the last call, in turns. */
  takeReads(): Float64Array {
    return this.#binding.takeReads();
  }

  /** The reads of a drive since the last call. A slow one took as long as a seek. */
  takeCounts(driveId: string): [quickCount: number, slowCount: number] {
    return this.#binding.takeCounts(Buffer.from(driveId, "latin1"));
  }

  /** Close the sessions and recall the files first. It does not wait for a drive that hangs. */
  close(): void {
    this.#takeNews();
    this.#binding.close();
  }

  #takeNews(): void {
    const { links, loans, failure } = this.#binding.takeNews();
    for (const loan of loans) {
      this.#loans.get(loan)?.();
      this.#loans.delete(loan);
    }
    for (const link of links) this.#links.get(link)?.();
    this.#handlers.onReads();
    if (failure !== undefined) this.#handlers.onFailed(failure);
  }
}
