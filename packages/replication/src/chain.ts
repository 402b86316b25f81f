/**
 * One chain on the leader of its home shard (docs/internals/transactions.md).
 *
 *   other shards   prepare 1 to n ─────────────────────────────────────► finish 1 to n
 *   home shard                     create, write, decide 1, create, write, decide 2 …   forget
 *
 * Invariants: the decided transactions are the first ones, without a gap. No shard hears of an
 * abort while a decision may still take effect.
 */
import { CfsError } from "@cfs/core";
import type { ClientId, Clock } from "@cfs/core";
import { complete, giveUp, prepareChain } from "@cfs/namespace";
import type { Course, Decide, Outcome, PlannedTransaction, TransactionId } from "@cfs/namespace";
import type { Committed, Proposal } from "./shard.ts";

/** Writes between two decisions may wait for space or drives. The locks must not stay so long. */
const openMsMax = 500;

export interface ChainParts {
  readonly propose: (proposal: Proposal) => Promise<Committed>;
  readonly follow: <Result>(course: Course<Result>) => Promise<Result>;
  readonly clock: Pick<Clock, "after">;
}

/** The ids of a chain have consecutive numbers. */
export interface ChainStep extends PlannedTransaction {
  readonly seq: number;
  readonly id: TransactionId;
}

export class Chain {
  readonly #parts: ChainParts;
  readonly #seqs: readonly number[];
  readonly #decides: readonly Decide[];
  /** Of the decisions that were proposed. Null: it may still take effect. */
  readonly #outcomes: Promise<Outcome | null>[] = [];
  readonly #ended: PromiseWithResolvers<void> = Promise.withResolvers();
  #preparedCount = 0;
  #isEnded = false;
  #cancelTimer: (() => void) | null = null;
  /** Resolves when all other shards have answered. */
  readonly prepared: Promise<void>;

  constructor(parts: ChainParts, clientId: ClientId, steps: readonly ChainStep[]) {
    this.#parts = parts;
    this.#seqs = steps.map(({ seq }) => seq);
    this.#decides = steps.map(({ id, commands, reads, participants }, at) => ({
      type: "decide",
      crossing: { id, clientId, commands, reads },
      participants,
      ...(at > 0 && { isChained: true }),
    }));
    this.prepared = this.#prepare();
  }

  async #prepare(): Promise<void> {
    try {
      this.#preparedCount = await this.#parts.follow(prepareChain(this.#decides));
    } finally {
      if (this.#preparedCount === 0) this.end();
    }
    if (!this.#isEnded) this.#cancelTimer = this.#parts.clock.after(openMsMax, () => this.end());
  }

  /** It has ended before all its decisions were proposed. */
  get isBroken(): boolean {
    return this.#isEnded && this.#outcomes.length < this.#decides.length;
  }

  /** Proposes the decision that stands for this command. Null if there is none. */
  decide(proposal: Proposal): Promise<Committed> | null {
    const at = this.#outcomes.length;
    if (this.#isEnded || at >= this.#preparedCount || proposal.seq !== this.#seqs[at] || proposal.command.type === "refuse") return null;
    const committed = this.#parts.propose({ ...proposal, command: this.#decides[at] as Decide });
    const lost = (reason: unknown): Outcome | null => {
      const { code, errno } = CfsError.from(reason);
      return code === "AGAIN" ? { errno } : null;
    };
    this.#outcomes.push(committed.then(({ outcome }) => outcome, lost));
    if (this.#outcomes.length === this.#preparedCount) this.end();
    return committed;
  }

  /** No further decision is proposed. */
  end(): void {
    this.#isEnded = true;
    this.#cancelTimer?.();
    this.#ended.resolve();
  }

  /** Resolves after the end, with how many are decided. Null if only the next leader can tell. */
  async whenDecided(): Promise<number | null> {
    await Promise.all([this.prepared, this.#ended.promise]);
    const outcomes = await Promise.all(this.#outcomes);
    // A number that the shard had carried out before has no changes.
    return outcomes.includes(null) ? null : outcomes.filter((outcome) => outcome?.errno === 0 && outcome.changes !== undefined).length;
  }

  /** Finishes the decided transactions in the other shards, and drops the rest there. */
  async complete(decidedCount: number): Promise<void> {
    const { follow } = this.#parts;
    const [decided, dropped] = [this.#decides.slice(0, decidedCount), this.#decides.slice(decidedCount)];
    const [id, droppedId] = [decided[0]?.crossing.id, dropped[0]?.crossing.id];
    await Promise.all([
      id === undefined ? Promise.resolve() : follow(complete(id.shard, { id, participants: shardsOf(decided) }, decided.length)),
      droppedId === undefined ? Promise.resolve() : follow(giveUp(droppedId, shardsOf(dropped), dropped.length)),
    ]);
  }
}

function shardsOf(decides: readonly Decide[]): number[] {
  return [...new Set(decides.flatMap(({ participants }) => participants))];
}
