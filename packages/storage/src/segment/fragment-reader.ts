/**
 * Reads ranges of segments, for servers and for mounts. It verifies every block, and rebuilds from
 * k other fragments what is wrong, missing or late.
 *
 * A read that takes too long is hedged: the rebuild begins beside it, and the first result counts.
 * Invariants: the reader returns only blocks with the right checksum, or blocks that it has rebuilt
 * from such. Every buffer goes back to the source, also that of a read which ends after its hedge.
 */
import { assert, CfsError } from "@cfs/core";
import { ByteBudget, pooledBytes } from "./byte-budget.ts";
import type { FragmentCodec } from "./fragment-codec.ts";
import { FragmentHeaders } from "./fragment-headers.ts";
import { blockBytes, isWide } from "./fragment-source.ts";
import type { FragmentSource, ReadSegment } from "./fragment-source.ts";
import type { ReadPace } from "./read-pace.ts";
import { joinRanges } from "./stored-range.ts";
import type { StoredRange } from "./stored-range.ts";

/** Whole blocks of the payload of one fragment. */
export interface Blocks<Segment> {
  readonly segment: Segment;
  readonly index: number;
  readonly firstBlock: number;
  readonly blockCount: number;
}

export interface FragmentReaderParts<Segment> {
  readonly source: FragmentSource<Segment>;
  readonly codec: FragmentCodec;
  readonly clusterId: string;
  /** What all rebuilds together may hold. Default: 12 MiB. */
  readonly rebuildBytesMax?: number;
  readonly orderOf?: (drive: number) => number;
  /** Null: reads are not hedged at the moment. */
  readonly pace: () => ReadPace | null;
  /** Hears of a fragment that could not be read. If it throws, the reader does not rebuild it. */
  readonly onUnreadable: (segment: Segment, index: number, reason: CfsError) => void;
  /** Hears of each other fragment that a failed rebuild could not read. */
  readonly onBadSource?: (segment: Segment, index: number, reason: CfsError) => void;
}

/** A rebuild holds buffers while it waits for more. Too many at once would block the pool. */
const rebuildBytesMax = 12 << 20;
/** A wide segment is rebuilt in slices. One slice of all other fragments takes at most so much. */
const slicesBytesMax = 5 << 20;
/** Above this, a late source of a wide segment causes no further reads. */
const strayBytesMax = 4 << 20;

export class FragmentReader<Segment extends ReadSegment> {
  readonly #parts: FragmentReaderParts<Segment>;
  readonly #rebuilds: ByteBudget;
  /** Held by reads that their rebuild has left behind. */
  #strayBytes = 0;
  readonly headers: FragmentHeaders<Segment>;
  /** Reads that were rebuilt because their drive was slow. */
  hedgedCount = 0;

  constructor(parts: FragmentReaderParts<Segment>) {
    this.#parts = parts;
    this.#rebuilds = new ByteBudget(parts.rebuildBytesMax ?? rebuildBytesMax);
    this.headers = new FragmentHeaders(parts.source, parts.codec, parts.clusterId);
  }

