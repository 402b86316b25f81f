/**
 * Fragments that mounts have pushed to this node. They wait in memory until a serving node orders
 * them onto a drive. Order and fragment can come in any sequence. The drive threads hold those of
 * their streams, so an order waits both here and there.
 *
 * Invariant: no mount changes a drive. A fragment without an order is forgotten after seconds.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import { HeldFragment, proveFragment } from "@cfs/native";
import type { Connection } from "@cfs/rpc";
import type { PushedName } from "@cfs/session";
import { digestOf } from "@cfs/storage";
import type { BufferPool, ExpectedSegment, FragmentDigest, StorableFragment } from "@cfs/storage";
import { payloadPool } from "./payload-pool.ts";

export interface FragmentInboxParts {
  readonly pool: BufferPool;
  readonly clock: Pick<Clock, "after">;
  readonly clusterId: string;
  /** Node's pool checks large fragments. Default false: a simulation must be repeatable. */
  readonly usesThreads?: boolean;
}

export interface StoreOrder extends ExpectedSegment, PushedName {}

export interface Receipt<Place = FragmentPlace> {
  readonly place: Place;
  readonly digest: FragmentDigest;
}

/** See `DriveThreads.order`. */
export type OrderThreads = (order: StoreOrder, onCame: (fragment: StorableFragment) => void) => () => void;

type Source = Pick<Connection, "pause" | "resume">;

/** So long waits a fragment for its order, and an order for its fragment. */
export const pushWaitMs = 3_000;
/** Past this, streams that bring more are paused. */
const pauseBytes = 16 << 20;
/** Three batches of a mount. More waits in plain memory, because logs and reads need the pool. */
const pooledBytesMax = 13 << 20;
/** Past these, fragments are dropped and orders fail. */
const heldBytesMax = 64 << 20;
const waitingMax = 4_096;
/** The check of a smaller fragment costs less than a change of threads. */
const threadBytesMin = 256 << 10;

export class FragmentInbox {
  readonly #parts: FragmentInboxParts;
  readonly #fragments = new Map<string, { readonly bytes: Uint8Array; readonly cancel: () => void }>();
  readonly #orders = new Map<string, (fragment: StorableFragment | null) => void>();
  readonly #paused = new Set<Source>();
  /** Of fragments that wait or are being stored. */
  #heldBytes = 0;
  #isClosed = false;
  orderThreads: OrderThreads | null = null;

  constructor(parts: FragmentInboxParts) {
    this.#parts = parts;
  }

  /** Takes over the payload of a frame. */
  put({ token, index }: PushedName, bytes: Uint8Array, source: Source): void {
    const key = `${token}/${index}`;
    const order = this.#orders.get(key);
    this.#heldBytes += bytes.length;
    if (this.#isClosed || this.#heldBytes > heldBytesMax || this.#fragments.size >= waitingMax || this.#fragments.has(key)) {
      order?.(null);
      return this.#release(bytes);
    }
    if (order === undefined)
      this.#fragments.set(key, { bytes: this.#toKeep(bytes), cancel: this.#parts.clock.after(pushWaitMs, () => this.#forget(key)) });
    else order(bytes);
    if (this.#heldBytes <= pauseBytes || this.#paused.has(source)) return;
    this.#paused.add(source);
    source.pause();
  }

  #toKeep(bytes: Uint8Array): Uint8Array {
    const { pool } = this.#parts;
    if (this.#heldBytes <= pooledBytesMax || bytes.buffer !== pool.memory) return bytes;
    const copy = Buffer.from(bytes);
    pool.give(bytes);
    return copy;
  }

  /** Waits for the fragment, checks it, and lends it to `store`. */
  async store<Place>(order: StoreOrder, store: (fragment: StorableFragment) => Promise<Place>): Promise<Receipt<Place>> {
    const key = `${order.token}/${order.index}`;
    const own = this.#take(key);
    if (own !== null) return this.#storeBytes(own, order, store);
    const coming = this.#waitFor(key);
    const waiting = this.#orders.get(key);
    const release =
      coming &&
      this.orderThreads?.(order, (fragment) => {
        // Another order with this name has another seed.
        if (this.#orders.get(key) !== waiting) return;
        if (!(fragment instanceof HeldFragment)) this.#heldBytes += fragment.length;
        waiting?.(fragment);
      });
    try {
      const came = await coming;
      if (came === null) throw new CfsError("TIMED_OUT", `fragment ${order.index} of segment ${order.segment} did not come from its mount`);
      if (!(came instanceof HeldFragment)) return await this.#storeBytes(came, order, store);
      const digest = digestOf(came, order, this.#parts.clusterId);
      return { place: await store(came), digest };
    } finally {
      release?.();
    }
  }

  /** Drives take only what lies in the pool. */
  async #storeBytes<Place>(bytes: Uint8Array, order: StoreOrder, store: (fragment: Uint8Array) => Promise<Place>): Promise<Receipt<Place>> {
    const { pool, clusterId, usesThreads = false } = this.#parts;
    let copy: Uint8Array | null = null;
    try {
      const proof = usesThreads && bytes.length >= threadBytesMin ? await proveFragment(bytes, order.seed) : null;
      const digest = digestOf(bytes, order, clusterId, proof);
      if (bytes.buffer !== pool.memory) copy = await pool.takeOrWait(bytes.length);
      copy?.set(bytes);
      return { place: await store(copy ?? bytes), digest };
    } finally {
      if (copy !== null) pool.give(copy);
      this.#release(bytes);
    }
  }

  #take(key: string): Uint8Array | null {
    const held = this.#fragments.get(key);
    this.#fragments.delete(key);
    held?.cancel();
    return held?.bytes ?? null;
  }

  #forget(key: string): void {
    const bytes = this.#take(key);
    if (bytes !== null) this.#release(bytes);
  }

  #waitFor(key: string): Promise<StorableFragment | null> | null {
    if (this.#isClosed || this.#orders.size >= waitingMax || this.#orders.has(key)) return null;
    return new Promise((resolve) => {
      const cancel = this.#parts.clock.after(pushWaitMs, () => this.#orders.get(key)?.(null));
      this.#orders.set(key, (fragment) => {
        cancel();
        this.#orders.delete(key);
        resolve(fragment);
      });
    });
  }

  #release(bytes: Uint8Array): void {
    this.#heldBytes -= bytes.length;
    payloadPool(this.#parts.pool).release(bytes);
    for (const source of this.#paused) {
      if (this.#heldBytes > pauseBytes) return;
      this.#paused.delete(source);
      source.resume();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const key of this.#fragments.keys()) this.#forget(key);
    for (const order of this.#orders.values()) order(null);
  }
}
