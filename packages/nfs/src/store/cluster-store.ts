/**
 * A cluster as only one of the two stores of a share. It then holds packs or records in the format
 * of the other stores. A cluster that is both stores needs none of this: the share is a directory.
 */
import { hash } from "node:crypto";
import { Periodic } from "@cfs/core";
import type { OrderedKv } from "@cfs/namespace";
import type { ClusterFiles } from "./cluster-files.ts";
import { ClusterKv } from "./cluster-kv.ts";
import type { ClusterKvParts } from "./cluster-kv.ts";
import type { NamedStore } from "./named-store.ts";

interface ClusterStoreParts extends Pick<ClusterKvParts, "clock" | "logger"> {
  readonly onFailure: (reason: unknown) => void;
}

/** Deleting needs space too, for the metadata and for packs that shrink. */
const reserveBytes = 64 << 20;
const obsoleteBytesMin = 4 << 20;

export class ClusterStore implements NamedStore {
  readonly folders: ClusterFiles;
  readonly packs: ClusterFiles;
  readonly users: (() => number)[] = [];
  readonly #parts: ClusterStoreParts;
  readonly #trees: ClusterKv[] = [];
  readonly #upkeep: Periodic;
  #freeBytes = 0;

  private constructor(parts: ClusterStoreParts, files: ClusterFiles) {
    this.folders = this.packs = files;
    this.#parts = parts;
    this.#upkeep = new Periodic(parts, { intervalMs: 1000, failure: "a cluster does not report its free space" }, async () => {
      await this.#measure();
      // A gateway that only reads must also notice that another one has taken its tree.
      for (const tree of this.#trees) await tree.flush().catch(parts.onFailure);
    });
  }

  static async open(parts: ClusterStoreParts, files: ClusterFiles): Promise<ClusterStore> {
    const store = new ClusterStore(parts, files);
    await store.#measure();
    store.#upkeep.start();
    return store;
  }

  async #measure(): Promise<void> {
    const { blocksAvailable, blockSizeBytes } = await this.packs.vfs.statistics();
    this.#freeBytes = Math.max(0, blocksAvailable * blockSizeBytes - reserveBytes);
  }

  freeBytes(): number {
    return this.#freeBytes;
  }

  get isFull(): boolean {
    return this.#freeBytes === 0;
  }

  async metadataOf(tree: string): Promise<OrderedKv> {
    const kv = await ClusterKv.open(
      { ...this.#parts, files: this.packs, obsoleteBytesMin },
      `metadata/${hash("sha256", tree).slice(0, 32)}`,
    );
    this.#trees.push(kv);
    return kv;
  }

  async logPlaceOf(): Promise<null> {
    return null;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#upkeep.close();
    for (const tree of this.#trees) await tree.close();
  }
}
