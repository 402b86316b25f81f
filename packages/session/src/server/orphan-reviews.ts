/**
 * Finds files without links that nobody would remove. A fail-over can lose a close, a reap, or the
 * wait for a claim. So a shard lists its orphans after each move and claim, and asks their owners.
 *
 * Invariant: a review removes nothing. Only the mount knows whether it uses a file, and it answers
 * with `closed` in the order of its commands.
 */
import { isDefect } from "@cfs/core";
import type { ClientId, Clock, InodeNumber } from "@cfs/core";
import { listOrphans } from "@cfs/namespace";
import { orphansMax } from "../format/orphans-format.ts";
import type { ShardLog, ShardLogs, Summon } from "./ports.ts";
import type { Sharing } from "./sharing.ts";

export interface OrphanReviewsParts {
  readonly logs: ShardLogs;
  readonly sharing: Sharing;
  readonly summon: (summons: readonly Summon[]) => Promise<unknown>;
  readonly isOver: () => boolean;
  readonly clock: Pick<Clock, "after">;
}

/** The claims of this time share one review. */
const delayMs = 2_000;

/** One for each node and roster. */
export class OrphanReviews {
  readonly #parts: OrphanReviewsParts;
  #cancel: (() => void) | null = null;

  constructor(parts: OrphanReviewsParts) {
    this.#parts = parts;
    parts.sharing.onUnreviewed = () => this.#plan();
    // The node serves from the end of this turn on.
    queueMicrotask(() => this.#plan());
  }

  #plan(): void {
    const { sharing, isOver, clock } = this.#parts;
    if (sharing.unreviewed.size > 0 && !isOver()) this.#cancel ??= clock.after(delayMs, () => void this.#reviewAll());
  }

  async #reviewAll(): Promise<void> {
    const { logs, sharing } = this.#parts;
    const due = new Set(sharing.unreviewed);
    sharing.unreviewed.clear();
    for (const [shard, log] of logs.list.entries()) {
      if (log === null || !due.has(sharing.shardOf(shard))) continue;
      const isDone = await this.#review(shard, log).catch((reason: unknown) => {
        if (isDefect(reason)) throw reason;
        return false;
      });
      if (!isDone) sharing.needReview([sharing.shardOf(shard)]);
    }
    this.#cancel = null;
    this.#plan();
  }

  /** False if it has to be repeated. */
  async #review(shard: number, log: ShardLog): Promise<boolean> {
    const { logs, sharing, summon, isOver } = this.#parts;
    const isServed = (): boolean => !isOver() && logs.list[shard] === log;
    const absent = new Set<ClientId>();
    for (let after: InodeNumber | 0 | undefined = 0; after !== undefined;) {
      const page: Awaited<ReturnType<typeof listOrphans>> = isServed() ? await listOrphans(log.state, after, orphansMax) : [];
      if (!isServed()) return false;
      const doubtful = page.filter(({ ino, owner }) => !sharing.hasOpen(owner, ino));
      for (const [owner, files] of Map.groupBy(doubtful, (file) => file.owner)) {
        if (sharing.hears(owner, shard)) sharing.orphanAskers.get(owner)?.(files.map(({ ino }) => ino));
        else if (log.state.session(owner) !== null && !sharing.suspendedLocks.isAway(owner)) absent.add(owner);
      }
      after = page[orphansMax - 1]?.ino;
    }
    if (absent.size > 0) await summon([...absent].map((clientId) => ({ clientId, shards: [shard] })));
    return absent.size === 0;
  }

  /** The roster is over. */
  stop(): void {
    this.#cancel?.();
  }
}
