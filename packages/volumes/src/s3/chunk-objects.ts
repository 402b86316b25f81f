/**
 * Writes and reads the objects that hold chunks. An object never changes.
 *
 *     | block 4096 | crc 4 | block 4096 | crc 4 | …
 *
 * It has only the blocks that hold data. Each checksum also covers the key and the position, so a
 * read recognises right bytes from a wrong place. Reads fetch 1 MiB, and a cache keeps 128 of
 * these.
 */
import { crc32 } from "node:zlib";
import { CfsError } from "@cfs/core";
import type { ObjectStore } from "@cfs/object-store";
import { blockBytes } from "../backend.ts";
import type { BlockSet } from "../local/block-set.ts";

export interface ChunkObject {
  readonly key: string;
  readonly blocks: BlockSet;
  /** The upload sets them, before anybody reads the object. */
  gaps: readonly Gap[];
}

/**
 * Blocks that the upload could not read from an older object. They stay there, so they come back
 * when somebody restores it. The newer object only keeps their places.
 */
export interface Gap {
  readonly blocks: BlockSet;
  readonly holder: ChunkObject;
}

export function holderOf(object: ChunkObject, block: number): ChunkObject {
  return object.gaps.find(({ blocks }) => blocks.has(block))?.holder ?? object;
}

const strideBytes = blockBytes + 4;
const blocksPerPiece = 256;
const piecesMax = 128;

function checksum(key: string, position: number, block: Uint8Array): number {
  return crc32(block, crc32(`${key} ${position}`));
}

export class ChunkObjects {
  readonly #store: ObjectStore;
  /** The piece that was used last comes last. */
  readonly #cache = new Map<string, Promise<Buffer>>();

  constructor(store: ObjectStore) {
    this.#store = store;
  }

  /** `data` has the blocks that hold data, without gaps. */
  async write(key: string, data: Uint8Array): Promise<void> {
    const bytes = Buffer.allocUnsafe((data.length / blockBytes) * strideBytes);
    for (let position = 0; position * blockBytes < data.length; position++) {
      const block = data.subarray(position * blockBytes, (position + 1) * blockBytes);
      bytes.set(block, position * strideBytes);
      bytes.writeUInt32LE(checksum(key, position, block), position * strideBytes + blockBytes);
    }
    await this.#store.put(key, bytes);
  }

  /** The object is the holder of all these blocks. */
  async read(object: ChunkObject, block: number, target: Uint8Array): Promise<void> {
    let piece: Buffer | null = null;
    for (let at = 0, position = object.blocks.countBefore(block); at < target.length; at += blockBytes, position++) {
      const inPiece = position % blocksPerPiece;
      if (piece === null || inPiece === 0) piece = await this.#piece(object, position - inPiece);
      piece.copy(target, at, inPiece * strideBytes, inPiece * strideBytes + blockBytes);
    }
  }

  #piece(object: ChunkObject, first: number): Promise<Buffer> {
    const name = `${object.key} ${first}`;
    const piece = this.#cache.get(name) ?? this.#fetch(object, first);
    if (!this.#cache.delete(name)) piece.catch(() => this.#cache.delete(name));
    this.#cache.set(name, piece);
    if (this.#cache.size > piecesMax) this.#cache.delete(this.#cache.keys().next().value as string);
    return piece;
  }

  async #fetch({ key, blocks }: ChunkObject, first: number): Promise<Buffer> {
    const lengthBytes = Math.min(blocksPerPiece, blocks.count - first) * strideBytes;
    const found = await this.#store.get(key, { offsetBytes: first * strideBytes, lengthBytes });
    if (found?.length !== lengthBytes) throw this.#lost(key, found === null ? "missing" : "too short");
    const bytes = Buffer.from(found.buffer, found.byteOffset, lengthBytes);
    for (let at = 0; at < lengthBytes; at += strideBytes) {
      if (checksum(key, first + at / strideBytes, bytes.subarray(at, at + blockBytes)) !== bytes.readUInt32LE(at + blockBytes))
        throw this.#lost(key, "damaged");
    }
    return bytes;
  }

  #lost(key: string, how: string): CfsError {
    return new CfsError("CORRUPT", `the object ${key} in ${this.#store.location} is ${how}`, {
      details: { next: "restore the object, or overwrite its blocks" },
    });
  }
}
