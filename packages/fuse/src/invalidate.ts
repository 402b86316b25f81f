/**
 * Tells the kernel what to forget: pages and attributes of an inode, or one name.
 *
 * Message: fuse_out_header with the code in place of the error and unique 0, then
 * fuse_notify_inval_inode_out | node number 8 | offset 8 | length 8 | (length 0: to the end; offset -1: attributes alone) or
 * fuse_notify_inval_entry_out | parent 8 | name length 4 | flags 4 |, name, NUL.
 *
 * The kernel takes locks for it that may be free only once another request is answered. So messages
 * are written on another thread, one batch at a time, and no request may wait for an invalidation
 * but those that docs/internals/fuse.md names. What is asked for twice while waiting is sent once.
 */
import { Fifo, slicesOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Invalidation } from "@cfs/vfs";
import type { Device } from "./device.ts";
import { nodeOf } from "./encode.ts";
import { expireOnly, notifyCode, outHeaderBytes } from "./protocol.ts";

const high = 0x1_0000_0000;
/** Messages per write on the other thread, so that one batch stays small. */
const batchMax = 1024;

/** What one message can say. */
export type Notice = Exclude<Invalidation, { readonly kind: "names" | "namesOf" }>;

/**
 * fuse_notify_store_out | node number 8 | offset 8 | length 4 | padding 4 |, for the last byte of
 * the file. The byte itself is left out, so no page changes (Notifier in native/crates/fuse).
 */
function encodeSize(ino: InodeNumber, sizeBytes: number): Buffer {
  const message = header(outHeaderBytes + 24, notifyCode.store);
  write64(message, 16, nodeOf(ino));
  write64(message, 24, sizeBytes - 1);
  message.writeUInt32LE(1, 32);
  return message;
}

/** fuse_notify_prune_out | count 4 | unused 12 |, node numbers. Linux before 6.18 refuses it. */
function encodePrune(ino: InodeNumber): Buffer {
  const message = header(outHeaderBytes + 24, notifyCode.prune);
  message.writeUInt32LE(1, 16);
  write64(message, 32, nodeOf(ino));
  return message;
}

