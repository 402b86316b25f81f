/** Where the segments of this node's shards are: sums for the status, and pages for jobs. */
import { CfsError, Serial } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { sumOf } from "@cfs/engine";
import { blobEntryRange, holdingsKey, holdingsOf, listDerived, listSegments, shardOfSegment, tierListRange } from "@cfs/namespace";
import type { KvKey, KvRange, KvState, OnDamaged, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { TierContext } from "../tier-context.ts";
import { forgetCopies, isBroken } from "./copies.ts";

/** Stored bytes that files use. */
export interface Holdings {
  drivesOnlyBytes: number;
  bothBytes: number;
  bucketOnlyBytes: number;
}

export type SegmentSize = Pick<Segment, "id" | "segmentBytes">;
type Range = Omit<KvRange, "limit">;

/** Of an answer that comes in pages. */
export const segmentsPerAnswer: number = 4_096;
const segmentsPerPage = 256;
/** The pause after a count grows with its size. A person's question ends a short pause. */
const pauseMsPerSegment = 1;
const shortPauseMs = 20_000;

/** The segments in ranges of a list, over all shards of the node. Fails with its roster. */
export async function* segmentsIn(
  tier: TierContext,
  rangesOf: (state: KvState) => readonly Range[],
  onDamaged?: OnDamaged,
): AsyncGenerator<Segment[], void> {
  for (const shard of tier.engine.shards.list.filter(({ state }) => state.usage().segments > 0)) {
    for (const range of rangesOf(shard.state)) {
      let cursor: KvKey | null = null;
      do {
        tier.mustBeOpen();
        const { entries, next } = await listDerived(shard.state, range, cursor, segmentsPerPage, onDamaged);
        shard.mustLead();
        yield entries.map(({ segment }) => segment);
        cursor = next;
      } while (cursor !== null);
    }
  }
}

export async function* segmentsOfBlobs(tier: TierContext, blobs: readonly string[]): AsyncGenerator<Segment[], void> {
  const wanted = new Set(blobs);
  // A shard without the list is read once for all of them, and so is a small one.
  const isPicking = (state: KvState): boolean => wanted.size === 0 || (state.derived.isComplete && wanted.size < state.usage().segments);
  const pages = segmentsIn(tier, (state) => (isPicking(state) ? [...wanted] : [""]).map(blobEntryRange));
  for await (const page of pages) yield page.filter(({ copy }) => wanted.has(copy?.blob ?? ""));
}

export class Inventory {
  readonly #tier: TierContext;
  readonly #turns = new Serial();
  /** Of the shards that have no sums yet. */
  #counted = new Map<Shard, { readonly index: number; readonly amounts: readonly number[] }>();
  #nextMs = 0;

  constructor(tier: TierContext) {
    this.#tier = tier;
  }

  beginRoster(): void {
    this.#counted = this.#tier.engine.shards.carry(this.#counted);
    this.#nextMs = 0;
  }

  get holdings(): Holdings {
    const each = this.#tier.engine.shards.list.map((shard) => {
      const { derived } = shard.state;
      const amounts = derived.isComplete ? derived.sum(holdingsKey) : (this.#counted.get(shard)?.amounts ?? []);
      const [drivesOnlyBytes = 0, bothBytes = 0, bucketOnlyBytes = 0] = amounts.map((bytes) => Math.max(0, bytes));
      return { drivesOnlyBytes, bothBytes, bucketOnlyBytes };
    });
    return sumOf([noHoldings(), ...each]);
  }

  /** `isWanted`: a person waits for the figures. */
  refresh(isWanted: boolean): Promise<void> {
    const { engine, clock } = this.#tier;
    return this.#turns.run(async () => {
      if (clock.monotonicMs() < this.#nextMs - (isWanted ? shortPauseMs : 0)) return;
      this.#nextMs = clock.monotonicMs();
      for (const shard of engine.shards.list) {
        const index = shard.appliedIndex;
        if (shard.state.derived.isComplete || this.#counted.get(shard)?.index === index) continue;
        let amounts = [0, 0, 0];
        for await (const page of shard.state.usage().segments === 0 ? [] : this.#records([shard], 0)) {
          this.#nextMs += page.length * pauseMsPerSegment;
          for (const own of page.map(holdingsOf)) amounts = amounts.map((bytes, at) => bytes + (own[at] ?? 0));
        }
        this.#counted.set(shard, { index, amounts });
      }
    });
  }

  /** Without any list, in the order of their numbers. */
  async *#records(shards: readonly Shard[], after: SegmentId | 0): AsyncGenerator<readonly Segment[], void> {
    for (const shard of shards.filter(({ id }) => after === 0 || id > shardOfSegment(after))) {
      let page: readonly Segment[] = [];
      do {
        this.#tier.mustBeOpen();
        page = await listSegments(shard.state, page.at(-1)?.id ?? after, segmentsPerPage);
        shard.mustLead();
        yield page;
      } while (page.length === segmentsPerPage);
    }
  }

  /** The next segments that only the bucket has. Empty at the end. */
  async evicted(after: SegmentId | 0, countMax: number): Promise<SegmentSize[]> {
    const found: SegmentSize[] = [];
    for await (const page of this.#records(this.#tier.engine.shards.list, after)) {
      for (const { id, segmentBytes, copy, places, liveBytes } of page)
        if (copy !== undefined && places.length === 0 && liveBytes > 0) found.push({ id, segmentBytes });
      if (found.length >= countMax) break;
    }
    return found;
  }

  /**
   * Forgets the copies in these blobs, or in all. Returns the segments that have nothing else; of
   * all blobs only the first ones. That answer ends a tier, so it comes from the records.
   */
  async forget(blobs: readonly string[] | null): Promise<SegmentSize[]> {
    const tier = this.#tier;
    const { shards } = tier.engine;
    // The state protects only evicted segments, because it does not know which drives answer.
    const needsCopy = (segment: Segment): boolean => segment.liveBytes > 0 && isBroken(tier, segment);
    const mustBeWhole = (page: readonly Segment[]): void => {
      if (blobs !== null || !page.some(needsCopy)) return;
      throw new CfsError("BUSY", "too many drives are missing, so only the bucket has some data", {
        details: { next: "bring the drives back, or run cfs admin tier resume and wait until cfs admin status shows no unreadable data" },
      });
    };
    if (blobs === null) for await (const page of segmentsIn(tier, () => [tierListRange("both")])) mustBeWhole(page);
    const left: SegmentSize[] = [];
    for await (const page of blobs === null ? this.#records(shards.list, 0) : segmentsOfBlobs(tier, blobs)) {
      mustBeWhole(page);
      const copied = page.filter(({ copy }) => copy !== undefined);
      await forgetCopies(
        tier,
        copied.filter((one) => !needsCopy(one) && (one.places.length > 0 || one.liveBytes === 0)),
      );
      for (const { id, segmentBytes } of copied) if (shards.segment(id)?.copy !== undefined) left.push({ id, segmentBytes });
      if (blobs === null && left.length >= segmentsPerAnswer) break;
    }
    return left;
  }
}

export function noHoldings(): Holdings {
  return { drivesOnlyBytes: 0, bothBytes: 0, bucketOnlyBytes: 0 };
}
