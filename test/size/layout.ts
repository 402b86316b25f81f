/**
 * Where each file and fragment of a bed lies. Pure arithmetic, so the generator, the hollow drives
 * and the readers agree without a table.
 *
 * A bed consists of albums: directories of 100 files, which go to the shards in turn.
 *
 *     /PART/sSHARD/aALBUM/f0 … f63     8 to 56 KiB, together in the first segment
 *                         f64 … f71    256 KiB, in the second one; deletes have left garbage there
 *                         f72 … f75    large: they have all other segments of the album
 *                         f76          a clone of f72
 *                         f77 … f100   in the state
 *                         link         a second name of f0
 *
 * Four albums are written at a time, so neighbours on a drive belong to different shards.
 */
import { CfsError, formatBytes, inodeNumber } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import { firstSegmentOf, shardOfSegment } from "../../packages/namespace/src/names/placement.ts";

export interface Shape {
  readonly albumCount: number;
  readonly segmentsPerAlbum: number;
  readonly shardCount: number;
  /** 1 or 3. Each has six drives. */
  readonly serverCount: number;
  readonly rulesVersion: number;
}

/** A range of a file in a segment. */
export interface Piece {
  readonly file: number;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly storedOffsetBytes: number;
}

/** A snapshot holds `archive`. `doomed` has half of the data. */
export const parts = ["archive", "kept", "doomed"] as const;
export type Part = (typeof parts)[number];

export const code = { k: 4, m: 2 } as const;
export const width = 6;
export const dataBytes: number = 2 << 20;
export const fragmentBytes: number = 516 << 10;
/** A fragment with its header. */
export const slotBytes: number = 520 << 10;
export const slotsPerContainer = 126;
export const filesPerAlbum = 100;
/** The first number of each kind of file. */
export const files = { small: 0, medium: 64, large: 72, clone: 76, inline: 77, directory: 101 } as const;

const writerCount = 4;
const segmentsPerAlbumMin = 6;
const stripeCounts = 65_536;
/** The directories above the albums have the counts below this. */
const firstAlbumCount = 16;
/** A thread of the generator keeps one shard in memory. */
const itemsPerShardMax = 400_000;

export function shapeOf(sizeBytes: number, fileCount: number, rest: Omit<Shape, "albumCount" | "segmentsPerAlbum">): Shape {
  const albumCount = writerCount * Math.round(fileCount / filesPerAlbum / writerCount);
  const segmentsPerAlbum = Math.round((sizeBytes / fileCount / dataBytes) * filesPerAlbum);
  const refusal = (text: string): CfsError => new CfsError("INVALID", text);
  if (albumCount < 2 * writerCount) throw refusal(`a bed needs 800 files, and this one would have ${fileCount}; raise --files`);
  if (segmentsPerAlbum < segmentsPerAlbumMin)
    throw refusal(`a bed needs ${formatBytes((segmentsPerAlbumMin * dataBytes) / filesPerAlbum)} for each file; raise --data`);
  if (Math.ceil(albumCount / rest.shardCount) * (filesPerAlbum + segmentsPerAlbum) > itemsPerShardMax)
    throw refusal(`a shard of a bed has at most ${itemsPerShardMax} files and segments; raise --shards, or lower the size`);
  if (albumCount * segmentsPerAlbum * width >= 2 ** 32) throw refusal("a bed holds at most 1.5 PB; lower --data");
  return { albumCount, segmentsPerAlbum, ...rest };
}

function piecesInRow(firstFile: number, lengths: readonly number[]): Piece[] {
  let endBytes = 0;
  return lengths.map((lengthBytes, at) => {
    endBytes += lengthBytes;
    return { file: firstFile + at, offsetBytes: 0, lengthBytes, storedOffsetBytes: endBytes - lengthBytes };
  });
}

/**
 * A segment has a `turn`, which counts all segments in the order of their writing. A fragment has
 * the number `turn * width + index`.
 */
export class Layout {
  readonly shape: Shape;
  readonly segmentCount: number;
  /** For each segment of an album. */
  readonly pieces: readonly (readonly Piece[])[];

