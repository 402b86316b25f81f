/**
 * Tells the kernel what to forget: pages and attributes of an inode, or one name.
 *
 * Message: fuse_out_header with the code in place of the error and unique 0, then
 * fuse_notify_inval_inode_out | node number 8 | offset 8 | length 8 | (length 0: to the end; offset -1: attributes alone) or
 * fuse_notify_inval_entry_out | parent 8 | name length 4 | flags 4 |, name, NUL. Nothing more for all names (FUSE_NOTIFY_INC_EPOCH, Linux 6.16).
 *
 * The kernel takes locks for it that may be free only once another request is answered. So messages
 * are written on another thread, one batch at a time, and no request may wait for an invalidation
 * but those that docs/internals/fuse.md names. What is asked for twice while waiting is sent once.
 */
import { Fifo, shardKeyOf } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Invalidation } from "@cfs/vfs";
import type { Device } from "./device.ts";
import { nodeOf } from "./encode.ts";
import { notifyCode, outHeaderBytes } from "./protocol.ts";

const high = 0x1_0000_0000;
/** Messages per write on the other thread, so that one batch stays small. */
const batchMax = 1024;

export function encodeInvalidation(what: Invalidation): Buffer {
  if (what.kind === "names" || what.kind === "namesOf") return header(outHeaderBytes, notifyCode.increaseEpoch);
  if (what.kind !== "entry") {
    const message = header(outHeaderBytes + 24, notifyCode.invalidateInode);
    write64(message, 16, nodeOf(what.ino));
    if (what.kind === "pages") {
      write64(message, 24, what.offsetBytes);
      write64(message, 32, what.lengthBytes);
    }
    if (what.kind === "attributes") message.writeBigInt64LE(-1n, 24);
    return message;
  }
  const message = header(outHeaderBytes + 16 + what.name.length + 1, notifyCode.invalidateEntry);
  write64(message, 16, nodeOf(what.parent));
  message.writeUInt32LE(what.name.length, 24);
  message.write(what.name, 32, "latin1");
  return message;
}

/**
 * Asks the kernel to queue again what a former process read and did not answer (FUSE_NOTIFY_RESEND,
 * Linux 6.9).
 */
export function encodeResend(): Buffer {
  return header(outHeaderBytes, notifyCode.resend);
}

function header(lengthBytes: number, code: number): Buffer {
  const message = Buffer.alloc(lengthBytes);
  message.writeUInt32LE(lengthBytes, 0);
  message.writeUInt32LE(code, 4);
  return message;
}

function write64(target: Buffer, at: number, value: number): void {
  target.writeUInt32LE(value >>> 0, at);
  target.writeUInt32LE(Math.floor(value / high), at + 4);
}

function keyOf(what: Invalidation): string {
  switch (what.kind) {
    case "names":
    case "namesOf":
      return "names";
    case "entry":
      return `${what.parent}/${what.name}`;
    case "pages":
      return `${what.ino} from ${what.offsetBytes} for ${what.lengthBytes}`;
    case "inode":
    case "attributes":
      return `${what.ino} ${what.kind}`;
  }
}

/**
 * Writes that may wait in the kernel at once. Each needs a descriptor and a thread of libuv's pool.
 */
export const notifyThreadsMax = 32;

/**
 * What can wait for different locks of the kernel has different queues:
 * - INVAL_ENTRY waits for the lock of a directory, whose holder may wait for pages of a file.
 * - Pages stay locked while their request waits for the lease on their slot. Another mount may keep
 *   that slot until this one has given back a second slot. So each slot has its own queue.
 * - Attributes and the epoch of names wait for nothing.
 */
export class Invalidator {
  readonly #device: Pick<Device, "notify">;
  readonly #entries: Queue;
  readonly #unlocked: Queue;
  /** By slot, while they have work. */
  readonly #pages: Map<number, Queue> = new Map();
  readonly #waitingForThread: Fifo<() => void> = new Fifo();
  #threadCount = 0;
  /**
   * Open directories whose last page the kernel may still be reading. True: names expired since.
   */
  readonly #listings: Map<number, boolean> = new Map();
  #isClosed = false;

