/**
 * Reads file data from packs, and verifies every block.
 *
 * Invariant: a read looks up all its places before it waits, so it shows the file of one moment.
 * It begins again if one of its packs was replaced meanwhile.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { locate, runOf } from "@cfs/namespace";
import type { KvState, Piece } from "@cfs/namespace";
import type { Awaitable, ReadResult } from "@cfs/vfs";
import type { BufferPool } from "../rpc/buffer-pool.ts";
import { andThen } from "../shares/file-tree.ts";
import type { Pack, PlacedBlock } from "./pack-format.ts";
import type { Packs } from "./packs.ts";

export interface PackReaderParts {
  readonly state: KvState;
  readonly packs: Packs;
  readonly pool: BufferPool;
  readonly gapBytesMax: number;
}

/** A piece of a file in its pack. Its blocks follow each other there. */
interface Stored {
  readonly piece: Piece;
  readonly pack: Pack;
  readonly blocks: readonly PlacedBlock[];
  /** The range of the blocks in the pack. */
  readonly begin: number;
  readonly end: number;
  readonly packOffsetBytes: number;
}

const requestsMax = 8;

export class PackReader {
  readonly #parts: PackReaderParts;

  constructor(parts: PackReaderParts) {
    this.#parts = parts;
  }

  read(ino: InodeNumber, offsetBytes: number, wantedBytes: number): Awaitable<ReadResult> {
    return andThen(this.#attempt(ino, offsetBytes, wantedBytes), (result) => result ?? this.read(ino, offsetBytes, wantedBytes));
  }

  #attempt(ino: InodeNumber, offsetBytes: number, wantedBytes: number): Awaitable<ReadResult | null> {
    const { state, packs, pool } = this.#parts;
    const inode = state.inode(ino);
    if (inode === null) throw new CfsError("STALE_HANDLE", `inode ${ino} is gone`);
    const lengthBytes = Math.max(0, Math.min(wantedBytes, inode.sizeBytes - offsetBytes));
    const pieces = locate(state, inode, offsetBytes, lengthBytes);
    const stored = pieces.map((piece) => this.#find(piece));
    if (stored.length === 1 && stored[0]) return this.#readOne(stored[0]);
    const target = pool.take(lengthBytes).fill(0);
    target.set(state.inline(inode)?.subarray(offsetBytes, offsetBytes + lengthBytes) ?? []);
    for (const { source, ...piece } of pieces) {
      const held = source.kind === "log" ? packs.held(source.entryIndex)?.subarray(source.payloadOffsetBytes) : undefined;
      if (held !== undefined) target.set(held.subarray(0, piece.lengthBytes), piece.offsetBytes - offsetBytes);
    }
    const result = { lengthBytes, parts: [target], release: () => pool.give(target) };
    return this.#copyAll(
      stored.filter((one) => one !== null),
      target,
      offsetBytes,
    ).then((isComplete) => (isComplete ? result : null));
  }

  /** Null for a hole, and for bytes that are in no pack yet. */
  #find(piece: Piece): Stored | null {
    const { packs } = this.#parts;
    const { source, offsetBytes, lengthBytes } = piece;
    if (source.kind !== "log" || packs.held(source.entryIndex) !== undefined) return null;
    const pack = packs.table(runOf(source.entryIndex));
    // NFS never moves bytes to another offset.
    const blocks = (pack?.blocksOf(source.entryIndex) ?? []).filter(
      (block) => block.fileOffsetBytes < offsetBytes + lengthBytes && block.fileOffsetBytes + block.lengthBytes > offsetBytes,
    );
    const [first, last] = [blocks[0], blocks.at(-1)];
    if (pack !== null && first !== undefined && last !== undefined) {
      const [begin, end] = [first.packOffsetBytes, last.packOffsetBytes + last.lengthBytes];
      const packOffsetBytes = begin + offsetBytes - first.fileOffsetBytes;
      const isGapless = last.packOffsetBytes - begin === last.fileOffsetBytes - first.fileOffsetBytes;
      if (isGapless && begin <= packOffsetBytes && packOffsetBytes + lengthBytes <= end)
        return { piece, pack, blocks, begin, end, packOffsetBytes };
    }
    throw new CfsError("CORRUPT", `the table of pack ${runOf(source.entryIndex)} lacks bytes that a file uses`);
  }

  /** The usual read needs no copy. */
  #readOne({ piece: { lengthBytes }, pack, blocks, begin, end, packOffsetBytes }: Stored): Awaitable<ReadResult | null> {
    const { packs, pool } = this.#parts;
    const bytes = pool.take(end - begin);
    const parts = [bytes.subarray(packOffsetBytes - begin, packOffsetBytes - begin + lengthBytes)];
    return andThen(packs.fetch(pack, blocks, begin, bytes), (isThere) =>
      isThere ? { lengthBytes, parts, release: () => pool.give(bytes) } : null,
    );
  }

  async #copyAll(stored: readonly Stored[], target: Buffer, targetOffsetBytes: number): Promise<boolean> {
    const groups: Stored[][] = [];
    for (const ofPack of Map.groupBy(stored, ({ pack }) => pack).values()) {
      let end = -Infinity;
      for (const one of ofPack.sort((a, b) => a.packOffsetBytes - b.packOffsetBytes)) {
        if (one.begin - end > this.#parts.gapBytesMax) groups.push([]);
        groups.at(-1)?.push(one);
        ({ end } = one);
      }
    }
    while (groups.length > 0) {
      const copies = groups.splice(0, requestsMax).map((group) => this.#copy(group, target, targetOffsetBytes));
      if ((await Promise.all(copies)).includes(false)) return false;
    }
    return true;
  }

  /** Reads neighbours in one pack with one request. */
  async #copy(group: readonly Stored[], target: Buffer, targetOffsetBytes: number): Promise<boolean> {
    const { packs, pool } = this.#parts;
    const [{ pack, begin }, { end }] = [group[0] as Stored, group.at(-1) as Stored];
    const bytes = pool.take(end - begin);
    const blocks = new Map(group.flatMap((one) => one.blocks).map((block) => [block.packOffsetBytes, block]));
    if (!(await packs.fetch(pack, [...blocks.values()], begin, bytes))) return false;
    for (const { piece, packOffsetBytes } of group)
      bytes.copy(target, piece.offsetBytes - targetOffsetBytes, packOffsetBytes - begin, packOffsetBytes - begin + piece.lengthBytes);
    pool.give(bytes);
    return true;
  }
}
