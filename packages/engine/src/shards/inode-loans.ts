/**
 * Gets a busy shard the lowest inode counts that any shard has not used. So one directory can use
 * the counts of the whole file system, and they stay small (docs/adr/0097-links-and-loans.md).
 *
 * Invariant: the lender commits first. A crash in between loses one stripe, and gives none twice.
 */
import { CfsError } from "@cfs/core";
import { borrowedCount, isInFirstStripe, loanFrom, rulesWithLoans, stripeOf } from "@cfs/namespace";
import type { CountRange } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "./shards.ts";
import type { CallsOf } from "./team.ts";

interface Offer extends CountRange {
  readonly shard: number;
}

interface LoanCalls {
  loanOffer(countMin: number): Offer | null;
  /** Null if somebody else was faster. */
  loanTake(offer: Offer): Promise<CountRange | null>;
}

function lowestOf(offers: readonly (Offer | null)[]): Offer | null {
  return offers.reduce((best, one) => ((one?.begin ?? Infinity) < (best?.begin ?? Infinity) ? one : best), null);
}

function offerOf({ state }: Shard, countMin: number): Offer | null {
  const superblock = state.superblock();
  if (superblock === null || superblock.rulesVersion < rulesWithLoans) return null;
  const loan = loanFrom(superblock, countMin);
  return loan && { shard: superblock.shard, begin: loan.begin, end: loan.end };
}

export class InodeLoans {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<LoanCalls>;
  readonly #running = new Map<number, Promise<boolean>>();
  /** By shard: its own stripe, when that was the lowest of all. */
  readonly #lowestStripes = new Map<number, number>();

  constructor(shards: Shards) {
    this.#shards = shards;
    shards.onRoster(() => this.#lowestStripes.clear());
    this.#callsOf = shards.offer<LoanCalls>({
      loanOffer: (countMin) => lowestOf(shards.list.map((shard) => offerOf(shard, countMin))),
      loanTake: async ({ shard, begin, end }) => (await shards.at(shard).run({ type: "lendInodes", begin, end })).granted ?? null,
    });
  }

  /** Whether the shard has a loan now. Without one it grants its own counts, while it has any. */
  borrow(shard: number): Promise<boolean> {
    const running = this.#running.get(shard) ?? this.#borrow(shard).finally(() => this.#running.delete(shard));
    this.#running.set(shard, running);
    return running;
  }

  async #borrow(number: number): Promise<boolean> {
    const { team } = this.#shards;
    team.mustLast();
    if (!team.isOwn(number)) throw new CfsError("AGAIN", "the shard has moved");
    const shard = this.#shards.at(number);
    for (;;) {
      const superblock = shard.state.superblock();
      if (superblock === null || superblock.rulesVersion < rulesWithLoans || isInFirstStripe(superblock)) return false;
      if (borrowedCount(superblock) > 0) return true;
      const { nextInodeCount, loan } = superblock;
      if (this.#lowestStripes.get(number) === stripeOf(nextInodeCount)) return false;
      const offer = lowestOf(await Promise.all(team.present.map((node) => this.#callsOf(node).loanOffer(loan?.end ?? 0))));
      if (offer === null) return false;
      if (offer.end > nextInodeCount) {
        this.#lowestStripes.set(number, stripeOf(nextInodeCount));
        return false;
      }
      const lent = await this.#callsOf.ofShard(offer.shard).loanTake(offer);
      // A loan from the last roster can come in between.
      if (lent !== null && (await shard.run({ type: "borrowInodes", ...lent })).errno === 0) return true;
    }
  }
}
