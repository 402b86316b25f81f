/**
 * Buffers in which uploads collect their writes. A socket gives 64 KiB at most, and each write
 * costs the server a command and an extent, which every later read pays for again.
 *
 * Invariant: at most `countMax` are in use. An upload that gets none writes each piece by itself.
 */

/** The vfs copies a longer write once more. */
export const batchBytes: number = 1 << 20;
const countMax = 64;
/** New memory costs a page fault for each 4 KiB. */
const keptCountMax = 16;

export class WriteBatches {
  usedCount = 0;
  readonly #kept: Buffer[] = [];

  take(): Buffer | null {
    if (this.usedCount === countMax) return null;
    this.usedCount++;
    return this.#kept.pop() ?? Buffer.allocUnsafeSlow(batchBytes);
  }

  giveBack(batch: Buffer): void {
    this.usedCount--;
    if (this.#kept.length < keptCountMax) this.#kept.push(batch);
  }
}
