/**
 * The segment store of the serving node: k+m fragments of each segment on k+m drives of all nodes,
 * read back verified, rebuilt from any k.
 *
 * Invariant: bytes are returned only after the checksum of each 4 KiB block they lie in was right,
 * or after they were rebuilt from blocks whose checksums were right. The caller's segment record
 * names places and generation; a fragment that says otherwise is not used. A fragment that could
 * not be read is reported once through `onDamage`, so that it is repaired in the background.
 */
import { assert, CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import type { BufferPool } from "../device/buffer-pool.ts";
import { lacksSpace } from "../device/lack-of-space.ts";
import { ByteBudget, pooledBytes } from "./byte-budget.ts";
import type { FragmentDrive } from "./fragment-drive.ts";
import type { FragmentCodec, FragmentHeader } from "./fragment-codec.ts";
import { FragmentReader } from "./fragment-reader.ts";
import { blockBytes } from "./fragment-source.ts";
import type { FragmentSource } from "./fragment-source.ts";
import { ReadPace } from "./read-pace.ts";
import { SlowWrites } from "./slow-writes.ts";
import type { FragmentWrite } from "./slow-writes.ts";
import { StoreDrives } from "./store-drives.ts";
import type { PlacedFragment } from "./store-drives.ts";
import type { StoredRange } from "./stored-range.ts";
import type { Target } from "./targets.ts";

export interface Damage {
  readonly segment: Segment;
  readonly fragment: number;
  readonly reason: CfsError;
}

export interface SegmentStoreParts {
  readonly pool: BufferPool;
  /** `Budget.windowBytes`. Default: that of a small server. */
  readonly windowBytes?: number | undefined;
  readonly codec: FragmentCodec;
  readonly logger: Logger;
  readonly clusterId: string;
  /** A rebuild prefers the drives with the lowest values. Default: the first fragments. */
  readonly orderOf?: (drive: number) => number;
  /** With a clock, reads and writes go around slow drives when there are several nodes. */
  readonly clock?: Pick<Clock, "after" | "monotonicMs">;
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

interface Written {
  readonly place: FragmentPlace | null;
  readonly isFull: boolean;
  /** This node has a successor. */
  readonly isFenced?: true;
}

/**
 * An interrupted delete leaves such a segment without some fragments, which is no damage. A node
 * that rebuilds a fragment does not know the chunks and their use.
 */
function isUnused({ liveBytes, chunks }: Segment): boolean {
  return liveBytes === 0 && chunks.length > 0;
}

export class SegmentStore extends StoreDrives {
  readonly #parts: SegmentStoreParts;
  /** For background work. Users have their own, so they never wait for its headers or budget. */
  readonly #reader: FragmentReader<Segment>;
  readonly #userReader: FragmentReader<Segment>;
  readonly #slowWrites: SlowWrites | null;
  readonly #copies = new ByteBudget(6 << 20);
  readonly #repairs = new ByteBudget(8 << 20);
  readonly #checks: ByteBudget;
  readonly counts: SegmentStoreCounts = {
    fragmentsWritten: 0,
    bytesWritten: 0,
    bytesRead: 0,
    degradedReads: 0,
    fragmentsRepaired: 0,
    checksumErrors: 0,
  };
  /** Reads segments that the drives do not have. */
  readCopy: ((segment: Segment, offsetBytes: number, lengthBytes: number) => Promise<StoredRange>) | null = null;
  /** Has the node of its drive verify a fragment. False: this node must read it. */
  checkAtDrive: ((segment: Segment, index: number) => Promise<boolean>) | null = null;
  onDamage: ((damage: Damage) => void) | null = null;
  /** A write to the drive failed: it is not to be trusted with new data. */
  onDriveFailed: ((drive: number, reason: CfsError) => void) | null = null;

  constructor(parts: SegmentStoreParts) {
    super();
    this.#parts = parts;
    this.#checks = new ByteBudget(parts.windowBytes ?? 12 << 20);
    const { clock } = parts;
    const pace = clock === undefined ? null : new ReadPace(clock);
    // A disk delays background reads on purpose.
    this.#reader = this.#newReader(true, () => (this.hasSeveralNodes && this.disks.size === 0 ? pace : null));
    this.#userReader = this.#newReader(false, () => (this.hasSeveralNodes ? pace : null));
    this.#slowWrites = clock === undefined ? null : new SlowWrites({ ...parts, clock, drives: this });
  }

  #newReader(isBackground: boolean, pace: () => ReadPace | null): FragmentReader<Segment> {
    const { pool } = this.#parts;
    const source: FragmentSource<Segment> = {
      isHere: ({ places }, index) => this.isHere((places[index] as FragmentPlace).drive),
      fetch: ({ places }, index, offsetBytes, lengthBytes) =>
        this.#fetch(places[index] as FragmentPlace, offsetBytes, lengthBytes, isBackground),
      take: (lengthBytes) => pool.takeOrWait(lengthBytes),
      give: (buffer) => pool.give(buffer),
    };
    return new FragmentReader({
      ...this.#parts,
      source,
      pace,
      onUnreadable: (segment, fragment, reason) => {
        if (isUnused(segment)) return;
        this.counts.degradedReads++;
        if (reason.code === "CORRUPT") this.counts.checksumErrors++;
        this.onDamage?.({ segment, fragment, reason });
      },
      // If the wanted fragment lies on a missing drive, only these tell why its read fails.
      onBadSource: (segment, fragment, reason) => {
        const isWrong = ["CORRUPT", "IO", "NOT_FOUND"].includes(reason.code) && segment.places[fragment]?.container !== 0;
        if (isWrong && !isUnused(segment)) this.onDamage?.({ segment, fragment, reason });
      },
    });
  }

  /** Reads that were rebuilt because their drive was slow. */
  get hedgedReads(): number {
    return this.#reader.hedgedCount + this.#userReader.hedgedCount;
  }

  /** Tests whether slow drives are fast again. To be called about every second. */
  probeSlow(): void {
    this.#slowWrites?.probe();
  }

  /**
   * Writes the fragments of a packed segment, each on a drive of its own, and resolves when they
   * are on stable storage. `fragments` is borrowed: k+m times (header page and payload). When a
   * drive fails meanwhile, another takes its place; when none is left, the segment is stored as
   * long as at least one fragment more than k is on stable storage (k+m when m is 0), else the
   * write fails: NO_SPACE when full drives are among them, otherwise IO. It fails with UNREACHABLE
   * when a drive knows a later leader.
   * With `mayGiveUp` it fails with AGAIN when drives are slow, and the next write avoids them.
   */
  async write(
    id: number,
    wanted: Target,
    fragmentBytes: number,
    fragments: Uint8Array | Uint8Array[],
    mayGiveUp = false,
    isBackground = false,
  ): Promise<FragmentPlace[]> {
    const { k, m } = wanted;
    const sizeBytes = fragmentBytes + blockBytes;
    assert(fragments.length >= (k + m) * (Array.isArray(fragments) ? 1 : sizeBytes), "all fragments are there");
    const chosen = this.planner.choose(wanted, id);
    if (!chosen) throw new CfsError("IO", `${k}+${m} needs ${k + m} drives, ${this.driveIndexes.length} are healthy`);
    const tried = new Set(chosen);
    const writes = chosen.map((drive, index): FragmentWrite => ({
      segment: id,
      bytes: Array.isArray(fragments) ? (fragments[index] as Uint8Array) : fragments.subarray(index * sizeBytes, (index + 1) * sizeBytes),
      target: this.drive(drive),
      isGivenUp: false,
    }));
    let missing = 0;
    let fullDrives = 0;
    let fencedCount = 0;
    const placing = writes.map(async (write, index): Promise<FragmentPlace> => {
      while (write.target !== null) {
        const written = await (this.#isPooled(write.bytes)
          ? this.#writeOne(id, write.target, write.bytes, isBackground)
          : this.#writeCopy(id, write.target, write.bytes, isBackground));
        if (written.place !== null) return written.place;
        if (written.isFull) fullDrives++;
        if (written.isFenced) fencedCount++;
        write.target = null;
        const targets = writes.map(({ target }) => target);
        if (!write.isGivenUp && fencedCount === 0) write.target = this.takeSpare({ ...wanted, id }, targets, tried);
      }
      missing++;
      // Container 0 never exists: the place of a fragment that was never written.
      return { drive: chosen[index] as number, container: 0, offsetBytes: 0 };
    });
    const mayYield = isBackground && chosen.some((drive) => this.disks.has(drive));
    const slowWrites =
      mayGiveUp && !mayYield && this.hasSeveralNodes && writes.every(({ bytes }) => this.#isPooled(bytes)) ? this.#slowWrites : null;
    const places = await (slowWrites?.watch(writes, placing) ?? Promise.all(placing));
    if (fencedCount > 0) throw new CfsError("UNREACHABLE", `segment ${id}: its shard has another leader`);
    if (missing > Math.max(0, m - 1) && missing > 0) {
      const why = fullDrives > 0 ? `; ${fullDrives} drives are full` : "";
      throw new CfsError(fullDrives > 0 ? "NO_SPACE" : "IO", `segment ${id}: ${missing} of ${k + m} fragments could not be written${why}`);
    }
    assert(new Set(places.map(({ drive }) => drive)).size === k + m, "each fragment of a new segment has a drive of its own");
    this.counts.fragmentsWritten += k + m - missing;
    this.counts.bytesWritten += (k + m - missing) * sizeBytes;
    return places;
  }

  #isPooled({ buffer }: Uint8Array): boolean {
    return buffer === this.#parts.pool.memory;
  }

  /** Drives take only memory of the pool, and a wide segment would use up most of that. */
  #writeCopy(id: number, target: FragmentDrive, bytes: Uint8Array, isBackground: boolean): Promise<Written> {
    const { pool } = this.#parts;
    return this.#copies.run(bytes.length, async () => {
      const copy = await pool.takeOrWait(bytes.length);
      copy.set(bytes);
      return await this.#writeOne(id, target, copy, isBackground).finally(() => pool.give(copy));
    });
  }

  /** Where the bytes are on stable storage; null when they are not. */
  async #writeOne(id: number, target: FragmentDrive, bytes: Uint8Array, isBackground: boolean): Promise<Written> {
    const drive = target.index;
    if (this.drive(drive) !== target) return { place: null, isFull: false };
    this.onSpent?.(drive, bytes.length);
    try {
      return { place: await target.store(bytes, isBackground, this.termOf(id)), isFull: false };
    } catch (reason) {
      const error = CfsError.from(reason);
      if (error.code === "STALE_HANDLE") return { place: null, isFull: false, isFenced: true };
      // A full drive is not a failed one, nor is one whose node does not answer.
      const isFull = lacksSpace(error);
      if (isFull) this.onSpent?.(drive, Number.POSITIVE_INFINITY);
      if (isFull) this.#parts.logger.warn("a drive is full", { drive, reason: error.message });
      else if (error.code === "UNREACHABLE")
        this.#parts.logger.warn("a node did not store a fragment", { node: target.node, drive, reason: error.message });
      else this.driveFailed(drive, error);
      return { place: null, isFull };
    }
  }

  driveFailed(drive: number, reason: CfsError): void {
    if (this.drive(drive) === null) return;
    this.#parts.logger.error("writing to a drive failed", { drive, reason: reason.message });
    this.onDriveFailed?.(drive, reason);
  }

  /** Reads [offset, offset+length) of the segment's payload. */
  read(segment: Segment, offsetBytes: number, lengthBytes: number, isBackground = false): Promise<StoredRange> {
    this.counts.bytesRead += lengthBytes;
    const readCopy = segment.copy === undefined ? null : this.readCopy;
    if (segment.places.length === 0)
      return (
        readCopy?.(segment, offsetBytes, lengthBytes) ??
        Promise.reject(new CfsError("IO", `segment ${segment.id} is neither on the drives nor in S3`))
      );
    const reading = (isBackground ? this.#reader : this.#userReader).read(segment, offsetBytes, lengthBytes);
    return readCopy === null ? reading : reading.catch(() => readCopy(segment, offsetBytes, lengthBytes));
  }

  /** Those of the blocks of one fragment, if its header is in memory. */
  knownChecksums(segment: Segment, index: number): Uint8Array | null {
    return this.#userReader.headers.known(segment, index)?.checksums ?? null;
  }

  /** Brings the header into memory. */
  loadChecksums(segment: Segment, index: number): Promise<unknown> {
    return this.#userReader.headers.load(segment, index);
  }

  async #fetch(place: FragmentPlace, offsetBytes: number, lengthBytes: number, isBackground: boolean): Promise<Uint8Array> {
    const drive = this.#mustHave(place.drive);
    const buffer = await this.#parts.pool.takeOrWait(lengthBytes);
    try {
      await drive.read(place, offsetBytes, buffer, isBackground);
      return buffer;
    } catch (reason) {
      this.#parts.pool.give(buffer);
      throw reason;
    }
  }

  /**
   * Writes a whole fragment again, on the drive `to`: rebuilt from the others, or copied where only
   * its place changes. Resolves with the new place once it is on stable storage; null when there is
   * no such drive.
   */
  repair(segment: Segment, index: number, to: number | null = this.planner.target(segment, index)): Promise<FragmentPlace | null> {
    return this.#repairs.run(2 * pooledBytes(segment.fragmentBytes + blockBytes), () => this.#repair(segment, index, to));
  }

  async #repair(segment: Segment, index: number, to: number | null): Promise<FragmentPlace | null> {
    const target = this.drive(to ?? -1);
    if (target === null) return null;
    const whole = await this.fragmentFor(segment, index, target.index);
    try {
      const place = await target.store(whole, true, this.termOf(segment.id));
      this.#reader.headers.forget(segment, index);
      this.counts.fragmentsRepaired++;
      return place;
    } finally {
      this.#parts.pool.give(whole);
    }
  }

  /** The first half of `repair`. It gives a buffer of the pool with the header and the payload. */
  async fragmentFor(segment: Segment, index: number, to: number): Promise<Uint8Array> {
    const { pool, codec } = this.#parts;
    const { drive: own, container } = segment.places[index] as FragmentPlace;
    const blocks = { segment, index, firstBlock: 0, blockCount: segment.fragmentBytes / blockBytes };
    const isMoving = to !== own && container !== 0 && this.isHere(own);
    const reading = isMoving ? this.#reader.readBlocks(blocks) : this.#reader.rebuild(blocks);
    const rebuilt = await reading.catch((reason: unknown) => this.#reader.piecemeal(blocks, reason));
    try {
      const header = this.#reader.headers.any(segment);
      const whole = await pool.takeOrWait(segment.fragmentBytes + blockBytes);
      whole.set(rebuilt, blockBytes);
      codec.sealFragment(whole, header, index);
      return whole;
    } finally {
      pool.give(rebuilt);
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
    await this.#reader.headers.verify(segment, index);
  }

  /**
   * Reads a whole fragment, header and payload, from its own drive and verifies it; throws what is
   * wrong. `use` borrows the verified payload.
   */
  async checkFragment(segment: Segment, index: number, use?: (payload: Uint8Array, header: FragmentHeader) => void): Promise<void> {
    if (use === undefined && (await this.checkAtDrive?.(segment, index)) === true) return;
    const header = await this.#reader.headers.load(segment, index);
    await this.#checks.run(pooledBytes(segment.fragmentBytes), async () => {
      const payload = await this.#reader.readOwn({ segment, index, firstBlock: 0, blockCount: segment.fragmentBytes / blockBytes });
      try {
        use?.(payload, header);
      } finally {
        this.#parts.pool.give(payload);
      }
    });
  }

  /** Bytes of the segment's chunk table: any of its headers says so. */
  async tableBytes(segment: Segment): Promise<number> {
    if (segment.copy !== undefined) return segment.copy.tableBytes;
    let last: unknown = null;
    for (const [index, place] of segment.places.entries()) {
      const drive = this.drive(place.drive);
      if (drive?.presence !== "here") continue;
      try {
        return (this.#reader.headers.known(segment, index) ?? (await this.#reader.headers.load(segment, index))).tableBytes;
      } catch (reason) {
        last = reason;
      }
    }
    throw new CfsError("IO", `segment ${segment.id}: no header can be read`, { cause: last });
  }

  /** For segments of one shard. Neighbours on a drive go with one call. */
  async freeAll(...segments: readonly Segment[]): Promise<void> {
    for (const segment of segments) {
      this.#reader.headers.forgetAll(segment);
      this.#userReader.headers.forgetAll(segment);
    }
    await this.freeJoined(
      segments.flatMap(({ id, fragmentBytes, places }) => places.map((place) => ({ place, fragmentBytes, segment: id }))),
    );
  }

  /** Whether a readable header at the place says so. Throws if the drive does not answer. */
  async isStored({ place, segment, fragmentBytes }: PlacedFragment): Promise<boolean> {
    const { codec, pool, clusterId } = this.#parts;
    let page: Uint8Array | null = null;
    try {
      page = await this.#fetch(place, 0, blockBytes, true);
      const header = codec.decodeHeader(page);
      return header.clusterId === clusterId && header.segment === segment && header.fragmentBytes === fragmentBytes;
    } catch (reason) {
      if (!["CORRUPT", "NOT_FOUND", "IO"].includes(CfsError.from(reason).code)) throw reason;
      return false;
    } finally {
      if (page !== null) pool.give(page);
    }
  }
}
