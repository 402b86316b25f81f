/** A store of blocks in memory, for tests and the simulator. It evicts nothing by itself. */
import { assert } from "@cfs/core";
import type { BlockName } from "@cfs/core";
import type { ReadResult } from "@cfs/vfs";
import type { Block, BlockStore, Miss, Placing, StoreFigures } from "./block-store.ts";

export class MemoryStore implements BlockStore {
  readonly blocks: Map<BlockName, Uint8Array> = new Map();
  readonly #pins = new Map<string, Set<BlockName>>();
  readonly #sizeBytes: number;
  #storedBytes = 0;

  constructor(sizeBytes: number = 2 ** 30) {
    this.#sizeBytes = sizeBytes;
  }

  get figures(): StoreFigures {
    const usedBytes = this.#bytesOf(this.blocks.keys());
    const pinnedBytes = this.#bytesOf(new Set([...this.#pins.values()].flatMap((names) => [...names])));
    const freeBytes = this.#sizeBytes - usedBytes;
    return { usedBytes, pinnedBytes, freeBytes, storedBytes: this.#storedBytes, evictionCount: 0, damagedCount: 0, trouble: "" };
  }

  read({ name, sizeBytes }: Block, offsetBytes: number, lengthBytes: number): Promise<ReadResult | Miss> {
    const part = this.blocks.get(name)?.subarray(offsetBytes, offsetBytes + lengthBytes);
    if (part === undefined) return Promise.resolve(sizeBytes <= this.figures.freeBytes ? "wanted" : "unwanted");
    return Promise.resolve({ lengthBytes: part.length, parts: [part], release: () => undefined });
  }

  put(block: Block, parts: readonly Uint8Array[], { pin }: Placing): Promise<boolean> {
    const bytes = Buffer.concat(parts);
    assert(bytes.length === block.sizeBytes && bytes.equals(this.blocks.get(block.name) ?? bytes), "a name has one content");
    if (bytes.length > this.figures.freeBytes) return Promise.resolve(false);
    this.blocks.set(block.name, bytes);
    this.#storedBytes += bytes.length;
    return this.keep(block, pin);
  }

  has(blocks: readonly Block[]): Promise<readonly boolean[]> {
    return Promise.resolve(blocks.map(({ name }) => this.blocks.has(name)));
  }

  keep({ name }: Block, pin?: string): Promise<boolean> {
    if (pin !== undefined && this.blocks.has(name)) this.#pins.set(pin, (this.#pins.get(pin) ?? new Set<BlockName>()).add(name));
    return Promise.resolve(this.blocks.has(name));
  }

  unpin(pin: string): Promise<boolean> {
    return Promise.resolve(this.#pins.delete(pin));
  }

  pins(): Promise<readonly string[]> {
    return Promise.resolve([...this.#pins.keys()]);
  }

  /** Memory has no descriptors. */
  openWhole(): Promise<null> {
    return Promise.resolve(null);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  #bytesOf(names: Iterable<BlockName>): number {
    return [...names].reduce((sum, name) => sum + (this.blocks.get(name)?.length ?? 0), 0);
  }
}