function encodeNotice(what: Notice, canExpireNames: boolean): Buffer {
  if (what.kind === "size") return encodeSize(what.ino, what.sizeBytes);
  if (what.kind === "unused") return encodePrune(what.ino);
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
  message.writeUInt32LE(canExpireNames ? expireOnly : 0, 28);
  message.write(what.name, 32, "latin1");
  return message;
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

function keyOf(what: Notice): string {
  switch (what.kind) {
    case "entry":
      return `${what.parent}/${what.name}`;
    case "pages":
      return `${what.ino} from ${what.offsetBytes} for ${what.lengthBytes}`;
    case "size":
    case "unused":
    case "inode":
    case "attributes":
      return `${what.ino} ${what.kind}`;
  }
}

export const pageThreadsMax = 32;
const nameThreadsMax = 16;
/**
 * Writes that may wait in the kernel at once. Each needs a descriptor and a thread of libuv's pool.
 */
export const notifyThreadsMax: number = pageThreadsMax + nameThreadsMax;

/**
 * What can wait for different locks of the kernel has different queues and threads:
 * - INVAL_ENTRY waits for the lock of a directory, whose holder may wait for pages of a file.
 * - Pages stay locked while their request waits for the lease on their file. Another mount may keep
 *   that lease until this one has given back a second one. So each file has its own queue.
 * - Attributes wait for nothing.
 * - What must pass a locked page has a thread of its own. So has a size, which the kernel raises
 *   before it locks the last page.
 */
export class Invalidator {
  /** The kernel knows FUSE_EXPIRE_ONLY. Without it, a name is detached. */
  canExpireNames = false;
  readonly #device: Pick<Device, "notify">;
  readonly #pageThreads: Threads;
  readonly #nameThreads: Threads;
  readonly #entries: Queue;
  readonly #attributes: Queue;
  /** By file, while they have work. */
  readonly #pages: Map<InodeNumber, Queue> = new Map();
  #isClosed = false;

  constructor(device: Pick<Device, "notify">) {
    this.#device = device;
    this.#pageThreads = new Threads(device, pageThreadsMax);
    this.#nameThreads = new Threads(device, nameThreadsMax);
    this.#entries = new Queue((notices) => this.#send(this.#nameThreads, notices));
    const ownThread = new Threads(device, 1);
    this.#attributes = new Queue((notices) => this.#send(ownThread, notices));
  }

  /**
   * Resolves when the kernel has forgotten; never rejects: what the kernel does not know, it need
   * not forget.
   */
  invalidate(what: Notice): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    if (what.kind === "entry") return this.#entries.add(what);
    if (what.kind === "attributes") return this.#attributes.add(what);
    const lane = what.kind === "size" ? "unlessLocked" : what.kind === "pages" ? what.lane : undefined;
    if (lane !== undefined) return this.#device.notify(encodeNotice(what, false), lane).then(() => undefined);
    const send = (notices: readonly Notice[]): Promise<void> => this.#send(this.#pageThreads, notices);
    const queue = this.#pages.get(what.ino) ?? new Queue(send, () => this.#pages.delete(what.ino));
    this.#pages.set(what.ino, queue);
    return queue.add(what);
  }

  /**
   * Waits until no write of the file is under way, and sends `next` right then. To expire a name,
   * the kernel takes the lock of the parent first, also if that is a file. Linux 6.19 to 7.1 does
   * not.
   */
  passWrites(ino: InodeNumber, ...next: readonly Notice[]): Promise<void> {
    return this.inOrder([{ kind: "entry", parent: ino, name: "-" as Name }, ...next]);
  }

  /** One thread of their own sends them without a pause. */
  async inOrder(notices: readonly Notice[]): Promise<void> {
    if (!this.#isClosed) await this.#device.notify(Buffer.concat(notices.map((what) => encodeNotice(what, this.canExpireNames))), "apart");
  }

  /** In turns, because there may be millions. */
  async invalidateInodes(inodes: readonly InodeNumber[], kind: "inode" | "attributes" = "inode"): Promise<void> {
    for (let at = 0; at < inodes.length; at += batchMax) {
      const notices = inodes.slice(at, at + batchMax).map((ino): Notice => ({ kind, ino }));
      await this.#send(this.#pageThreads, notices);
    }
  }

  /** It waits for the lock of no other directory. `onStart` is called when it has a thread. */
  expireNames(parent: InodeNumber, names: readonly Name[], onStart: () => void): Promise<void> {
    const notices = names.map((name): Notice => ({ kind: "entry", parent, name }));
    return this.#send(this.#nameThreads, notices, onStart);
  }

  #send(threads: Threads, notices: readonly Notice[], onStart?: () => void): Promise<void> {
    return threads.run(async (device) => {
      onStart?.();
      if (!this.#isClosed) await device.notify(Buffer.concat(notices.map((what) => encodeNotice(what, this.canExpireNames))));
    });
  }

  close(): void {
    this.#isClosed = true;
  }
}

/** Limits how many writes wait in the kernel at once. */
class Threads {
  readonly #device: Pick<Device, "notify">;
  readonly #waiting: Fifo<() => void> = new Fifo();
  #freeCount: number;

  constructor(device: Pick<Device, "notify">, count: number) {
    this.#device = device;
    this.#freeCount = count;
  }

  async run(write: (device: Pick<Device, "notify">) => Promise<void>): Promise<void> {
    while (this.#freeCount === 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#freeCount--;
    try {
      await write(this.#device);
    } finally {
      this.#freeCount++;
      this.#waiting.shift()?.();
    }
  }
}

class Queue {
  readonly #send: (notices: readonly Notice[]) => Promise<void>;
  readonly #onIdle: (() => void) | null;
  readonly #waiting = new Map<string, Notice>();
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;

  constructor(send: (notices: readonly Notice[]) => Promise<void>, onIdle: (() => void) | null = null) {
    this.#onIdle = onIdle;
    this.#send = send;
  }

  add(what: Notice): Promise<void> {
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
    const notices = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const some of slicesOf(notices, batchMax)) await this.#send(some);
    if (this.#next !== null) return;
    this.#running = null;
    this.#onIdle?.();
  }
}
