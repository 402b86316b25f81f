/**
 * Keeps the requests that were read and not answered for the next worker, and gives those of the
 * worker before to the session. It stands between the kernel and the session.
 *
 *     requests   by number | tries | opcode |, and the request
 *     effects    by number | seq | length of the run | new inode |; seq 0: the change is made
 *     before the request of a slot | number | seq | length of the run | new inode |
 *
 * Invariant: a request that waits is in a slot, among the READs of native code, or on the shelf.
 * Its effect is noted before its command is kept. So the kept changes tell whether it has happened.
 */
import { setImmediate } from "node:timers/promises";
import { waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import type { FuseLayout } from "@cfs/native";
import { dropUnfinishedHandles } from "@cfs/vfs";
import type { HandOver, Shelf, ShelfRecord } from "@cfs/vfs";
import type { Device, DeviceHandlers, NotifyLane } from "./device.ts";
import { EarlyRequests, holdsMachine } from "./early-requests.ts";
import { errno } from "./errno.ts";
import { isEffectOf } from "./made-changes.ts";
import { inHeaderBytes, opcode, outHeaderBytes, unanswered, writeInBytes } from "./protocol.ts";
import { keyOf } from "./request.ts";

export interface KeptRequestsParts {
  /** Its memory is a part of the hand-over. */
  readonly device: Device & { readonly layout: FuseLayout };
  readonly handOver: HandOver;
  readonly clock: Clock;
  readonly logger: Logger;
}

const effectFields = 4;
/** The first try is together with all others. In the later ones a request runs alone. */
const triesMax = 3;
/** A request may wait for another one, so it does not stay alone for longer. */
const aloneMs = 2_000;
const allAloneMs = 10_000;
const eagain = 11;

export class KeptRequests implements Device {
  readonly memory: ArrayBuffer;
  readonly layout: FuseLayout;
  readonly handOver: HandOver;
  readonly #parts: KeptRequestsParts;
  readonly #requests: Shelf;
  readonly #effects: Shelf;
  readonly #bytes: Uint8Array;
  readonly #words: Uint32Array;
  readonly #fields: Float64Array;
  #handlers: DeviceHandlers | null = null;
  /** Of the request that the session has before it. */
  #offset = 0;
  #isInherited = false;
  #isReading = false;
  #early: EarlyRequests | null = null;
  /** The mount has ended with this errno before `serve`. */
  #earlyEnd: number | null = null;
  #onFlushed: (() => void) | null = null;

  constructor(parts: KeptRequestsParts) {
    const { device, handOver } = (this.#parts = parts);
    [this.memory, this.layout, this.handOver] = [device.memory, device.layout, handOver];
    [this.#requests, this.#effects] = [handOver.shelf("requests"), handOver.shelf("effects")];
    [this.#bytes, this.#words, this.#fields] = [new Uint8Array(this.memory), new Uint32Array(this.memory), new Float64Array(this.memory)];
    handOver.onCommand = (command, seq, runBytes) => {
      const key = handOver.request;
      const code = this.#requests.get(key)?.values[1];
      // A request that is in neither place has got EINTR.
      if (code === undefined && this.#keyAt(this.#offset) !== key) return;
      if (!isEffectOf(code ?? this.#word(this.#offset, 1), command)) return;
      const ino = command.type === "makeNode" ? command.ino : 0;
      if (code !== undefined) return this.#effects.put(key, [seq, runBytes, ino]);
      const at = (this.#offset >>> 3) - effectFields;
      this.#fields[at + 1] = seq;
      this.#fields[at + 2] = runBytes;
      this.#fields[at + 3] = ino;
      this.#fields[at] = key;
    };
  }

  /** The session begins with a request. Not null if its change is made: the new inode, or 0. */
  begin(offset: number): InodeNumber | null {
    this.#offset = offset;
    const key = (this.handOver.request = this.#keyAt(offset));
    return this.#isInherited ? ((this.#effects.get(key)?.values[2] as InodeNumber | undefined) ?? null) : null;
  }

  /** Its answer comes later, and its slot is used again before that. */
  waits(): void {
    if (this.#isInherited) return;
    const isWritten = this.#shelveEffect(this.#offset) && this.#word(this.#offset, 1) === opcode.write;
    this.#shelve(this.#offset, isWritten ? inHeaderBytes + writeInBytes : this.#word(this.#offset, 0));
  }

  /** Finds out what still waits, and what of that has happened. No command may be sent before. */
  async collect(isKept: (seq: number, runBytes: number) => boolean): Promise<void> {
    const { takenOffset, takenCount, headBytes, requestsOffset, slotCount, slotBytes } = this.layout;
    const taken = Array.from({ length: takenCount }, (_, index) => takenOffset + index * headBytes);
    const slots = Array.from({ length: slotCount }, (_, index) => requestsOffset + index * slotBytes);
    const offsets = [...taken, ...slots].filter((offset) => this.#keyAt(offset) !== 0 && !unanswered.has(this.#word(offset, 1)));
    const shelved = this.#requests.all().map(({ key }) => key);
    const waiting = await this.#stillWaiting([...shelved, ...offsets.map((offset) => this.#keyAt(offset))]);
    for (const key of shelved) if (!waiting.has(key)) this.#requests.delete(key);
    for (const offset of offsets) {
      if (!waiting.has(this.#keyAt(offset)) || this.#requests.has(this.#keyAt(offset))) continue;
      if (offset >= requestsOffset) this.#shelveEffect(offset);
      this.#shelve(offset, this.#word(offset, 0));
    }
    for (const { key, values } of this.#effects.all()) {
      const [seq = 0, runBytes = 0, ino = 0] = values;
      if (waiting.has(key) && isKept(seq, runBytes)) this.#effects.put(key, [0, 0, ino]);
      else this.#effects.delete(key);
    }
    dropUnfinishedHandles(this.handOver);
  }

  /**
   * Answers EAGAIN to an INTERRUPT of each request, which has the next number. The kernel says
   * ENOENT if the request is answered, and EINVAL if it waits and was not interrupted. Otherwise it
   * sends the INTERRUPT again. Source: fuse_dev_do_write() in fs/fuse/dev.c, since Linux 5.1.
   */
  async #stillWaiting(keys: readonly number[]): Promise<Set<number>> {
    const results = await this.notify(Buffer.concat(keys.map((key) => errorReply(key + 1, eagain))));
    return new Set(keys.filter((_, index) => results[index] === 0 || results[index] === errno.EINVAL));
  }

  /** Between `collect` and `serve`: from now on, no sync and no unmount waits for the session. */
  refuseSyncs(): void {
    const { clock, device } = this.#parts;
    const { requestsOffset, lengthsOffset, slotBytes } = this.layout;
    const refuse = (key: number, number: number): void => {
      this.#forget(key);
      // It fails only when the mount has ended.
      this.notify(errorReply(key, number)).catch(() => undefined);
    };
    const early = (this.#early = new EarlyRequests({
      clock,
      refuse,
      keep: (key, code, bytes) => this.#requests.put(key, [0, code], bytes),
    }));
    for (const { key, values } of this.#requests.all()) if (holdsMachine.has(values[1] ?? 0)) refuse(key, errno.EIO);
    device.start({
      onEnd: (number) => (this.#isReading ? this.#handlers?.onEnd(number) : void (this.#earlyEnd = number)),
      onBatch: (count) => {
        if (this.#isReading) return this.#handlers?.onBatch(count);
        for (let slot = 0; slot < count; slot++)
          early.take(Buffer.from(this.memory, requestsOffset + slot * slotBytes, this.#word(lengthsOffset, slot)));
      },
    });
  }

  /** Gives the collected requests to the session, and then those of the kernel. */
  async serve(onRefused: () => void): Promise<void> {
    const { clock, logger, device } = this.#parts;
    if (this.#early !== null) device.pause();
    const withoutAnswer = this.#early?.close() ?? [];
    const [all, untilMs] = [this.#requests.all(), clock.monotonicMs() + allAloneMs];
    for (const record of all) {
      const { key, values, bytes } = record;
      const [tries = 0, code] = values;
      if (tries >= triesMax) {
        const operation = Object.entries(opcode).find(([, number]) => number === code)?.[0] ?? "";
        const head = Buffer.from(bytes.subarray(0, inHeaderBytes));
        const fields = { operation, node: String(head.readBigInt64LE(16)), pid: head.readUInt32LE(32) };
        logger.error("a request has ended the worker again and again, and gets EIO", fields);
        onRefused();
        await this.notify(errorReply(key, errno.EIO));
        this.#forget(key);
      } else if (tries > 0) await this.#tryAlone(record, code === opcode.setlkw ? 0 : Math.min(aloneMs, untilMs - clock.monotonicMs()));
    }
    for (const record of all) if (record.values[0] === 0) this.#try(record);
    for (const bytes of withoutAnswer) this.#give(bytes);
    this.#isReading = true;
    if (this.#handlers === null) return;
    if (this.#earlyEnd !== null) this.#handlers.onEnd(this.#earlyEnd);
    else if (this.#early !== null) device.resume();
    else device.start(this.#handlers);
  }

  async #tryAlone(record: ShelfRecord, waitMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onFlushed = () => (this.#requests.has(record.key) ? undefined : resolve());
    this.#try(record);
    await (waitMs > 0 ? waitAtMost(this.#parts.clock, waitMs, promise) : setImmediate());
    this.#onFlushed = null;
    // A wait for a lock can outlast any number of workers.
    const left = this.#requests.get(record.key);
    if (left?.values[1] === opcode.setlkw) this.#requests.put(left.key, record.values, left.bytes);
  }

  #try({ key, values: [tries = 0, code = 0], bytes }: ShelfRecord): void {
    // The new record may take the place of these bytes.
    const request = bytes.slice();
    this.#requests.put(key, [tries + 1, code], request);
    this.#give(request);
  }

  #give(request: Uint8Array): void {
    const { requestsOffset, lengthsOffset } = this.layout;
    this.#bytes.set(request, requestsOffset);
    this.#words[lengthsOffset >>> 2] = this.#word(requestsOffset, 0);
    this.#isInherited = true;
    this.#handlers?.onBatch(1);
    this.#isInherited = false;
  }

  /** The next worker comes for an upgrade, so no request is to blame. */
  acquit(): void {
    for (const { key, values, bytes } of this.#requests.all()) this.#requests.put(key, values.with(0, 0), bytes);
  }

  /** The session gets nothing before `serve`. */
  start(handlers: DeviceHandlers): void {
    this.#handlers = {
      onEnd: (number) => handlers.onEnd(number),
      onBatch: (count) => {
        handlers.onBatch(count);
        this.handOver.request = 0;
      },
    };
  }

  flush(count: number, parts: readonly Uint8Array[]): number {
    const failures = this.#parts.device.flush(count, parts);
    for (let reply = 0; reply < count && this.#requests.size > 0; reply++)
      this.#forget(this.#keyAt(this.#word(this.layout.descriptorsOffset, 4 * reply)));
    this.#onFlushed?.();
    return failures;
  }

  pause(): void {
    this.#parts.device.pause();
  }

  resume(): void {
    if (this.#isReading) this.#parts.device.resume();
  }

  notify(messages: Uint8Array, lane?: NotifyLane): Promise<readonly number[]> {
    return this.#parts.device.notify(messages, lane);
  }

  close(): void {
    this.#handlers = null;
    this.#parts.device.close();
  }

  #shelve(offset: number, lengthBytes: number): void {
    this.#requests.put(this.#keyAt(offset), [0, this.#word(offset, 1)], this.#bytes.subarray(offset, offset + lengthBytes));
  }

  /** False if the request of the slot has none. */
  #shelveEffect(offset: number): boolean {
    const [key, at] = [this.#keyAt(offset), (offset >>> 3) - effectFields];
    if (this.#fields[at] !== key) return false;
    this.#effects.put(key, [...this.#fields.subarray(at + 1, at + effectFields)]);
    return true;
  }

  #forget(key: number): void {
    this.#requests.delete(key);
    this.#effects.delete(key);
  }

  /** Requests and replies have their number at the same place. */
  #keyAt(offset: number): number {
    return keyOf(this.#word(offset, 2), this.#word(offset, 3));
  }

  #word(offset: number, index: number): number {
    return this.#words[(offset >>> 2) + index] as number;
  }
}

function errorReply(key: number, number: number): Buffer {
  const reply = Buffer.alloc(outHeaderBytes);
  reply.writeUInt32LE(outHeaderBytes, 0);
  reply.writeInt32LE(-number, 4);
  reply.writeBigUInt64LE(BigInt(key), 8);
  return reply;
}