  constructor(device: Pick<Device, "notify">) {
    this.#device = device;
    this.#entries = new Queue(device);
    this.#unlocked = new Queue(device);
  }

  /**
   * Resolves when the kernel has forgotten; never rejects: what the kernel does not know, it need
   * not forget.
   */
  invalidate(what: Invalidation): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    if (what.kind === "entry") return this.#entries.add(what);
    if (what.kind === "inode" || what.kind === "pages") return this.#dropPages(shardKeyOf(what.ino), what);
    if (what.kind === "names" || what.kind === "namesOf") for (const handle of this.#listings.keys()) this.#listings.set(handle, true);
    return this.#unlocked.add(what);
  }

  /** In turns, because there may be millions. */
  async invalidateInodes(inodes: readonly InodeNumber[]): Promise<void> {
    for (let at = 0; at < inodes.length; at += batchMax)
      await Promise.all(inodes.slice(at, at + batchMax).map((ino) => this.invalidate({ kind: "inode", ino })));
  }

  /**
   * The kernel asks for the next page of a directory, or closes it. It stamps the names of a page
   * with the epoch at which it reads the reply, and that may be after they were invalidated
   * (fuse_direntplus_link in fs/fuse/readdir.c). Such names are invalidated again here.
   */
  listed(handle: number, isOpen: boolean): void {
    if (this.#listings.get(handle) === true) this.#unlocked.add({ kind: "names" }).catch(() => undefined); // It never rejects.
    if (isOpen) this.#listings.set(handle, false);
    else this.#listings.delete(handle);
  }

  #dropPages(slot: number, what: Invalidation): Promise<void> {
    const queue = this.#pages.get(slot) ?? new Queue({ notify: (messages) => this.#notify(messages) }, () => this.#pages.delete(slot));
    this.#pages.set(slot, queue);
    return queue.add(what);
  }

  async #notify(messages: Uint8Array): ReturnType<Device["notify"]> {
    while (this.#threadCount === notifyThreadsMax) await new Promise<void>((resolve) => this.#waitingForThread.push(resolve));
    this.#threadCount++;
    try {
      return await this.#device.notify(messages);
    } finally {
      this.#threadCount--;
      this.#waitingForThread.shift()?.();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const queue of [this.#entries, this.#unlocked, ...this.#pages.values()]) queue.close();
  }
}

class Queue {
  readonly #device: Pick<Device, "notify">;
  readonly #onIdle: (() => void) | null;
  readonly #waiting = new Map<string, Invalidation>();
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;
  #isClosed = false;

  constructor(device: Pick<Device, "notify">, onIdle: (() => void) | null = null) {
    this.#onIdle = onIdle;
    this.#device = device;
  }

  add(what: Invalidation): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    this.#waiting.set(keyOf(what), what);
    if (this.#running === null) {
      this.#running = this.#run();
      return this.#running;
    }
    // A batch is being written and may not hold this one any more: wait for the one after it.
    this.#next ??= this.#running.then(() => this.#continue());
    return this.#next;
  }

  #continue(): Promise<void> {
    this.#next = null;
    this.#running = this.#run();
    return this.#running;
  }

  async #run(): Promise<void> {
    // Leaves the caller's turn first, so that all it asks for goes in one batch.
    await Promise.resolve();
    const messages = [...this.#waiting.values()].map(encodeInvalidation);
    this.#waiting.clear();
    for (let from = 0; from < messages.length && !this.#isClosed; from += batchMax) {
      await this.#device.notify(Buffer.concat(messages.slice(from, from + batchMax)));
    }
    if (this.#next !== null) return;
    this.#running = null;
    this.#onIdle?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#waiting.clear();
  }
}