  constructor(shape: Shape) {
    this.shape = shape;
    this.segmentCount = shape.albumCount * shape.segmentsPerAlbum;
    const spareCount = shape.segmentsPerAlbum - segmentsPerAlbumMin;
    const ends = [1 / 16, 1 / 4, 1 / 2, 1].map((share, at) => at + 1 + Math.floor(share * spareCount));
    const large = ends.flatMap((end, at) =>
      Array.from({ length: end - (ends[at - 1] ?? 0) }, (_, number) => [
        { file: files.large + at, offsetBytes: number * dataBytes, lengthBytes: dataBytes, storedOffsetBytes: 0 },
      ]),
    );
    const small = Array.from({ length: files.medium }, (_, at) => (8 + 16 * (at % 4)) << 10);
    const medium = Array.from({ length: files.large - files.medium }, () => 256 << 10);
    this.pieces = [piecesInRow(files.small, small), piecesInRow(files.medium, medium), ...large];
  }

  partOf(album: number): Part {
    if (album < this.shape.albumCount / 10) return "archive";
    return album % 9 < 5 ? "doomed" : "kept";
  }

  albumsOf(part: Part): number[] {
    return Array.from({ length: this.shape.albumCount }, (_, album) => album).filter((album) => this.partOf(album) === part);
  }

  pathOf(album: number, file: number): string {
    return `${this.partOf(album)}/s${album % this.shape.shardCount}/a${album}/f${file}`;
  }

  /** The inode count that a shard gives out as its `number`th. */
  #countOf(shard: number, number: number): number {
    return (Math.floor(number / stripeCounts) * this.shape.shardCount + shard) * stripeCounts + (number % stripeCounts);
  }

  /** /PART/sSHARD, or /PART for null. */
  topOf(part: Part, shard: number | null): InodeNumber {
    return inodeNumber(this.#countOf(shard ?? 0, (shard === null ? 4 : 8) + parts.indexOf(part)), shard ?? 0);
  }

  countOf(album: number, file: number): number {
    const { shardCount } = this.shape;
    return this.#countOf(album % shardCount, firstAlbumCount + Math.floor(album / shardCount) * (files.directory + 1) + file);
  }

  inodeOf(album: number, file: number): InodeNumber {
    return inodeNumber(this.countOf(album, file), album % this.shape.shardCount);
  }

  turnOf(album: number, number: number): number {
    return (Math.floor(album / writerCount) * this.shape.segmentsPerAlbum + number) * writerCount + (album % writerCount);
  }

  segmentAt(turn: number): { readonly id: SegmentId; readonly album: number; readonly pieces: readonly Piece[] } {
    const { segmentsPerAlbum, shardCount } = this.shape;
    const round = Math.floor(turn / writerCount);
    const album = Math.floor(round / segmentsPerAlbum) * writerCount + (turn % writerCount);
    const number = round % segmentsPerAlbum;
    const id = (firstSegmentOf(album % shardCount) + Math.floor(album / shardCount) * segmentsPerAlbum + number) as SegmentId;
    return { id, album, pieces: this.pieces[number] ?? [] };
  }

  /** Null for a segment that a server has made. */
  turnOfId(id: SegmentId): number | null {
    const { segmentsPerAlbum, shardCount, albumCount } = this.shape;
    const shard = shardOfSegment(id);
    const number = id - firstSegmentOf(shard);
    const album = Math.floor(number / segmentsPerAlbum) * shardCount + shard;
    return album < albumCount ? this.turnOf(album, number % segmentsPerAlbum) : null;
  }

  /** All servers get equally many fragments of a segment, and the parity rotates. */
  placeOf(turn: number, index: number): FragmentPlace {
    const { serverCount } = this.shape;
    const [slot, perServer] = [Math.floor(turn / serverCount), width / serverCount];
    const column = (index + slot) % width;
    return {
      drive: Math.floor(column / perServer) * width + (turn % serverCount) * perServer + (column % perServer),
      container: 1 + Math.floor(slot / slotsPerContainer),
      offsetBytes: (slot % slotsPerContainer) * slotBytes,
    };
  }

  /** The reverse of `placeOf`. Slots count through all containers of the drive. */
  fragmentAt(drive: number, slot: number): number {
    const { serverCount } = this.shape;
    const perServer = width / serverCount;
    const column = Math.floor(drive / width) * perServer + (drive % perServer);
    return (slot * serverCount + Math.floor((drive % width) / perServer)) * width + ((column + width - (slot % width)) % width);
  }

  /** 0 for a drive that was added later. */
  slotCountOf(drive: number): number {
    const { serverCount } = this.shape;
    if (drive >= serverCount * width) return 0;
    return Math.max(0, Math.ceil((this.segmentCount - Math.floor(this.fragmentAt(drive, 0) / width)) / serverCount));
  }
}
