/**
 * Keeps transactions away for a moment, so that the states of all shards fit together.
 *
 * A transaction has nothing locked or changed before it prepares the other shards, and it asks all
 * of them in one turn. So new ones wait there, and those under way come to their end. Commands
 * inside one shard go on: they change nothing that two shards have to agree on.
 */
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { KvSnapshot } from "@cfs/namespace";
import type { Shard, ShardAccess } from "@cfs/replication";

export interface TransactionGateParts {
  readonly shards: () => readonly Pick<Shard, "state" | "snapshot">[];
  readonly clock: Pick<Clock, "after">;
}

/** How often the end of those under way is looked for, milliseconds. */
const lookMs = 5;

export class TransactionGate {
  readonly #parts: TransactionGateParts;
  /** Null while everybody may pass. */
  #opened: PromiseWithResolvers<void> | null = null;

  /** Commands of transactions on their way to other shards. */
  #underWay = 0;

  constructor(parts: TransactionGateParts) {
    this.#parts = parts;
  }

  /** A shard as transactions of other shards reach it. */
  through(shard: ShardAccess): ShardAccess {
    return {
      read: (wanted) => shard.read(wanted),
      readAll: (wanted) => shard.readAll(wanted),
      run: async (command) => {
        while (this.#opened !== null && command.type === "prepare") await this.#opened.promise;
        this.#underWay++;
        try {
          return await shard.run(command);
        } finally {
          this.#underWay--;
        }
      },
      fateOf: (id) => shard.fateOf(id),
      confirm: () => shard.confirm(),
    };
  }

  /** Closes the gate, and resolves when this node has no transaction, or the gate is open again. */
  async quiet(): Promise<void> {
    this.#opened ??= Promise.withResolvers();
    while (this.#opened !== null && !this.#isQuiet) await pause(this.#parts.clock, lookMs);
  }

  open(): void {
    this.#opened?.resolve();
    this.#opened = null;
  }

  get #isQuiet(): boolean {
    const isOpen = ({ state }: Pick<Shard, "state">): boolean => {
      const { prepared, decisions } = state.transactions();
      return prepared.length + decisions.length > 0;
    };
    return this.#underWay === 0 && !this.#parts.shards().some(isOpen);
  }

  async snapshots(): Promise<readonly KvSnapshot[]> {
    const taken = await Promise.allSettled(this.#parts.shards().map((shard) => shard.snapshot()));
    const snapshots = taken.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
    const failed = taken.find((one) => one.status === "rejected");
    if (failed === undefined) return snapshots;
    await closeAll(snapshots);
    throw failed.reason;
  }
}

export async function closeAll(snapshots: readonly KvSnapshot[]): Promise<void> {
  await Promise.all(snapshots.map((snapshot) => snapshot.close()));
}
