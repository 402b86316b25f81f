/**
 * The segment store of the serving node: k+m fragments of each segment on k+m drives of all nodes,
 * read back verified, rebuilt from any k.
 *
 * Invariant: bytes are returned only after the checksum of each 4 KiB block they lie in was right,
 * or after they were rebuilt from blocks whose checksums were right. The caller's segment record
 * names places and generation; a fragment that says otherwise is not used. A fragment that could
 * not be read is reported once through `onDamage`, so that it is repaired in the background.
 */
import { CfsError, assert } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import type { BufferPool } from "../device/buffer-pool.ts";
import type { FragmentDrive } from "./fragment-drive.ts";
import { FragmentHeaders } from "./fragment-headers.ts";
import type { FragmentCodec } from "./fragment-codec.ts";
import { StoreDrives } from "./store-drives.ts";

export const blockBytes = 4096;

export interface StoredRange {
  readonly parts: readonly Uint8Array[];
  release(): void;
}

export interface Damage {
  readonly segment: Segment;
  readonly fragment: number;
  readonly reason: CfsError;
}

export interface SegmentStoreParts {
  readonly pool: BufferPool;
  readonly codec: FragmentCodec;
  readonly logger: Logger;
  readonly clusterId: string;
}

/** Counters for status and metrics; only ever grow. */
export interface SegmentStoreCounts {
  fragmentsWritten: number;
  bytesWritten: number;
  bytesRead: number;
  degradedReads: number;
  fragmentsRepaired: number;
  checksumErrors: number;
}

export class SegmentStore extends StoreDrives {
  readonly #parts: SegmentStoreParts;
  readonly #headers: FragmentHeaders;
  readonly counts: SegmentStoreCounts = {
    fragmentsWritten: 0,
    bytesWritten: 0,
    bytesRead: 0,
    degradedReads: 0,
    fragmentsRepaired: 0,
    checksumErrors: 0,
  };
  onDamage: ((damage: Damage) => void) | null = null;
  /** A write to the drive failed: it is not to be trusted with new data. */
  onDriveFailed: ((drive: number, reason: CfsError) => void) | null = null;

  constructor(parts: SegmentStoreParts) {
    super();
    this.#parts = parts;
    this.#headers = new FragmentHeaders(parts.pool, parts.codec, parts.clusterId);
  }

  /**
   * Writes the fragments of a packed segment, each on a drive of its own, and resolves when they
   * are on stable storage. `fragments` is borrowed: k+m times (header page and payload). When a
   * drive fails meanwhile, another takes its place; when none is left, the segment is stored as
   * long as at least one fragment more than k is on stable storage (k+m when m is 0), else the
   * write fails: NO_SPACE when full drives are among them, otherwise IO.
   */
  async write(id: number, k: number, m: number, fragmentBytes: number, fragments: Uint8Array): Promise<FragmentPlace[]> {
    const sizeBytes = fragmentBytes + blockBytes;
    assert(fragments.length >= (k + m) * sizeBytes, "all fragments are there");
    const chosen = this.planner.choose({ k, m }, id);
    if (!chosen) throw new CfsError("IO", `${k}+${m} needs ${k + m} drives, ${this.driveIndexes.length} are healthy`);
    const tried = new Set(chosen);
    const targets = chosen.map((drive) => this.drive(drive));
    let missing = 0;
    let fullDrives = 0;
    const places = await Promise.all(
      chosen.map(async (drive, index): Promise<FragmentPlace> => {
        const bytes = fragments.subarray(index * sizeBytes, (index + 1) * sizeBytes);
        for (let target = targets[index] ?? null; target !== null; target = targets[index] ?? null) {
          const written = await this.#writeOne(target, bytes);
          if (written.place !== null) return written.place;
          if (written.isFull) fullDrives++;
          targets[index] = null;
          targets[index] = this.takeSpare({ id, m }, targets, tried);
        }
        missing++;
        // Container 0 never exists: the place of a fragment that was never written.
        return { drive, container: 0, offsetBytes: 0 };
      }),
    );
    if (missing > Math.max(0, m - 1) && missing > 0) {
      const why = fullDrives > 0 ? `; ${fullDrives} drives are full` : "";
      throw new CfsError(fullDrives > 0 ? "NO_SPACE" : "IO", `segment ${id}: ${missing} of ${k + m} fragments could not be written${why}`);
    }
    this.counts.fragmentsWritten += k + m - missing;
    this.counts.bytesWritten += (k + m - missing) * sizeBytes;
    return places;
  }

