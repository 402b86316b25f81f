/**
 * Stores parts of files again in one piece after overwrites have scattered them over segments
 * (docs/internals/segments.md). The compactor then takes what is left of the old segments.
 *
 * Invariant: it reads exactly the chunks that its swaps name, never "the file". A swap holds only
 * where an extent still points there, in the file and in its versions. So writes at the same time
 * are safe, and what a snapshot shares with the file stays shared.
 */
import type { InodeNumber, SegmentId } from "@cfs/core";
import { extentsNotIn, isLarge, regionBytes, versionsOfRegion } from "@cfs/namespace";
import type { ClientCommand, Piece as FilePiece, Segment } from "@cfs/namespace";
import { isCold } from "@cfs/storage";
import type { Worker } from "../../shards/workers/worker.ts";
import type { Piece } from "../../io/write/segment-writer.ts";
import type { HoledSegments } from "./holed-segments.ts";
import type { Reference } from "./moves.ts";
import { OverwrittenFiles } from "./overwritten-files.ts";
import type { NotedRange } from "./overwritten-files.ts";
import { needsAwayNode } from "./rewriting.ts";
import type { Rewriting } from "./rewriting.ts";
import { bytesBySegment, fragmentedStretches, stretchReferencesMax, swapsOfStretch } from "./stretches.ts";
import type { Stretch, StretchRules } from "./stretches.ts";

export interface DefragmenterParts extends Rewriting {
  readonly worker: () => Pick<Worker, "start" | "isClosed">;
  readonly holed: Pick<HoledSegments, "suggest">;
}

export interface DefragmenterOptions extends StretchRules {
  /** So long nobody must have written to a file. */
  readonly quietMs: number;
}

const defaults: DefragmenterOptions = { quietMs: 60_000, stretchBytesMin: 256 << 10, changesMin: 3 };

/** Of one step. With the pause of the worker they limit the rate. */
const stepBytesMax = 6 << 20;
const stepRegionsMax = 256;
/** Larger writes leave few pieces. */
const writeBytesMax = regionBytes / 2;
/** Of one new segment. */
const stretchesMax = 16;
/** Each swap encodes each version of its region again. */
const versionsMax = 16;
/** With more, snapshots could keep the old segments from becoming thin. */
const heldBytesMax = regionBytes / 4;

export class Defragmenter {
  readonly #parts: DefragmenterParts;
  readonly #options: DefragmenterOptions;
  readonly #files: OverwrittenFiles;
  bytesMoved = 0;

  constructor(parts: DefragmenterParts, options: DefragmenterOptions = defaults) {
    this.#parts = parts;
    this.#options = options;
    this.#files = new OverwrittenFiles(parts.clock);
  }

  /** At most so much will move. */
  get waitingBytes(): number {
    return this.#files.regionCount * regionBytes;
  }

  /** A command of a client has taken effect. */
  applied(command: ClientCommand): void {
    if (command.type !== "write") return;
    const { ino, offsetBytes, lengthBytes } = command;
    this.#files.touch(ino);
    if (lengthBytes > writeBytesMax) return;
    const sizeBytes = this.#parts.shards.ofInode(ino).state.inode(ino)?.sizeBytes ?? 0;
    if (sizeBytes >= this.#options.stretchBytesMin && offsetBytes + lengthBytes < sizeBytes) this.#suspect(command);
  }

  /** A read has found these pieces. */
  located(ino: InodeNumber, pieces: readonly FilePiece[]): void {
    const { changesMin } = this.#options;
    if (pieces.length <= changesMin) return;
    let lastIndex = -1;
    let lastSegment = 0;
    let changes = 0;
    for (const { offsetBytes, source } of pieces) {
      if (source.kind !== "chunk") continue;
      const index = Math.floor(offsetBytes / regionBytes);
      if (index !== lastIndex) changes = 0;
      else if (source.segment !== lastSegment && ++changes === changesMin) this.#suspect({ ino, offsetBytes, lengthBytes: 1 });
      lastIndex = index;
      lastSegment = source.segment;
    }
  }

  #suspect(range: NotedRange): void {
    this.#files.add(range);
    this.#parts.worker().start(this.#options.quietMs);
  }

