/**
 * Memory that outlives this process: a file of a memory file system, mapped and locked.
 *
 * What is written to `memory` is there for whoever maps the file next, however this process ended;
 * not after a power cut. Only reserved ranges may be touched: others may have no page behind them,
 * and then the kernel ends the process.
 */
import { CfsError } from "@cfs/core";
import { loadAddon } from "./binding.ts";

interface SharedMemoryBinding {
  errno(): number;
  memory(): ArrayBuffer;
  reserve(offset: number, length: number): number;
  release(offset: number, length: number): void;
  unlock(): void;
}

interface SharedMemoryAddon {
  readonly SharedMemoryBinding: {
    new (path: Uint8Array, length: number): SharedMemoryBinding;
    partOf(fd: number, offset: number, length: number): SharedMemoryBinding;
  };
}

const wouldBlock = 11;

export class SharedMemory {
  readonly memory: ArrayBuffer;
  readonly #binding: SharedMemoryBinding;

  private constructor(binding: SharedMemoryBinding) {
    this.#binding = binding;
    this.memory = binding.memory();
  }

  static #map(path: string, lengthBytes: number): SharedMemoryBinding {
    return new (loadAddon() as SharedMemoryAddon).SharedMemoryBinding(Buffer.from(path), lengthBytes);
  }

  /** A new file of up to 4 GiB, without pages. */
  static create(path: string, lengthBytes: number): SharedMemory {
    const binding = SharedMemory.#map(path, lengthBytes);
    if (binding.errno() !== 0) throw CfsError.fromErrno(binding.errno(), `${path} cannot be made`);
    return new SharedMemory(binding);
  }

  /** A part of an open file. It stays locked as long as any process has this descriptor. */
  static partOf(fd: number, offsetBytes: number, lengthBytes: number): SharedMemory {
    const binding = (loadAddon() as SharedMemoryAddon).SharedMemoryBinding.partOf(fd, offsetBytes, lengthBytes);
    if (binding.errno() !== 0) throw CfsError.fromErrno(binding.errno(), `${lengthBytes} bytes of descriptor ${fd} cannot be mapped`);
    return new SharedMemory(binding);
  }

  /** What a process left behind; null while one still works with it. */
  static takeOver(path: string): SharedMemory | null {
    const binding = SharedMemory.#map(path, 0);
    if (binding.errno() === wouldBlock) return null;
    if (binding.errno() !== 0) throw CfsError.fromErrno(binding.errno(), `${path} cannot be mapped`);
    return new SharedMemory(binding);
  }

  /** Another may take it over. The memory stays readable. */
  unlock(): void {
    this.#binding.unlock();
  }

  /** False when the file system has no room. */
  reserve(offsetBytes: number, lengthBytes: number): boolean {
    return this.#binding.reserve(offsetBytes, lengthBytes) === 0;
  }

  /** Gives the pages of a range back. It must be reserved again before it is touched. */
  release(offsetBytes: number, lengthBytes: number): void {
    this.#binding.release(offsetBytes, lengthBytes);
  }
}
