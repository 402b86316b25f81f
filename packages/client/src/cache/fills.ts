/**
 * Fetches missing blocks and puts them into the store. All who want a block share one fetch, and
 * readers do not wait for the disk.
 *
 * Invariant: bytes get a name only if their file has not changed between the name and the bytes.
 * A mistake here would outlive the mount.
 */
import { assert, ChurnMap, namedBlockBytes } from "@cfs/core";
import type { BlockName } from "@cfs/core";
import { cutViews } from "@cfs/storage/reading";
import type { ReadResult } from "@cfs/vfs";
import type { BlockStore, Placing } from "./block-store.ts";
import type { CacheCounts } from "./cache-options.ts";
import type { FileBlock, FileBlocks } from "./file-blocks.ts";
import type { WholeFiles } from "./whole-files.ts";

export interface FillsParts {
  readonly store: Pick<BlockStore, "put">;
  readonly blocks: Pick<FileBlocks, "isCurrent">;
  readonly wholes: Pick<WholeFiles, "placeOf" | "noteStored">;
  readonly counts: CacheCounts;
}

export type FillResult = "cached" | "unsettled" | "full";

/** Bytes that wait for a slow disk. Beyond it, reads are not kept. */
const unstoredBytesMax = 64 << 20;

export class Fill {
  /** Rejects with the error of the fetch. */
  readonly ended: Promise<FillResult>;
  readonly #bytes: Promise<ReadResult | null>;
  /** The readers that borrow the bytes, and the store. */
  #userCount = 1;

  constructor(bytes: Promise<ReadResult | null>, put: (bytes: ReadResult) => Promise<boolean>, onEnd: () => void) {
    this.#bytes = bytes;
    this.ended = this.#store(put, onEnd);
    // A reader does not look at the end.
    this.ended.catch(() => undefined);
  }

  /** Null if the bytes did not come. The reader then asks for its own range of its own file. */
  async read(offsetBytes: number, lengthBytes: number): Promise<ReadResult | null> {
    assert(this.#userCount > 0, "nobody finds a fill that has ended");
    this.#userCount++;
    const bytes = await this.#bytes.catch(() => null);
    return bytes && { lengthBytes, parts: cutViews(bytes.parts, offsetBytes, lengthBytes), release: () => this.#leave(bytes) };
  }

  async #store(put: (bytes: ReadResult) => Promise<boolean>, onEnd: () => void): Promise<FillResult> {
    let bytes: ReadResult | null = null;
    try {
      bytes = await this.#bytes;
      if (bytes === null) return "unsettled";
      return (await put(bytes)) ? "cached" : "full";
    } finally {
      onEnd();
      this.#leave(bytes);
    }
  }

  #leave(bytes: ReadResult | null): void {
    if (--this.#userCount === 0) bytes?.release();
  }
}

export class Fills {
  readonly #parts: FillsParts;
  /** Bounded by the reads under way, and by `unstoredBytesMax`. */
  readonly #running = new ChurnMap<BlockName, Fill>();
  #unstoredBytes = 0;

  constructor(parts: FillsParts) {
    this.#parts = parts;
  }

  get isBehind(): boolean {
    return this.#unstoredBytes >= unstoredBytesMax;
  }

  running({ name }: FileBlock): Fill | undefined {
    return this.#running.get(name);
  }

  /** A fill that is running keeps its own placing. */
  of(block: FileBlock, placing: Placing): Fill {
    const put = (bytes: ReadResult): Promise<boolean> => this.#put(block, bytes, placing);
    const fill = this.running(block) ?? new Fill(this.#fetch(block), put, () => this.#running.delete(block.name));
    this.#running.set(block.name, fill);
    return fill;
  }

  async #fetch(block: FileBlock): Promise<ReadResult | null> {
    const { blocks, counts } = this.#parts;
    if (!blocks.isCurrent(block)) return null;
    const bytes = await block.file.fetch(block.index * namedBlockBytes, block.sizeBytes);
    counts.fetchedBytes += bytes.lengthBytes;
    if (bytes.lengthBytes === block.sizeBytes && blocks.isCurrent(block)) return bytes;
    bytes.release();
    return null;
  }

  async #put(block: FileBlock, { parts }: ReadResult, placing: Placing): Promise<boolean> {
    const { store, wholes } = this.#parts;
    const whole = wholes.placeOf(block);
    this.#unstoredBytes += block.sizeBytes;
    const isStored = await store.put(block, parts, { ...placing, whole });
    this.#unstoredBytes -= block.sizeBytes;
    if (isStored && whole !== undefined) wholes.noteStored(block);
    return isStored;
  }
}
