/**
 * Large files that cannot change lie in one piece in the store, so that a kernel can read them.
 *
 * The name of such a file is a hash of the names of its blocks. So it too has only one content.
 */
import { hash } from "node:crypto";
import { blockNameBytes, blockNamesMax, ChurnMap, RecentMap } from "@cfs/core";
import type { BlockName } from "@cfs/core";
import type { StoredFile } from "@cfs/vfs";
import type { BlockStore, OpenWhole, Placing, WholeFile } from "./block-store.ts";
import { blockCountOf } from "./file-blocks.ts";
import type { FileBlock, FileBlocks } from "./file-blocks.ts";

/** Below this, a backing file costs more than the few reads that it saves. */
const wholeBytesMin = 4 << 20;
/** Each open handles the names of all blocks. */
const wholeBytesMax = 64 * 2 ** 30;
const blocksAtOnce = 16 * blockNamesMax;
const openingMax = 64;

interface Expected {
  readonly whole: WholeFile;
  /** Blocks that this process has not stored. */
  missingCount: number;
}

function keyOf({ file, welcomeCount }: FileBlock): string {
  return `${file.cut}/${file.ino}/${file.version}/${welcomeCount}`;
}

export class WholeFiles {
  readonly #store: Pick<BlockStore, "openWhole">;
  readonly #blocks: FileBlocks;
  readonly #bytesMax: number;
  readonly #expected = new RecentMap<string, Expected>(1_024);
  /** The last open of each file. The next one waits for it, so that a file is verified once. */
  readonly #opening = new ChurnMap<BlockName, Promise<unknown>>();
  #openingCount = 0;

  constructor(store: Pick<BlockStore, "openWhole">, blocks: FileBlocks, cacheBytes: number) {
    this.#store = store;
    this.#blocks = blocks;
    this.#bytesMax = Math.min(wholeBytesMax, cacheBytes / 2);
  }

  takes({ sizeBytes }: StoredFile): boolean {
    return sizeBytes >= wholeBytesMin && sizeBytes <= this.#bytesMax && this.#blocks.isSecret !== true;
  }

  /** Null unless all of the file is there and right. Later fills go into the whole file. */
  async open(file: StoredFile): Promise<OpenWhole | null> {
    if (!this.takes(file) || this.#openingCount >= openingMax) return null;
    this.#openingCount++;
    try {
      const blocks = await this.#blocksOf(file);
      const [first] = blocks;
      if (first === undefined || !this.takes(file) || !this.#blocks.isCurrent(first)) return null;
      const names = blocks.map(({ name }) => name);
      // Holes share one block. In one piece they would take their full size, and evict for it.
      if (2 * new Set(names).size < names.length) return null;
      const name = hash("sha256", Buffer.from(names.join(""), "latin1"), "buffer").toString("latin1", 0, blockNameBytes);
      const whole = { name, sizeBytes: file.sizeBytes };
      if (this.#expected.get(keyOf(first))?.whole.name !== name) this.#expected.set(keyOf(first), { whole, missingCount: names.length });
      return await this.#openInTurn(whole, names);
    } finally {
      this.#openingCount--;
    }
  }

  /** Does the work of the next open now. */
  async prepare(file: StoredFile): Promise<void> {
    (await this.open(file))?.close();
  }

  placeOf(block: FileBlock): Placing["whole"] {
    const expected = this.takes(block.file) ? this.#expected.get(keyOf(block)) : undefined;
    return expected && { file: expected.whole, index: block.index };
  }

  noteStored(block: FileBlock): void {
    const expected = this.#expected.get(keyOf(block));
    if (expected !== undefined && --expected.missingCount === 0) this.prepare(block.file).catch(() => undefined); // It never rejects.
  }

  async #openInTurn(whole: WholeFile, names: readonly BlockName[]): Promise<OpenWhole | null> {
    const opening = Promise.resolve(this.#opening.get(whole.name)).then(() => this.#store.openWhole(whole, names));
    this.#opening.set(whole.name, opening);
    const opened = await opening;
    if (this.#opening.get(whole.name) === opening) this.#opening.delete(whole.name);
    return opened;
  }

  /** Empty if one has no name. */
  async #blocksOf(file: StoredFile): Promise<FileBlock[]> {
    const blocks: FileBlock[] = [];
    for (let first = 0; first < blockCountOf(file); first += blocksAtOnce) {
      const length = Math.min(blocksAtOnce, blockCountOf(file) - first);
      for (const block of await Promise.all(Array.from({ length }, (_, at) => this.#blocks.find(file, first + at)))) {
        if (block === null) return [];
        blocks.push(block);
      }
    }
    return blocks;
  }
}
