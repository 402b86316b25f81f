/**
 * Where each block of the volumes in S3 is: in an object, or still in a log. This file never waits.
 */
import { blockBytes } from "../backend.ts";
import { BlockSet } from "../local/block-set.ts";
import { ChunkMap } from "../local/chunk-map.ts";
import { ImageTable } from "../local/chunk-store.ts";
import type { Chunk, TableChange } from "../local/chunk-store.ts";
import type { WriteAheadLog } from "../local/write-ahead-log.ts";
import { chunkKey, manifestFormat } from "./bucket.ts";
import type { Manifest } from "./bucket.ts";
import type { ChunkObject } from "./chunk-objects.ts";

export const blocksPerObject: number = (4 << 20) / blockBytes;

export type LogEntry =
  | TableChange
  | { readonly type: "write" | "zero"; readonly id: string; readonly index: number; readonly begin: number; readonly end: number };
export type Log = WriteAheadLog<LogEntry>;

export interface S3Chunk extends Chunk {
  /** Has the blocks that are not in `logged`. */
  object: ChunkObject | null;
  readonly logged: Map<number, { readonly log: Log; readonly position: number }>;
  /** Becomes `object` when the upload that is under way is complete. */
  nextObject: ChunkObject | null;
}

/** The state at the end of one log. */
export interface Checkpoint {
  /** Is complete after the uploads. */
  readonly manifest: () => Manifest;
  /** The objects that the bucket still lacks. */
  readonly uploads: Map<ChunkObject, S3Chunk>;
}

function copyOf(chunk: S3Chunk): S3Chunk {
  return { ...chunk, userCount: 0, blocks: chunk.blocks.copy(), logged: new Map(chunk.logged) };
}

function chunkOf(object: ChunkObject | null): S3Chunk {
  return { userCount: 0, blocks: object?.blocks.copy() ?? new BlockSet(blocksPerObject), object, logged: new Map(), nextObject: null };
}

function parseObject([key, text, ...stored]: Manifest["objects"][number]): ChunkObject {
  const gaps = stored.map(([holder, held, blocks]) => ({
    holder: parseObject([holder, held]),
    blocks: BlockSet.parse(blocks, blocksPerObject),
  }));
  return { key, blocks: BlockSet.parse(text, blocksPerObject), gaps };
}

function storedObject({ key, blocks, gaps }: ChunkObject): Manifest["objects"][number] {
  return [key, blocks.text, ...gaps.map((gap) => [gap.holder.key, gap.holder.blocks.text, gap.blocks.text] as const)];
}

export class S3Table extends ImageTable<S3Chunk> {
  constructor({ outline, objects, maps }: Manifest) {
    super((chunk) => void chunk.userCount--);
    const chunks = objects.map((stored) => chunkOf(parseObject(stored)));
    for (const change of outline) {
      this.apply(change);
      if (change.type !== "image") continue;
      const image = this.image(change.id);
      for (const [index, object] of maps[change.id] ?? []) this.put(image, index, object === null ? null : (chunks[object] as S3Chunk));
    }
  }

  applyLogged(entry: LogEntry, log: Log, dataAt: number): void {
    if (!("index" in entry)) return this.apply(entry);
    const { type, id, index, begin, end } = entry;
    const image = this.image(id);
    const old = image.chunks.get(index) ?? chunkOf(null);
    const chunk = old.userCount > 1 ? copyOf(old) : old;
    chunk.blocks.set(begin, end, type === "write");
    for (let block = begin; block < end; block++) {
      if (type === "write") chunk.logged.set(block, { log, position: dataAt + (block - begin) * blockBytes });
      else chunk.logged.delete(block);
    }
    this.put(image, index, chunk.blocks.count === 0 ? null : chunk);
  }

  beginCheckpoint(generation: number): Checkpoint {
    const uploads = new Map<ChunkObject, S3Chunk>();
    const positions = new Map<S3Chunk, number>();
    const objects: ChunkObject[] = [];
    const add = (chunk: S3Chunk): number => {
      let { object } = chunk;
      if (object === null || chunk.logged.size > 0 || chunk.blocks.count !== object.blocks.count) {
        object = { key: chunkKey(generation, uploads.size), blocks: chunk.blocks.copy(), gaps: [] };
        uploads.set(object, copyOf(chunk));
        chunk.nextObject = object;
      }
      positions.set(chunk, objects.length);
      return objects.push(object) - 1;
    };
    const maps: Record<string, [number, number | null][]> = {};
    const outline: TableChange[] = [];
    for (const [change, chunks] of this.outline()) {
      outline.push(change);
      if (change.type === "image") maps[change.id] = chunks.map(([index, chunk]) => [index, chunk && (positions.get(chunk) ?? add(chunk))]);
    }
    return { manifest: () => ({ format: manifestFormat, generation, outline, objects: objects.map(storedObject), maps }), uploads };
  }

  /** From now on only `current` and the objects of the checkpoint are needed. */
  endCheckpoint(current: Log): void {
    for (const chunk of ChunkMap.valuesOf([...this.images.values()].map(({ chunks }) => chunks))) {
      chunk.object = chunk.nextObject ?? chunk.object;
      chunk.nextObject = null;
      for (const [block, { log }] of chunk.logged) if (log !== current) chunk.logged.delete(block);
    }
  }
}
