/**
 * What a drive does with containers in which nothing is stored any more: it tells a sweep what they
 * hold, cuts them, and removes the empty ones (docs/internals/segments.md#orphans).
 *
 * Invariants: no second sweep will come, so each change here is durable before it counts. Neither a
 * count of blocks nor a read alone proves that a container is empty.
 */
import { blockBytes } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import { ByteBudget } from "./byte-budget.ts";
import { nullIfMissing, sizesOf } from "./container-files.ts";
import type { ContainerFiles } from "./container-files.ts";
import { listContainers } from "./container-numbers.ts";
import { claimedSegment } from "./fragment-format.ts";
import { GroupSync } from "./group-sync.ts";
import { gapsOf, joinBounds } from "./used-ranges.ts";
import type { Bounds } from "./used-ranges.ts";

/** One lookup costs as much as so many names in a listing. */
const namesPerLookup = 64;
/** The file system's own block for a file with many holes. Each fragment is larger. */
const slackBytes = blockBytes;
const pieceBytes = 512 << 10;
/** Punches are remembered for so many containers, and with so many bounds for each. */
const [punchedMax, boundsMax] = [256, 256];
/** Each punch or sync takes a slot of the ring and a thread, which the syncs of users need too. */
const requestsMax = 8;
const zeros = Buffer.alloc(pieceBytes);

export class SealedContainers {
  readonly #io: Io;
  readonly #files: ContainerFiles;
  /** Since this start. The container with the latest punch comes last. */
  readonly #punched = new Map<number, number[]>();
  /** Apart from the syncs of writes, so that no user waits for it. */
  readonly #punches: GroupSync = new GroupSync(async (container) => void (await this.#syncOrRemove(container).catch(nullIfMissing)));
  readonly #requests = new ByteBudget(requestsMax);
  /** All punches so far have ended. */
  #allPunched: Promise<void> = Promise.resolve();
  #gathering: { readonly containers: Set<number>; readonly settled: Promise<void> } | null = null;

  constructor(io: Io, files: ContainerFiles) {
    this.#io = io;
    this.#files = files;
  }

  /** Those in [begin, end) that exist. The cost follows the length of that range. */
  async list(begin: number, end: number): Promise<number[]> {
    if ((end - begin) * namesPerLookup > end)
      return (await listContainers(this.#io, this.#files.directory)).filter((number) => number >= begin && number < end);
    const found: number[] = [];
    for (let number = begin; number < end; number++) if ((await sizesOf(this.#io, this.#files.pathOf(number))) !== null) found.push(number);
    return found;
  }

  /** See `FragmentDrive.strays`. */
  async strays(container: number, used: Bounds): Promise<number[] | null> {
    const inspect = async (file: IoFile): Promise<number[] | null> => {
      await this.#io.syncData(file);
      const sizes = await sizesOf(this.#io, this.#files.pathOf(container));
      if (sizes === null) return null;
      const gaps = gapsOf(used, sizes.sizeBytes);
      const usedBytes = gaps.reduce((left, { begin, end }) => left - (end - begin), sizes.sizeBytes);
      // A file system that compresses, or does not count, has less. That says nothing.
      const excessBytes = (sizes.allocatedBytes ?? 0) - usedBytes;
      if (used.length > 0 && (gaps.length === 0 || (excessBytes >= 0 && excessBytes <= slackBytes))) return null;
      const ids = new Set<number>();
      // Each block counts, because file data can look like a header and state any length.
      for (const { begin, end } of gaps)
        for await (const piece of this.#filledPieces(file, begin, end))
          for (let at = 0; at + blockBytes <= piece.length; at += blockBytes) ids.add(claimedSegment(piece, at));
      ids.delete(0);
      return [...ids].toSorted((one, other) => one - other);
    };
    return await this.#files.use(container, inspect).catch(nullIfMissing);
  }

  /** The parts of a range that are short, or not all zeros. Each is borrowed until the next one. */
  async *#filledPieces(file: IoFile, begin: number, end: number): AsyncGenerator<Buffer, void, void> {
    const memory = await this.#io.pool.takeOrWait(pieceBytes);
    try {
      for (let at = begin; at < end; at += pieceBytes) {
        const lengthBytes = Math.min(pieceBytes, end - at);
        const count = await this.#io.read(file, memory.subarray(0, Math.ceil(lengthBytes / blockBytes) * blockBytes), at);
        if (count < lengthBytes || zeros.compare(memory, 0, count, 0, count) !== 0)
          yield Buffer.from(memory.buffer, memory.byteOffset, count);
      }
    } finally {
      this.#io.pool.give(memory);
    }
  }

  /** `isFinal` is asked afterwards: a container that no sweep will visit is settled. */
  async punch(container: number, offsetBytes: number, sizeBytes: number, isFinal: () => boolean): Promise<void> {
    const punched = this.#requests.run(1, () => this.#files.use(container, (file) => this.#io.punch(file, offsetBytes, sizeBytes)));
    const before = this.#allPunched;
    this.#allPunched = punched.catch(() => undefined).then(() => before);
    await punched;
    if (!isFinal()) return;
    this.#notePunch(container, offsetBytes, sizeBytes);
    await this.settle(container);
  }

  /**
   * Makes a punch or a cut durable, and removes the container if nothing is left. The punches that
   * are under way share that sync.
   */
  settle(container: number): Promise<void> {
    if (this.#gathering === null) {
      const containers = new Set<number>();
      const settled = this.#allPunched.then(() => {
        this.#gathering = null;
        for (const one of containers) this.#punches.unsynced.add(one);
        return this.#punches.sync();
      });
      this.#gathering = { containers, settled };
    }
    this.#gathering.containers.add(container);
    return this.#gathering.settled;
  }

  /** A large delete then removes its containers without a read. */
  #notePunch(container: number, offsetBytes: number, sizeBytes: number): void {
    const bounds = this.#punched.get(container) ?? [];
    const isLong = bounds.push(offsetBytes, offsetBytes + sizeBytes) > 2 * boundsMax;
    this.#punched.delete(container);
    this.#punched.set(container, isLong ? joinBounds(bounds).slice(0, boundsMax) : bounds);
    if (this.#punched.size > punchedMax) this.#punched.delete(this.#punched.keys().next().value as number);
  }

  async #syncOrRemove(container: number): Promise<void> {
    const isEmpty = await this.#files.use(container, async (file) => {
      await this.#requests.run(1, () => this.#io.syncData(file));
      return this.#isEmpty(container, file);
    });
    if (isEmpty) await this.#files.remove(container);
  }

  async #isEmpty(container: number, file: IoFile): Promise<boolean> {
    const { sizeBytes = 0, allocatedBytes = Infinity } = (await sizesOf(this.#io, this.#files.pathOf(container))) ?? {};
    // It had fragments, so this size is wrong.
    if (sizeBytes === 0) return false;
    const rest = gapsOf(this.#punched.get(container) ?? [], sizeBytes);
    if (rest.length === 0) return true;
    if (allocatedBytes > slackBytes) return false;
    // Some file systems report no blocks for any file. Each sealed drive has this one.
    if (((await sizesOf(this.#io, `${this.#files.directory}/term`))?.allocatedBytes ?? 0) === 0) return false;
    for (const { begin, end } of rest) for await (const _piece of this.#filledPieces(file, begin, end)) return false;
    return true;
  }

  async trim(container: number, usedBytes: number): Promise<void> {
    if (usedBytes === 0) return this.#files.remove(container);
    await this.#files.use(container, async (file) => (file.sizeBytes === usedBytes ? undefined : this.#io.truncate(file, usedBytes)));
  }
}
