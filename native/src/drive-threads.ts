/**
 * Threads that drive sessions. They answer the reads of "Blocks" streams from lent drives, and
 * hold, check and write pushed fragments.
 *
 * Invariant: a lent descriptor stays open until its recall or its write has resolved.
 */
import { constants } from "node:os";
import { assert } from "@cfs/core";
import { loadAddon } from "./binding.ts";
import type { DeviceMaps, MapsBinding } from "./device-maps.ts";
import { HeldFragment } from "./held-fragment.ts";
import type { ContainerCipher, FragmentHolder } from "./held-fragment.ts";
import type { SectorBinding, SectorCipher } from "./sector-cipher.ts";
import type { ThreadSockets, WireDriver } from "./wire.ts";

export interface DriveThreadsOptions {
  readonly threadsMax: number;
  /** For pushed fragments. */
  readonly pushBytes: number;
  /** What the windows of reads may grow by. */
  readonly readBytes: number;
  /** Containers that all threads together may have open. Each thread gets at least one. */
  readonly filesMax: number;
  readonly sockets?: ThreadSockets | undefined;
}

interface News {
  readonly links: readonly number[];
  readonly loans: readonly number[];
  readonly checked: readonly number[];
  readonly proofs: readonly Buffer[];
  readonly stored: readonly number[];
  readonly unordered: number;
  readonly failure: string;
}

interface StorePlace {
  readonly fd: number;
  readonly offset: number;
  readonly container: number;
  readonly pieces: readonly number[] | undefined;
}

interface Binding {
  adopt(wire: object, stream: number): number;
  setKey(key: Uint8Array): void;
  lend(driveId: Uint8Array, folder: number, loan: number, cipher: SectorBinding | undefined, maps: MapsBinding | undefined): void;
  recall(driveId: Uint8Array, loan: number): void;
  order(name: Uint8Array, order: number, seed: Uint8Array): void;
  release(name: Uint8Array, order: number): void;
  expire(look: number): void;
  copy(order: number): Buffer;
  store(write: number, orders: readonly number[], place: StorePlace, cipher: SectorBinding | undefined): boolean;
  takeNews(): Partial<News>;
  takeReads(): Float64Array;
  takeCounts(driveId: Uint8Array): [number, number];
  close(): void;
}

interface DriveAddon {
  readonly DriveBinding: new (options: DriveThreadsOptions, onNews: () => void) => Binding;
}

export interface DriveThreadsHandlers {
  /** `takeReads` may have something. It comes at least once after each first read. */
  onReads(): void;
  /** Fragments wait for their orders. `expire` forgets those of them that have none by then. */
  onUnordered(expire: () => void): void;
  /** A thread has ended, and its sessions stand still. */
  onFailed(reason: string): void;
}

const noName = new Uint8Array(0);

export class DriveThreads implements WireDriver, FragmentHolder {
  readonly #binding: Binding;
  readonly #handlers: DriveThreadsHandlers;
  readonly #links: Map<number, () => void> = new Map();
  readonly #loans: Map<number, () => void> = new Map();
  readonly #orders: Map<number, (fragment: HeldFragment | Uint8Array) => void> = new Map();
  readonly #writes: Map<number, (errno: number) => void> = new Map();
  /** Of loans, orders and writes. */
  #lastNumber = 0;
  #isClosing = false;

  /** A thread starts with its first session. */
  constructor(options: DriveThreadsOptions, handlers: DriveThreadsHandlers) {
    this.#handlers = handlers;
    this.#binding = new (loadAddon() as DriveAddon).DriveBinding(options, () => this.#takeNews());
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

  /**
   * `folder` is the descriptor of the folder with the containers, or with `maps` that of their
   * device. Returns the recall. No read begins after its call, and none is left when it resolves.
   */
  lend(driveId: string, folder: number, cipher?: SectorCipher, maps?: DeviceMaps): () => Promise<void> {
    const [name, loan] = [Buffer.from(driveId, "latin1"), this.#nextNumber()];
    const ended = new Promise<void>((resolve) => this.#loans.set(loan, resolve));
    this.#binding.lend(name, folder, loan, cipher?.binding, maps?.binding);
    return () => {
      this.#binding.recall(name, loan);
      return ended;
    };
  }

  /**
   * Asks for the fragment that a mount pushes with this head. One that fails its check comes as a
   * copy. Returns the release, which withdraws the order and frees the fragment.
   */
  order(name: Uint8Array, seed: Uint8Array, onCame: (fragment: HeldFragment | Uint8Array) => void): () => void {
    const order = this.#nextNumber();
    this.#orders.set(order, onCame);
    this.#binding.order(name, order, seed);
    return () => {
      this.#orders.delete(order);
      this.#binding.release(name, order);
    };
  }

  write(
    orders: readonly number[],
    fd: number,
    offsetBytes: number,
    encryption?: ContainerCipher,
    pieces?: readonly number[],
  ): Promise<number> {
    const write = this.#nextNumber();
    const place = { fd, offset: offsetBytes, container: encryption?.container ?? 0, pieces };
    const isBegun = this.#binding.store(write, orders, place, encryption?.cipher.binding);
    assert(isBegun || this.#isClosing, "a fragment is held until its only write");
    return isBegun ? new Promise((resolve) => this.#writes.set(write, resolve)) : Promise.resolve(constants.errno.EAGAIN);
  }

  #nextNumber(): number {
    return (this.#lastNumber = (this.#lastNumber + 1) >>> 0);
  }

  /** Bytes and milliseconds of each read since the last call, in turns. */
  takeReads(): Float64Array {
    return this.#binding.takeReads();
  }

  /** The reads of a drive since the last call. A slow one took as long as a seek. */
  takeCounts(driveId: string): [quickCount: number, slowCount: number] {
    return this.#binding.takeCounts(Buffer.from(driveId, "latin1"));
  }

  /** Close the sessions and recall the drives first. It does not wait for a drive that hangs. */
  close(): void {
    this.#isClosing = true;
    this.#takeNews();
  }

  #takeNews(): void {
    const { links = [], loans = [], checked = [], proofs = [], stored = [], unordered, failure } = this.#binding.takeNews();
    for (const loan of loans) {
      this.#loans.get(loan)?.();
      this.#loans.delete(loan);
    }
    for (let at = 0; at < stored.length; at += 2) {
      this.#writes.get(stored[at] as number)?.(stored[at + 1] as number);
      this.#writes.delete(stored[at] as number);
    }
    checked.forEach((order, at) => this.#came(order, proofs[at] as Buffer));
    if (unordered !== undefined) this.#handlers.onUnordered(() => this.#binding.expire(unordered));
    for (const link of links) this.#links.get(link)?.();
    this.#handlers.onReads();
    if (failure !== undefined) this.#handlers.onFailed(failure);
    // The file of a write can be closed only when its end is reported.
    if (this.#isClosing && this.#writes.size === 0) this.#binding.close();
  }

  #came(order: number, proof: Buffer): void {
    const onCame = this.#orders.get(order);
    // It was released during its check.
    if (onCame === undefined) return this.#binding.release(noName, order);
    onCame(proof.length > 0 ? new HeldFragment(this, order, proof) : this.#binding.copy(order));
  }
}
