/**
 * The metadata of one tree in a user's store. The gateway has all records in memory, because the
 * state machine cannot wait for one.
 *
 * Invariant: a commit begins only when the one before it has succeeded, and holds whole batches.
 */
import { CfsError, pause, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { MemoryKv } from "@cfs/namespace";
import type { KvEntry, KvRange, KvWrite, OrderedKv } from "@cfs/namespace";
import type { MetadataStore } from "../module/store-api.ts";

export interface ModuleKvParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Its failures are CfsErrors. */
  readonly commit: MetadataStore["commit"];
}

const retryMs = 1000;

export class ModuleKv implements OrderedKv {
  readonly #parts: ModuleKvParts;
  readonly #records = new MemoryKv();
  readonly #unsaved = new Set<string>();
  readonly #turns = new Serial();
  #lockLoss: CfsError | null = null;

  constructor(parts: ModuleKvParts) {
    this.#parts = parts;
  }

  async load(store: MetadataStore): Promise<void> {
    for await (const { key, value } of store.load()) {
      if (!(key instanceof Uint8Array && value instanceof Uint8Array)) throw new Error("a key or a value is no Uint8Array");
      this.#records.write([{ key: Buffer.from(key).toString("latin1"), value: new Uint8Array(value) }]);
    }
  }

  get(key: string): Uint8Array | null {
    return this.#records.get(key);
  }

  scan(range: KvRange): Promise<readonly KvEntry[]> {
    return this.#records.scan(range);
  }

  write(batch: readonly KvWrite[]): void {
    this.#records.write(batch);
    for (const { key } of batch) this.#unsaved.add(key);
  }

  /** Waits while the store fails. It fails only if another gateway has the tree. */
  flush(): Promise<void> {
    const { clock, logger, commit } = this.#parts;
    return this.#turns.run(async () => {
      const changes = [...this.#unsaved].map((key) => ({ key: Buffer.from(key, "latin1"), value: this.get(key) }));
      this.#unsaved.clear();
      for (let attempt = 0; this.#lockLoss === null; attempt++) {
        if (attempt > 0) await pause(clock, retryMs);
        try {
          return changes.length === 0 ? undefined : await commit(changes);
        } catch (reason) {
          const error = CfsError.from(reason);
          if (error.code === "BUSY") this.#lockLoss = error;
          else if (attempt % 30 === 0) logger.error("the metadata store takes no data; clients wait until it does", { reason: error.text });
        }
      }
      throw this.#lockLoss;
    });
  }

  close(): Promise<void> {
    return this.#turns.run(() => Promise.resolve());
  }
}
