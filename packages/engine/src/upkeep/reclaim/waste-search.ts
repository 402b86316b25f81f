/**
 * Chooses the shards whose lists of waste a round reads. A page of each of 256 shards would be
 * 33,000 records, twice a second, also while a lost drive lets no copy pay.
 *
 * Invariant: each shard gets its turn, and the one with the best offer is asked in each round.
 */
import type { Offer, ShardWaste } from "./shard-waste.ts";

const entriesPerRound = 512;
/** After so many entries without an offer. */
const pauseMs = 10_000;

export class WasteSearch {
  #nextIndex = 0;
  #best: ShardWaste | undefined;
  #pausedUntilMs = 0;

  /** It makes no pause while space `isShort`. */
  async next(
    shards: readonly ShardWaste[],
    ask: (shards: readonly ShardWaste[]) => Promise<Offer[]>,
    { nowMs, isShort }: { readonly nowMs: number; readonly isShort: boolean },
  ): Promise<Offer[]> {
    if (nowMs < this.#pausedUntilMs && !isShort) return [];
    const offers = await ask(shards.filter((shard) => shard === this.#best));
    let readCount = 0;
    for (let count = 0; count < shards.length && readCount < entriesPerRound; count++) {
      const shard = shards[this.#nextIndex++ % shards.length] as ShardWaste;
      const countBefore = shard.readCount;
      if (shard !== this.#best) offers.push(...(await ask([shard])));
      readCount += shard.readCount - countBefore;
    }
    const useful = offers.filter(({ segments }) => segments.length > 0);
    this.#best = useful.sort((one, other) => one.gainShare - other.gainShare).at(-1)?.shard;
    if (useful.length === 0 && readCount >= entriesPerRound) this.#pausedUntilMs = nowMs + pauseMs;
    return offers;
  }
}