  /** Reads [offset, offset+length) of the segment's payload. */
  read(segment: Segment, offsetBytes: number, lengthBytes: number): Promise<StoredRange> {
    const { k, fragmentBytes } = segment;
    const endBytes = offsetBytes + lengthBytes;
    assert(lengthBytes > 0 && endBytes <= k * fragmentBytes, "the range is inside the segment");
    const pending: Promise<StoredRange>[] = [];
    for (let index = Math.floor(offsetBytes / fragmentBytes); index * fragmentBytes < endBytes; index++) {
      const at = index * fragmentBytes;
      pending.push(this.#readPart(segment, index, Math.max(offsetBytes - at, 0), Math.min(endBytes - at, fragmentBytes)));
    }
    return joinRanges(pending);
  }

  async #readPart(segment: Segment, index: number, beginBytes: number, endBytes: number): Promise<StoredRange> {
    const firstBlock = Math.floor(beginBytes / blockBytes);
    const buffer = await this.readBlocks({ segment, index, firstBlock, blockCount: Math.ceil(endBytes / blockBytes) - firstBlock });
    const at = firstBlock * blockBytes;
    return { parts: [buffer.subarray(beginBytes - at, endBytes - at)], release: () => this.#parts.source.give(buffer) };
  }

  /** Gives a buffer of the source. The blocks are rebuilt where that is needed or faster. */
  readBlocks(blocks: Blocks<Segment>): Promise<Uint8Array> {
    const pace = this.#parts.pace();
    if (pace === null) return this.#readOrRebuild(blocks);
    if (!pace.isSlow(driveOf(blocks)) || !this.#canHedge(blocks)) return this.#readHedged(blocks, pace);
    this.hedgedCount++;
    return this.rebuild(blocks).catch(() => this.#readOrRebuild(blocks));
  }

  #readOrRebuild(blocks: Blocks<Segment>): Promise<Uint8Array> {
    return this.readOwn(blocks).catch((reason: unknown) => this.rebuild(blocks, this.#report(blocks, reason)));
  }

  #report({ segment, index }: Blocks<Segment>, reason: unknown): CfsError {
    const error = CfsError.from(reason);
    if (error.code === "NO_MEMORY") throw error;
    this.#parts.onUnreadable(segment, index, error);
    return error;
  }

  #readHedged(blocks: Blocks<Segment>, pace: ReadPace): Promise<Uint8Array> {
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    const beganMs = pace.clock.monotonicMs();
    const own = this.readOwn(blocks);
    let isSettled = false;
    const offer = (buffer: Uint8Array): void => {
      if (isSettled) this.#parts.source.give(buffer);
      else resolve(buffer);
      isSettled = true;
    };
    const cancel = pace.clock.after(pace.patienceMsOf(driveOf(blocks)), () => {
      if (!this.#canHedge(blocks)) return;
      this.hedgedCount++;
      const hedged = (buffer: Uint8Array): void => {
        if (!isSettled) pace.overtaken(driveOf(blocks), own);
        offer(buffer);
      };
      // After a failed hedge the first read decides.
      this.rebuild(blocks).then(hedged, () => undefined);
    });
    const came = (buffer: Uint8Array): void => {
      cancel();
      if (!isSettled) pace.observe(pace.clock.monotonicMs() - beganMs, driveOf(blocks));
      offer(buffer);
    };
    const failed = async (reason: unknown): Promise<void> => {
      cancel();
      const cause = this.#report(blocks, reason);
      if (!isSettled) offer(await this.rebuild(blocks, cause));
    };
    own.then(came, failed).catch((reason: unknown) => {
      isSettled = true;
      reject(reason);
    });
    return promise;
  }

  #canHedge(blocks: Blocks<Segment>): boolean {
    return this.#others(blocks).filter(({ rank }) => rank === 0).length >= blocks.segment.k;
  }

  /** The same blocks of the other fragments: on fast drives (rank 0), slow ones, absent ones. */
  #others(blocks: Blocks<Segment>): (Blocks<Segment> & { readonly rank: number })[] {
    const { source, pace, orderOf = () => 0 } = this.#parts;
    return blocks.segment.places
      .map(({ drive }, index) => ({
        ...blocks,
        index,
        rank: source.isHere(blocks.segment, index) ? Number(pace()?.isSlow(drive) === true) : 2,
      }))
      .filter(({ index }) => index !== blocks.index)
      .sort((one, other) => one.rank - other.rank || orderOf(driveOf(one)) - orderOf(driveOf(other)));
  }

  /** Verified blocks from the drive of their fragment only. */
  readOwn(blocks: Blocks<Segment>): Promise<Uint8Array> {
    const { segment, index, firstBlock, blockCount } = blocks;
    return this.#parts.source.fetchVerified?.(segment, index, firstBlock, blockCount) ?? this.#fetchAndVerify(blocks);
  }

  async #fetchAndVerify({ segment, index, firstBlock, blockCount }: Blocks<Segment>): Promise<Uint8Array> {
    const { source, codec } = this.#parts;
    const known = this.headers.known(segment, index);
    const isJoined = known === null && firstBlock === 0 && source.takesParts === true;
    const joined = isJoined ? source.fetch(segment, index, 0, (blockCount + 1) * blockBytes) : undefined;
    const knowing = known ?? this.headers.load(segment, index, joined);
    const fetched = await (joined ?? source.fetch(segment, index, blockBytes * (firstBlock + 1), blockCount * blockBytes));
    const buffer = isJoined ? fetched.subarray(blockBytes) : fetched;
    try {
      const { checksums } = knowing instanceof Promise ? await knowing : knowing;
      const elsewhere = source.verify?.(buffer, checksums, firstBlock) ?? null;
      if (elsewhere !== null) return await elsewhere.then(() => buffer);
      if (codec.verifyBlocks(buffer, checksums, firstBlock, blockCount)) return buffer;
      const where = blockCount === 1 ? `block ${firstBlock}` : `blocks ${firstBlock} to ${firstBlock + blockCount - 1}`;
      throw new CfsError("CORRUPT", `wrong checksum in ${where} of a fragment`, { details: { segment: segment.id, fragment: index } });
    } catch (reason) {
      source.give(buffer);
      throw reason;
    }
  }

