/**
 * Buffers for the data of requests. A new large buffer costs a page fault for every 4 KiB, so they
 * are used again. Each has a power of two of bytes for data, and space for a header before that.
 */
import { withinMemory } from "@cfs/core";

export const headroomBytes = 64;
const keptBytesMax = withinMemory(128 << 20, 1 / 8);

export interface DataBuffer {
  readonly whole: Buffer;
  /** Has the length that was asked for, and old bytes in it. */
  data: Buffer;
}

function classOf(lengthBytes: number): number {
  return Math.max(12, 32 - Math.clz32(lengthBytes - 1));
}

export class Buffers {
  readonly #free: DataBuffer[][] = [];
  #keptBytes = 0;

  /** `lengthBytes` is at least 1. */
  take(lengthBytes: number): DataBuffer {
    const kept = this.#free[classOf(lengthBytes)]?.pop();
    this.#keptBytes -= kept?.whole.length ?? 0;
    if (kept?.data.length === lengthBytes) return kept;
    const whole = kept?.whole ?? Buffer.allocUnsafeSlow(headroomBytes + 2 ** classOf(lengthBytes));
    return { whole, data: whole.subarray(headroomBytes, headroomBytes + lengthBytes) };
  }

  give(buffer: DataBuffer): void {
    // The sizes that clients use change, so the old buffers must not keep the new ones out.
    if (this.#keptBytes > keptBytesMax) {
      this.#free.length = 0;
      this.#keptBytes = 0;
    }
    this.#keptBytes += buffer.whole.length;
    (this.#free[classOf(buffer.data.length)] ??= []).push(buffer);
  }
}
