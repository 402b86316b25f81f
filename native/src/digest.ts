/** Digests that S3 clients ask for and Node lacks: two CRCs, and MD5 on another thread. */
import { loadAddon } from "./binding.ts";

interface BatchedMd5 {
  add(bytes: Uint8Array): number;
  run(): Promise<void>;
  finish(): string;
}

interface DigestAddon {
  extendCrc32c(bytes: Uint8Array, crc: number): number;
  extendCrc64Nvme(bytes: Uint8Array, crc: bigint): bigint;
  readonly BatchedMd5: new () => BatchedMd5;
}

let loaded: DigestAddon | undefined;

function addon(): DigestAddon {
  return (loaded ??= loadAddon() as DigestAddon);
}

/** The CRC32C of the bytes that gave `crc`, followed by these. That of no bytes is 0. */
export function extendCrc32c(bytes: Uint8Array, crc: number): number {
  return addon().extendCrc32c(bytes, crc);
}

/** The same for the CRC-64 of NVMe. */
export function extendCrc64Nvme(bytes: Uint8Array, crc: bigint): bigint {
  return addon().extendCrc64Nvme(bytes, crc);
}

/** About a millisecond of work, so that handing it to a thread costs little. */
const batchBytes = 512 * 1024;
/** The thread idles between two batches, so a few streams get longer ones. Each holds two. */
const longBatchBytes = 2 << 20;
const longCountMax = 16;
let longCount = 0;

/**
 * MD5 is slower than a network, so a thread of Node's pool hashes one batch while the next one is
 * collected. Less than a batch is hashed at once, without a thread.
 */
export class ThreadedMd5 {
  readonly #native = new (addon().BatchedMd5)();
  #running: Promise<void> | null = null;
  #collectedBytes = 0;
  #isLong = false;

  /** The bytes are borrowed. Await a promise before the next call. */
  update(bytes: Uint8Array): Promise<void> | null {
    if (bytes.length > 0) this.#collectedBytes = this.#native.add(bytes);
    return this.#collectedBytes < (this.#isLong ? longBatchBytes : batchBytes) ? null : this.#runBatch();
  }

  async #runBatch(): Promise<void> {
    if (!this.#isLong && longCount < longCountMax) {
      this.#isLong = true;
      longCount++;
    }
    await this.#running;
    this.#running = this.#native.run();
    this.#collectedBytes = 0;
  }

  /** In hexadecimal. Call it also after a failure, because it frees memory that V8 does not see. */
  async finish(): Promise<string> {
    if (this.#collectedBytes >= batchBytes) await this.#runBatch();
    await this.#running;
    if (this.#isLong) longCount--;
    this.#isLong = false;
    return this.#native.finish();
  }
}
