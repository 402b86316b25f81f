/**
 * Counts and times the requests that pass a device, for metrics. It stands between the kernel and
 * the session, so a mount without metrics does nothing for them.
 *
 * Invariant: each noted request gets one reply, which removes it. So there are no more of them than
 * the session has pending.
 */
import { type CallFigures, type CallGroup, ChurnMap, type Clock, errnoName } from "@cfs/core";
import type { Device, DeviceHandlers, DeviceLayout, NotifyLane } from "./device.ts";
import { opcode, outHeaderBytes, unanswered } from "./protocol.ts";

interface Began {
  readonly code: number;
  readonly atMs: number;
  readonly batch: number;
}

const names: ReadonlyMap<number, string> = new Map(
  Object.entries(opcode).map(([name, code]) => [code, name.replaceAll(/[A-Z]/g, "_$&").toLowerCase()]),
);
const groups: Readonly<Record<number, CallGroup>> = {
  [opcode.read]: "read",
  [opcode.write]: "write",
  [opcode.fsync]: "sync",
  [opcode.fsyncdir]: "sync",
  [opcode.getlk]: "lock",
  [opcode.setlk]: "lock",
  [opcode.setlkw]: "lock",
};

export class MeasuredDevice implements Device {
  readonly memory: ArrayBuffer;
  readonly layout: DeviceLayout;
  /** Requests that were answered in their own batch, from memory. */
  immediateCount = 0;
  readonly #device: Device;
  readonly #figures: CallFigures;
  readonly #clock: Clock;
  readonly #words: Uint32Array;
  /** By the low word of their number, which does not repeat while a request waits. */
  readonly #began = new ChurnMap<number, Began>();
  #batch = 0;

  constructor(device: Device, figures: CallFigures, clock: Clock) {
    this.memory = device.memory;
    this.layout = device.layout;
    this.#device = device;
    this.#figures = figures;
    this.#clock = clock;
    this.#words = new Uint32Array(device.memory);
  }

  get pendingCount(): number {
    return this.#began.size;
  }

  /** For how long the oldest request has waited. A wait for a lock may last, and does not count. */
  get longestWaitMs(): number {
    let firstMs = Infinity;
    for (const { code, atMs } of this.#began.values()) if (code !== opcode.setlkw) firstMs = Math.min(firstMs, atMs);
    return Math.max(0, this.#clock.monotonicMs() - firstMs);
  }

  start(handlers: DeviceHandlers): void {
    this.#device.start({
      onEnd: (errno) => handlers.onEnd(errno),
      onBatch: (count) => {
        this.#noteRequests(count);
        handlers.onBatch(count);
        this.#batch++;
      },
    });
  }

  flush(count: number, parts: readonly Uint8Array[]): number {
    const nowMs = this.#clock.monotonicMs();
    const descriptors = this.layout.descriptorsOffset >>> 2;
    for (let reply = 0; reply < count; reply++) this.#noteReply(this.#word(descriptors + reply * 4) >>> 2, nowMs);
    return this.#device.flush(count, parts);
  }

  pause(): void {
    this.#device.pause();
  }

  resume(): void {
    this.#device.resume();
  }

  notify(messages: Uint8Array, lane?: NotifyLane): Promise<readonly number[]> {
    return this.#device.notify(messages, lane);
  }

  close(): void {
    this.#device.close();
  }

  #word(index: number): number {
    return this.#words[index] as number;
  }

  /** fuse_in_header: | length 4 | opcode 4 | unique 8 | … */
  #noteRequests(count: number): void {
    const { requestsOffset, slotBytes } = this.layout;
    const atMs = this.#clock.monotonicMs();
    for (let slot = 0; slot < count; slot++) {
      const header = (requestsOffset + slot * slotBytes) >>> 2;
      const code = this.#word(header + 1);
      if (!unanswered.has(code)) this.#began.set(this.#word(header + 2), { code, atMs, batch: this.#batch });
    }
  }

  /** fuse_out_header: | length 4 | error 4 | unique 8 |. The reply to a write goes on with its size. */
  #noteReply(header: number, nowMs: number): void {
    const began = this.#began.get(this.#word(header + 2));
    if (began === undefined) return;
    this.#began.delete(this.#word(header + 2));
    const { code } = began;
    const error = this.#word(header + 1) | 0;
    this.#figures.count(names.get(code) ?? "other", groups[code] ?? "metadata", nowMs - began.atMs, error < 0 ? errnoName(-error) : null);
    if (began.batch === this.#batch) this.immediateCount++;
    if (error !== 0) return;
    if (code === opcode.read) this.#figures.readBytes += this.#word(header) - outHeaderBytes;
    if (code === opcode.write) this.#figures.writtenBytes += this.#word(header + 4);
  }
}
