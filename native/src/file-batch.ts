/**
 * Calls on ordinary files, collected in a batch that one thread of Node's pool runs in order.
 *
 * Paths are byte strings: each character is one byte. Each call returns the index of its result,
 * which is a number or -errno. A call that fails does not stop the batch. Buffers are borrowed
 * until `run` settles. native/crates/files reads the batch.
 */
import { assert, ByteWriter } from "@cfs/core";
import { loadAddon } from "./binding.ts";

interface FilesAddon {
  runFileBatch(batch: Uint8Array, buffers: readonly Uint8Array[]): Promise<Float64Array>;
  parityWeights(level: number): Uint8Array | null;
  recoveryWeights(lost: readonly number[], levels: readonly number[]): Uint8Array | null;
  tryLock(fd: number): number;
  openBacking(deviceFd: number, fd: number): number;
  closeBacking(deviceFd: number, id: number): number;
}

let loaded: FilesAddon | null = null;
const addon = (): FilesAddon => (loaded ??= loadAddon() as FilesAddon);

/** An input or output of `combine`. */
export interface CodedRange {
  /** A path, or a buffer whose first bytes are meant. */
  readonly place: string | Uint8Array;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** Where the range begins in the sum. */
  readonly atBytes: number;
  /** The CRC32C that it must have. Otherwise its result is -EUCLEAN. */
  readonly crc: number | null;
  /** The page cache is bypassed if alignment and file system allow it. */
  readonly isDirect?: boolean;
}

export interface WeightedRange {
  readonly range: CodedRange;
  /** One for each output. */
  readonly weights: readonly number[];
}

export type FileAttributes = Readonly<Record<"uid" | "gid" | "atimeSec" | "atimeNsec" | "mtimeSec" | "mtimeNsec", number>>;

export class FileBatch {
  readonly #writer = new ByteWriter(512);
  readonly #buffers: Uint8Array[] = [];
  #resultCount = 0;

  get resultCount(): number {
    return this.#resultCount;
  }

  run(): Promise<Float64Array> {
    return this.#resultCount === 0 ? Promise.resolve(new Float64Array()) : addon().runFileBatch(this.#writer.lend(), this.#buffers);
  }

  /**
   * Each output becomes a weighted sum of the inputs over GF(2^8). The results are the CRC32C of
   * each input, then of each output. If an input fails, no output is written.
   */
  combine(inputs: readonly WeightedRange[], outputs: readonly CodedRange[]): number {
    this.#writer.u8(0).varint(outputs.length);
    for (const range of outputs) this.#range(range);
    this.#writer.varint(inputs.length);
    for (const { range, weights } of inputs) {
      assert(weights.length === outputs.length, "an input has a weight for each output");
      this.#range(range);
      for (const weight of weights) this.#writer.u8(weight);
    }
    const first = this.#resultCount;
    this.#resultCount += inputs.length + outputs.length;
    return first;
  }

  /** A file that exists stays as it is. */
  create(path: string, mode: number): number {
    return this.#onContent(1, path, mode);
  }

  write(path: string, offsetBytes: number, bytes: Uint8Array): number {
    return this.#onContent(2, path, offsetBytes, this.#borrow(bytes));
  }

  resize(path: string, sizeBytes: number): number {
    return this.#onContent(3, path, sizeBytes);
  }

  /** Allocates space and keeps the size. */
  reserve(path: string, offsetBytes: number, lengthBytes: number): number {
    return this.#onContent(4, path, offsetBytes, lengthBytes);
  }

  /** Writes zeros if the file system has no holes. */
  punch(path: string, offsetBytes: number, lengthBytes: number): number {
    return this.#onContent(5, path, offsetBytes, lengthBytes);
  }

  startWriteBack(path: string): number {
    return this.#onContent(6, path);
  }

  /** Allocates space and makes the file longer. */
  extend(path: string, offsetBytes: number, lengthBytes: number): number {
    return this.#onContent(7, path, offsetBytes, lengthBytes);
  }

  /** The result is the number of bytes. */
  read(path: string, offsetBytes: number, into: Uint8Array): number {
    return this.#onContent(10, path, offsetBytes, this.#borrow(into));
  }

  sync(path: string): number {
    return this.#onContent(11, path);
  }

  syncFileSystem(path: string): number {
    return this.#onContent(12, path);
  }

