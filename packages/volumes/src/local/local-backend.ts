/**
 * A back end that only one process uses, on any chunk store. Its locks and claims are in memory.
 */
import { assert } from "@cfs/core";
import type { Random } from "@cfs/core";
import { blockBytes } from "../backend.ts";
import type { Backend, Claim, Disk } from "../backend.ts";
import { randomId } from "../random-id.ts";
import type { VolumeRecord } from "../volume-record.ts";
import type { Chunk, ChunkStore } from "./chunk-store.ts";
import { LocalDisk } from "./local-disk.ts";

export class LocalBackend<C extends Chunk> implements Backend {
  readonly location: string;
  readonly #store: ChunkStore<C>;
  readonly #random: Random;
  /** The last call of `exclusive` for each name that has one. */
  readonly #turns = new Map<string, Promise<unknown>>();
  readonly #claims = new Map<Claim, string>();

  /** Closing the back end closes the store. */
  constructor(store: ChunkStore<C>, random: Random) {
    this.location = store.location;
    this.#store = store;
    this.#random = random;
  }

  names(): string[] {
    return [...this.#store.table.records.keys()];
  }

  load(name: string): VolumeRecord | null {
    return this.#store.table.records.get(name) ?? null;
  }

  async save(record: VolumeRecord): Promise<void> {
    assert(record.version === (this.load(record.name)?.version ?? 0) + 1, "a record follows the stored one");
    await this.#store.change({ type: "record", name: record.name, record });
    await this.#store.flush();
  }

  async erase(name: string): Promise<void> {
    await this.#store.change({ type: "record", name, record: null });
    await this.#store.flush();
  }

  async exclusive<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    const turn = Promise.allSettled(names.flatMap((name) => this.#turns.get(name) ?? [])).then(work);
    for (const name of names) this.#turns.set(name, turn);
    try {
      return await turn;
    } finally {
      for (const name of names) if (this.#turns.get(name) === turn) this.#turns.delete(name);
    }
  }

  claim(key: string): Claim {
    const claim: Claim = { renew() {}, release: () => void this.#claims.delete(claim) };
    this.#claims.set(claim, key);
    return claim;
  }

  isClaimed(key: string): boolean {
    return [...this.#claims.values()].includes(key);
  }

  newImageId(): string {
    return randomId(this.#random);
  }

  async createImage(id: string, source: string | null): Promise<void> {
    const create = async (): Promise<void> => this.#store.change({ type: "image", id, source });
    await (source === null ? create() : this.#store.table.image(source).gate.alone(create));
    await this.#store.flush();
  }

  /** A chunk store has no retention. */
  mustBeChangeable(): void {}

  /** Each copy has its own map from the start. */
  separateCopies(): void {}

  async removeImage(id: string): Promise<void> {
    const image = this.#store.table.images.get(id);
    await image?.gate.alone(() => {
      image.writer = null;
      return this.#store.change({ type: "remove", id });
    });
    await this.#store.flush();
  }

  allocatedBytes(id: string): number {
    let count = 0;
    this.#store.table.images.get(id)?.chunks.forEach(({ blocks }) => void (count += blocks.count));
    return count * blockBytes;
  }

  async open(id: string, isWriter: boolean): Promise<Disk> {
    const image = this.#store.table.image(id);
    const disk = new LocalDisk(this.#store, image);
    if (isWriter) await image.gate.alone(() => void (image.writer = disk));
    return disk;
  }

  async fence(id: string): Promise<void> {
    const image = this.#store.table.image(id);
    await image.gate.alone(() => void (image.writer = null));
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#turns.values());
    await this.#store.close();
  }
}