  /** Where the bytes are on stable storage; null when they are not. */
  async #writeOne(target: FragmentDrive, bytes: Uint8Array): Promise<{ place: FragmentPlace | null; isFull: boolean }> {
    const drive = target.index;
    if (this.drive(drive) !== target) return { place: null, isFull: false };
    this.onSpent?.(drive, bytes.length);
    try {
      return { place: await target.store(bytes), isFull: false };
    } catch (reason) {
      const error = CfsError.from(reason);
      // A full drive is not a failed one, nor is one whose node does not answer or works for
      // somebody else.
      const isFull = error.code === "NO_SPACE";
      if (isFull) this.onSpent?.(drive, Number.POSITIVE_INFINITY);
      if (isFull) this.#parts.logger.warn("a drive is full", { drive, reason: error.message });
      else if (error.code === "UNREACHABLE" || error.code === "STALE_HANDLE")
        this.#parts.logger.warn("a node did not store a fragment", { node: target.node, drive, reason: error.message });
      else this.#driveFailed(drive, error);
      return { place: null, isFull };
    }
  }

  #driveFailed(drive: number, reason: CfsError): void {
    if (this.drive(drive) === null) return;
    this.#parts.logger.error("writing to a drive failed", { drive, reason: reason.message });
    this.onDriveFailed?.(drive, reason);
  }

  /** Reads [offset, offset+length) of the segment's payload. */
  async read(segment: Segment, offsetBytes: number, lengthBytes: number): Promise<StoredRange> {
    assert(lengthBytes > 0 && offsetBytes + lengthBytes <= segment.k * segment.fragmentBytes, "the range is inside the segment");
    const first = Math.floor(offsetBytes / segment.fragmentBytes);
    const last = Math.floor((offsetBytes + lengthBytes - 1) / segment.fragmentBytes);
    if (first === last) return this.#readPart(segment, first, offsetBytes - first * segment.fragmentBytes, lengthBytes);
    const pending: Promise<StoredRange>[] = [];
    for (let index = first; index <= last; index++) {
      const begin = Math.max(offsetBytes - index * segment.fragmentBytes, 0);
      const end = Math.min(offsetBytes + lengthBytes - index * segment.fragmentBytes, segment.fragmentBytes);
      pending.push(this.#readPart(segment, index, begin, end - begin));
    }
    return joinRanges(await Promise.allSettled(pending));
  }

  async #readPart(segment: Segment, index: number, beginBytes: number, lengthBytes: number): Promise<StoredRange> {
    const firstBlock = Math.floor(beginBytes / blockBytes);
    const blockCount = Math.ceil((beginBytes + lengthBytes) / blockBytes) - firstBlock;
    const buffer = await this.readBlocks(segment, index, firstBlock, blockCount);
    this.counts.bytesRead += lengthBytes;
    const begin = beginBytes - firstBlock * blockBytes;
    return { parts: [buffer.subarray(begin, begin + lengthBytes)], release: () => this.#parts.pool.give(buffer) };
  }

  /**
   * Verified blocks of one fragment in a pool buffer that the caller gives back; rebuilt from the
   * others where it must be.
   */
  async readBlocks(segment: Segment, index: number, firstBlock: number, blockCount: number): Promise<Uint8Array> {
    try {
      return await this.readOwnBlocks(segment, index, firstBlock, blockCount);
    } catch (reason) {
      const error = CfsError.from(reason);
      if (error.code === "NO_MEMORY") throw error;
      this.counts.degradedReads++;
      if (error.code === "CORRUPT") this.counts.checksumErrors++;
      this.onDamage?.({ segment, fragment: index, reason: error });
      return this.#rebuildBlocks(segment, index, firstBlock, blockCount, error);
    }
  }

  /** Verified blocks of one fragment from its own drive only. */
  async readOwnBlocks(segment: Segment, index: number, firstBlock: number, blockCount: number): Promise<Uint8Array> {
    const place = segment.places[index] as FragmentPlace;
    const drive = this.#mustHave(place.drive);
    const buffer = await this.#parts.pool.takeOrWait(blockCount * blockBytes);
    try {
      const reading = drive.read(place, blockBytes * (firstBlock + 1), buffer);
      const knowing = this.#headers.known(segment, index) ?? this.#headers.load(segment, index, drive);
      // Both have ended before the buffer may be given back, also when one fails.
      const [read, known] = await Promise.allSettled([reading, knowing]);
      if (read.status === "rejected") throw read.reason;
      if (known.status === "rejected") throw known.reason;
      if (!this.#parts.codec.verifyBlocks(buffer, known.value.checksums, firstBlock, blockCount)) {
        const last = firstBlock + blockCount - 1;
        const where = firstBlock === last ? `block ${last}` : `blocks ${firstBlock} to ${last}`;
        throw new CfsError("CORRUPT", `wrong checksum in ${where} of a fragment`, { details: { segment: segment.id, fragment: index } });
      }
      return buffer;
    } catch (reason) {
      this.#parts.pool.give(buffer);
      throw reason;
    }
  }

  /** The same blocks of k other fragments give the wanted ones back. */
  async #rebuildBlocks(segment: Segment, index: number, firstBlock: number, blockCount: number, cause: CfsError): Promise<Uint8Array> {
    const { k, m } = segment;
    const present: (Uint8Array | null)[] = Array.from({ length: k + m }, () => null);
    const others = Array.from({ length: k + m }, (_, at) => at).filter((at) => at !== index);
    const isHere = (at: number): boolean => this.isHere((segment.places[at] as FragmentPlace).drive);
    const candidates = [...others.filter(isHere), ...others.filter((at) => !isHere(at))];
    try {
      let have = 0;
      while (have < k) {
        const batch = candidates.splice(0, k - have);
        if (batch.length === 0) {
          throw new CfsError("IO", `segment ${segment.id}: only ${have} of the ${k} fragments that are needed can be read`, { cause });
        }
        const read = await Promise.allSettled(batch.map((at) => this.readOwnBlocks(segment, at, firstBlock, blockCount)));
        read.forEach((result, position) => {
          if (result.status === "rejected") return;
          present[batch[position] as number] = result.value;
          have++;
        });
      }
      const target = await this.#parts.pool.takeOrWait(blockCount * blockBytes);
      this.#parts.codec.rebuild(k, m, present, index, target);
      return target;
    } finally {
      for (const buffer of present) if (buffer) this.#parts.pool.give(buffer);
    }
  }

  /**
   * Writes a whole fragment again, on the drive `to`: rebuilt from the others, or copied where only
   * its place changes. Resolves with the new place once it is on stable storage; null when there is
   * no such drive.
   */
  async repair(segment: Segment, index: number, to: number | null = this.planner.target(segment, index)): Promise<FragmentPlace | null> {
    const { drive: own, container } = segment.places[index] as FragmentPlace;
    const target = this.drive(to ?? -1);
    if (target === null) return null;
    const blockCount = segment.fragmentBytes / blockBytes;
    const whole = await this.#parts.pool.takeOrWait(segment.fragmentBytes + blockBytes);
    try {
      const isMoving = target.index !== own && container !== 0 && this.isHere(own);
      const rebuilt = isMoving
        ? await this.readBlocks(segment, index, 0, blockCount)
        : await this.#rebuildBlocks(segment, index, 0, blockCount, new CfsError("IO", "repair was asked for"));
      try {
        whole.set(rebuilt, blockBytes);
      } finally {
        this.#parts.pool.give(rebuilt);
      }
      this.#parts.codec.sealFragment(whole, this.#headers.any(segment), index);
      const place = await target.store(whole);
      this.#headers.forget(segment, index);
      this.counts.fragmentsRepaired++;
      return place;
    } finally {
      this.#parts.pool.give(whole);
    }
  }

  /** Numbers of drives mean nothing to people: who reports the error says which drive it is. */
  #mustHave(index: number): FragmentDrive {
    const drive = this.drive(index);
    if (!drive || drive.presence === "lost")
      throw new CfsError("NO_DEVICE", "the drive of a fragment is missing", { details: { drive: index } });
    return drive;
  }

  /**
   * Reads the header of one fragment from its drive and compares it with the segment; throws what
   * is wrong.
   */
  async checkHeader(segment: Segment, index: number): Promise<void> {
    const place = segment.places[index] as FragmentPlace;
    await this.#headers.load(segment, index, this.#mustHave(place.drive));
  }

  /**
   * Reads a whole fragment, header and payload, from its own drive and verifies it; throws what is
   * wrong.
   */
  async checkFragment(segment: Segment, index: number): Promise<void> {
    await this.checkHeader(segment, index);
    this.#parts.pool.give(await this.readOwnBlocks(segment, index, 0, segment.fragmentBytes / blockBytes));
  }

  /** Bytes of the segment's chunk table: any of its headers says so. */
  async tableBytes(segment: Segment): Promise<number> {
    let last: unknown = null;
    for (const [index, place] of segment.places.entries()) {
      const drive = this.drive(place.drive);
      if (drive?.presence !== "here") continue;
      try {
        return (this.#headers.known(segment, index) ?? (await this.#headers.load(segment, index, drive))).tableBytes;
      } catch (reason) {
        last = reason;
      }
    }
    throw new CfsError("IO", `segment ${segment.id}: no header can be read`, { cause: last });
  }

  async freeAll(segment: Segment): Promise<void> {
    this.#headers.forgetAll(segment);
    await Promise.all(segment.places.map((place) => this.free(place, segment.fragmentBytes)));
  }
}

function joinRanges(results: readonly PromiseSettledResult<StoredRange>[]): StoredRange {
  const ranges: StoredRange[] = [];
  let failed: PromiseRejectedResult | null = null;
  for (const result of results) {
    if (result.status === "fulfilled") ranges.push(result.value);
    else failed ??= result;
  }
  const release = (): void => {
    for (const range of ranges) range.release();
  };
  if (failed) {
    release();
    throw CfsError.from(failed.reason);
  }
  return { parts: ranges.flatMap((range) => range.parts), release };
}