  seekData(path: string, offsetBytes: number): number {
    return this.#onContent(13, path, offsetBytes);
  }

  /** The result is the size that the file could have at most, or 2^53 - 1 if that is less. */
  sizeLimit(path: string): number {
    return this.#onContent(15, path);
  }

  dropCache(path: string, offsetBytes: number, lengthBytes: number): number {
    return this.#onContent(14, path, offsetBytes, lengthBytes);
  }

  /** `mode` includes the type. This call and the next ones follow no symbolic link below `root`. */
  make(root: string, path: string, mode: number, rdev = 0, target: Uint8Array | null = null): number {
    this.#onName(20, root, path)
      .varint(mode)
      .varint(rdev)
      .bytes(target ?? new Uint8Array());
    return this.#resultCount++;
  }

  remove(root: string, path: string): number {
    this.#onName(21, root, path);
    return this.#resultCount++;
  }

  removeDirectory(root: string, path: string): number {
    this.#onName(22, root, path);
    return this.#resultCount++;
  }

  /** The result is 1 if the file has this name already. */
  link(root: string, path: string, newPath: string): number {
    this.#onName(23, root, path).latin1(newPath);
    return this.#resultCount++;
  }

  /** Removes `path` only if `otherPath` names the same file. */
  removeLink(root: string, path: string, otherPath: string): number {
    this.#onName(24, root, path).latin1(otherPath);
    return this.#resultCount++;
  }

  /** Never replaces anything. */
  rename(root: string, path: string, newPath: string): number {
    this.#onName(25, root, path).latin1(newPath);
    return this.#resultCount++;
  }

  setAttributes(root: string, path: string, mode: number, to: FileAttributes): number {
    this.#onName(26, root, path).varint(to.uid).varint(to.gid).varint(mode);
    this.#writer.i64(to.atimeSec).varint(to.atimeNsec).i64(to.mtimeSec).varint(to.mtimeNsec);
    return this.#resultCount++;
  }

  /** Null removes the attribute. */
  setXattr(root: string, path: string, name: string, value: Uint8Array | null): number {
    this.#onName(27, root, path)
      .latin1(name)
      .varint(value === null ? 0 : this.#borrow(value) + 1);
    return this.#resultCount++;
  }

  /** An empty name asks for the list of names. The result is the number of bytes. */
  getXattr(root: string, path: string, name: string, into: Uint8Array): number {
    this.#onName(28, root, path).latin1(name).varint(this.#borrow(into));
    return this.#resultCount++;
  }

  #borrow(bytes: Uint8Array): number {
    return this.#buffers.push(bytes) - 1;
  }

  #range({ place, offsetBytes, lengthBytes, atBytes, crc, isDirect }: CodedRange): void {
    if (typeof place === "string") this.#writer.latin1(place).varint(offsetBytes);
    else this.#writer.u8(0).varint(this.#borrow(place));
    this.#writer.varint(lengthBytes).varint(atBytes);
    this.#writer.varint(crc === null ? 0 : crc + 1).u8(isDirect === true ? 1 : 0);
  }

  #onContent(code: number, path: string, first = 0, second = 0): number {
    this.#writer.u8(code).latin1(path).varint(first).varint(second);
    return this.#resultCount++;
  }

  #onName(code: number, root: string, path: string): ByteWriter {
    return this.#writer.u8(code).latin1(root).latin1(path);
  }
}

/** The weight of each of the 250 data columns in a parity level, 0 to 5. */
export function parityWeights(level: number): Uint8Array {
  const weights = addon().parityWeights(level);
  assert(weights !== null, "the level exists");
  return weights;
}

/** The weights of the 250 columns and then of the 6 levels, whose sum is the first lost column. */
export function recoveryWeights(lost: readonly number[], levels: readonly number[]): Uint8Array {
  const weights = addon().recoveryWeights(lost, levels);
  assert(weights !== null, "each lost column has a level of its own");
  return weights;
}

/** Takes an exclusive flock(2) without waiting. Returns 0 or -errno. */
export function tryLock(fd: number): number {
  return addon().tryLock(fd);
}

/** Registers a file for FUSE passthrough. Returns its backing id or -errno. */
export function openBacking(deviceFd: number, fd: number): number {
  return addon().openBacking(deviceFd, fd);
}

export function closeBacking(deviceFd: number, id: number): void {
  addon().closeBacking(deviceFd, id);
}