  /** Computes the blocks from k other fragments. `cause` says why their own fragment failed. */
  rebuild(blocks: Blocks<Segment>, cause?: CfsError): Promise<Uint8Array> {
    const { source, codec } = this.#parts;
    const { id, k, m } = blocks.segment;
    const lengthBytes = blocks.blockCount * blockBytes;
    const isSliced = isWide(blocks.segment);
    const sliceBytes = isSliced ? Math.min(lengthBytes, pooledBytes(slicesBytesMax / (k + m - 1) + 1) / 2) : lengthBytes;
    const costBytes = isSliced ? (k + m - 1) * pooledBytes(sliceBytes) + pooledBytes(lengthBytes) : (k + 1) * lengthBytes;
    return this.#rebuilds.run(costBytes, async () => {
      const failed = new Map<number, unknown>();
      let target: Uint8Array | undefined;
      for (let at = 0; ; at += sliceBytes) {
        const end = Math.min(at + sliceBytes, lengthBytes);
        const slice = { ...blocks, firstBlock: blocks.firstBlock + at / blockBytes, blockCount: (end - at) / blockBytes };
        const present = await this.#gather(slice, failed);
        const buffers = present.filter((buffer) => buffer !== null);
        try {
          if (buffers.length < k) {
            for (const [index, reason] of failed) this.#parts.onBadSource?.(blocks.segment, index, CfsError.from(reason));
            throw new CfsError("IO", `segment ${id}: only ${buffers.length} of the ${k} fragments that are needed can be read`, { cause });
          }
          target ??= await source.take(lengthBytes);
          const elsewhere = source.rebuild?.(k, present, blocks.index, target.subarray(at, end)) ?? null;
          if (elsewhere === null) codec.rebuild(k, m, present, blocks.index, target.subarray(at, end));
          else await elsewhere;
          if (end === lengthBytes) return target;
        } catch (reason) {
          if (target !== undefined) source.give(target);
          throw reason;
        } finally {
          for (const buffer of buffers) source.give(buffer);
        }
      }
    });
  }

  /**
   * After a rebuild has failed for `reason`. Many fragments can be damaged, each in other blocks.
   * So it halves the range until its own fragment, or k others, have a whole part.
   */
  async piecemeal(blocks: Blocks<Segment>, reason: unknown): Promise<Uint8Array> {
    const { source } = this.#parts;
    const { segment, firstBlock } = blocks;
    const hereCount = segment.places.filter((_, index) => source.isHere(segment, index)).length;
    const mayHelp = (part: Blocks<Segment>, failure: unknown): boolean => part.blockCount > 1 && CfsError.from(failure).code === "IO";
    if (hereCount <= segment.k || !mayHelp(blocks, reason)) throw reason;
    // Plain memory, so that it holds no buffer while it waits for others.
    const joined = new Uint8Array(blocks.blockCount * blockBytes);
    const fillHalves = async (whole: Blocks<Segment>): Promise<void> => {
      const count = Math.floor(whole.blockCount / 2);
      const halves = [
        { ...whole, blockCount: count },
        { ...whole, firstBlock: whole.firstBlock + count, blockCount: whole.blockCount - count },
      ];
      for (const half of halves) {
        try {
          const buffer = await this.readOwn(half).catch(() => this.rebuild(half));
          joined.set(buffer, (half.firstBlock - firstBlock) * blockBytes);
          source.give(buffer);
        } catch (failure) {
          if (!mayHelp(half, failure)) throw failure;
          await fillHalves(half);
        }
      }
    };
    await fillHalves(blocks);
    const target = await source.take(joined.length);
    target.set(joined);
    return target;
  }

  /**
   * The first k other fragments that answer, by index; fewer if no more can be read. It asks those
   * in `failed` last, and adds to them.
   */
  #gather(blocks: Blocks<Segment>, failed: Map<number, unknown>): Promise<(Uint8Array | null)[]> {
    const { k, places } = blocks.segment;
    const pace = this.#parts.pace();
    const { promise, resolve } = Promise.withResolvers<(Uint8Array | null)[]>();
    const present = places.map((): Uint8Array | null => null);
    const candidates = this.#others(blocks).sort((one, other) => Number(failed.has(one.index)) - Number(failed.has(other.index)));
    const readBytes = pooledBytes(blocks.blockCount * blockBytes);
    const open = new Map<Blocks<Segment>, Promise<unknown>>();
    let late: readonly Blocks<Segment>[] = [];
    let missing = k;
    const begin = (count: number): void => {
      for (const one of candidates.splice(0, count)) {
        open.set(
          one,
          this.readOwn(one).then(
            (buffer) => ended(one, buffer),
            (reason: unknown) => ended(one, null, reason),
          ),
        );
      }
      if (missing > 0 && open.size > 0) return;
      cancel?.();
      this.#strayBytes += open.size * readBytes;
      for (const [one, reading] of open) if (late.includes(one)) pace?.overtaken(driveOf(one), reading);
      resolve(present);
    };
    const ended = (one: Blocks<Segment>, buffer: Uint8Array | null, reason?: unknown): void => {
      open.delete(one);
      if (missing === 0) {
        this.#strayBytes -= readBytes;
        return buffer === null ? undefined : this.#parts.source.give(buffer);
      }
      present[one.index] = buffer;
      if (buffer === null) failed.set(one.index, reason);
      else missing--;
      begin(buffer === null ? 1 : 0);
    };
    const cancel = pace?.clock.after(pace.patienceMs, () => {
      late = [...open.keys()];
      if (this.#strayBytes < strayBytesMax || !isWide(blocks.segment)) begin(candidates.length);
    });
    begin(k);
    return promise;
  }
}

function driveOf({ segment, index }: Blocks<ReadSegment>): number {
  return segment.places[index]?.drive ?? -1;
}