  /** Looks at the next regions of one quiet file. A region that fails is not tried again. */
  async step(): Promise<void | "done"> {
    const { shards, compactor, isTroubled } = this.#parts;
    this.#files.drop((ino) => !shards.hasInode(ino));
    if (this.#files.regionCount === 0) return "done";
    const ino = this.#files.findQuiet(this.#options.quietMs);
    if (ino === null || isTroubled() || !compactor.hasSpace) return;
    await shards.ofInode(ino).turn(() => this.#defragment(ino));
  }

  async #defragment(ino: InodeNumber): Promise<void> {
    const { compactor, holed } = this.#parts;
    const moved = await compactor.inTurn(() => this.#moveSome(ino));
    // A segment that has lost exactly one of its two regions does not count as thin.
    const left = [...bytesBySegment(moved)].flatMap(([id, bytes]) => (bytes >= heldBytesMax ? (this.#movable(id) ?? []) : []));
    const isWorthIt = ({ liveBytes, segmentBytes }: Segment): boolean => liveBytes > 0 && 3 * liveBytes < 2 * segmentBytes;
    // The next steps may take the rest of a large one. Without an own code its copies are small,
    // so an early copy does not repeat itself.
    for (const one of left) if (isLarge(one) && (isWorthIt(one) || !one.hasOwnCode)) holed.suggest(one);
    const thin = left.filter((one) => !isLarge(one) && isWorthIt(one));
    if (thin.length > 0 && !this.#parts.worker().isClosed) await compactor.compact(thin);
  }

  /** Resolves with what was copied. */
  async #moveSome(ino: InodeNumber): Promise<Reference[]> {
    const { writer, worker } = this.#parts;
    const taken: Stretch[] = [];
    let load: { readonly stretch: Stretch; readonly piece: Piece }[] = [];
    for (let count = 0; count < stepRegionsMax && bytesOf(taken) < stepBytesMax && !worker().isClosed; count++) {
      const index = this.#files.take(ino);
      if (index === null) break;
      if (this.#needsAwayNode(ino, index)) {
        this.#files.add({ ino, offsetBytes: index * regionBytes, lengthBytes: 1 });
        this.#files.touch(ino);
        break;
      }
      // All reads begin in the turn that has found their extents.
      const read = await Promise.all(this.#stretchesOf(ino, index).map(async (stretch) => ({ stretch, piece: await this.#read(stretch) })));
      for (const next of read) {
        if (
          !fitsSegment(
            [...load, next].map(({ stretch }) => stretch),
            writer.rawBytesMax,
          )
        ) {
          await this.#publish(ino, load);
          load = [];
        }
        load.push(next);
        taken.push(next.stretch);
      }
    }
    await this.#publish(ino, load);
    return taken.flatMap(({ references }) => references);
  }

  #needsAwayNode(ino: InodeNumber, index: number): boolean {
    const { shards, store } = this.#parts;
    const ids = [...bytesBySegment(shards.ofInode(ino).state.region(ino, index)?.extents ?? []).keys()];
    return ids.flatMap((id) => shards.segment(id) ?? []).some((segment) => needsAwayNode(store, segment));
  }

  #stretchesOf(ino: InodeNumber, index: number): Stretch[] {
    const { state } = this.#parts.shards.ofInode(ino);
    const region = state.inode(ino) === null ? null : state.region(ino, index);
    if (region === null || region.extents.length <= this.#options.changesMin) return [];
    const references = region.extents.flatMap(({ offsetBytes, lengthBytes, source }): Reference[] =>
      source.kind === "chunk" && this.#movable(source.segment) !== null
        ? [{ ino, offsetBytes: index * regionBytes + offsetBytes, lengthBytes, source }]
        : [],
    );
    const versions = versionsOfRegion(state, ino, index, "chunk");
    if (versions.length > versionsMax) return [];
    const held = bytesBySegment(versions.flatMap((version) => extentsNotIn(version.region.extents, region)));
    return fragmentedStretches(references, this.#options).filter(
      (stretch) => [...bytesBySegment(stretch.references).keys()].reduce((sum, id) => sum + (held.get(id) ?? 0), 0) <= heldBytesMax,
    );
  }

  /**
   * Null for a segment that clones share, that is reduced, that only the bucket has, or whose
   * copy would have less parity.
   */
  #movable(id: SegmentId): Segment | null {
    const { shards, goals } = this.#parts;
    const segment = shards.segment(id);
    if (segment === null || segment.isShared || segment.isIndexed || isCold(segment)) return null;
    return segment.places.length > 0 && goals.canCopy(segment) ? segment : null;
  }

  /** Copies, so that no buffer of the pool is held while others are waited for. */
  async #read({ ino, offsetBytes, lengthBytes, references }: Stretch): Promise<Piece> {
    const range = await this.#parts.reads.readChunks(ino, references);
    const views = [Buffer.concat(range.parts)];
    range.release();
    return { views, lengthBytes, ino, offsetBytes };
  }

  async #publish(ino: InodeNumber, load: readonly { readonly stretch: Stretch; readonly piece: Piece }[]): Promise<void> {
    if (load.length === 0) return;
    const { writer, goals, shards } = this.#parts;
    const shard = shards.ofInode(ino);
    const pieces = load.map(({ piece }) => piece);
    const references = load.flatMap(({ stretch }) => stretch.references);
    const { segment, extents } = await writer.write(pieces, { isHashed: true, isBackground: true, ...goals.forCopyOf(references) });
    const swaps = load.flatMap(({ stretch }, at) => swapsOfStretch(stretch, extents[at] ?? []));
    await shard.commit({ type: "publish", segment, swaps }, `the state rejected segment ${segment.id}`);
    this.bytesMoved += bytesOf(pieces);
  }
}

function bytesOf(parts: readonly { readonly lengthBytes: number }[]): number {
  return parts.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}

function fitsSegment(stretches: readonly Stretch[], rawBytesMax: number): boolean {
  const referenceCount = stretches.reduce((sum, { references }) => sum + references.length, 0);
  return bytesOf(stretches) <= rawBytesMax && stretches.length <= stretchesMax && referenceCount <= stretchReferencesMax;
}
