/** Counts where the segments of this node's shards are: for the status, and for the collector. */
import { CfsError, Serial } from "@cfs/core";
import { sumOf } from "@cfs/engine";
import { decodeSegment, decodeUsage, isCacheOnly, listSegments, usageKey } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { sealedBytesOf } from "../bucket/blob.ts";
import { recordPages } from "../recovery/record-pages.ts";
import type { TierContext } from "../tier-context.ts";
import { endOfCopy, forgetCopies, isBroken } from "./evictor.ts";

/** Stored bytes that files use. */
export interface Holdings {
  drivesOnlyBytes: number;
  bothBytes: number;
  bucketOnlyBytes: number;
}

export interface BlobUse {
  readonly blob: string;
  liveBytes: number;
  /** Where its last segment in use ends; 0 if all of them wait for their deletion. */
  endBytes: number;
}

const segmentsPerPage = 256;
/** The pause after a count grows with its size. A person's question ends a short pause. */
const pauseMsPerSegment = 1;
const shortPauseMs = 20_000;

export class Inventory {
  readonly #tier: TierContext;
  readonly #turns = new Serial();
  #counted = new Map<Shard, { readonly index: number; readonly holdings: Holdings }>();
  #nextMs = 0;

  constructor(tier: TierContext) {
    this.#tier = tier;
  }

  beginRoster(): void {
    this.#counted = this.#tier.engine.shards.carry(this.#counted);
    this.#nextMs = 0;
  }

  get holdings(): Holdings {
    return sumOf([noHoldings(), ...[...this.#counted.values()].map(({ holdings }) => holdings)]);
  }

  /** `isWanted`: a person waits for the figures. */
  refresh(isWanted: boolean): Promise<void> {
    const { engine, clock } = this.#tier;
    return this.#turns.run(async () => {
      if (clock.monotonicMs() < this.#nextMs - (isWanted ? shortPauseMs : 0)) return;
      this.#nextMs = clock.monotonicMs();
      for (const shard of engine.shards.list) {
        const index = shard.appliedIndex;
        if (this.#counted.get(shard)?.index === index) continue;
        const holdings = await this.#count(shard.state);
        shard.mustLead();
        this.#counted.set(shard, { index, holdings });
      }
    });
  }

  async #count(state: KvState): Promise<Holdings> {
    const holdings = noHoldings();
    let page: readonly Segment[] = [];
    do {
      this.#tier.mustBeOpen();
      page = state.usage().segments === 0 ? [] : await listSegments(state, page.at(-1)?.id ?? 0, segmentsPerPage);
      this.#nextMs += page.length * pauseMsPerSegment;
      for (const { copy, places, liveBytes } of page.filter((segment) => !isCacheOnly(segment))) {
        if (copy !== undefined) holdings[places.length > 0 ? "bothBytes" : "bucketOnlyBytes"] += liveBytes;
        else if (places.length > 0) holdings.drivesOnlyBytes += liveBytes;
      }
    } while (page.length === segmentsPerPage);
    return holdings;
  }

  /** Complete or nothing: each shard must show exactly as many segments as its sums say. */
  async blobUses(): Promise<BlobUse[]> {
    const uses = new Map<string, BlobUse>();
    for (const shard of this.#tier.engine.shards.list) {
      if (shard.state.usage().segments === 0 && (await listSegments(shard.state, 0, 1)).length === 0) continue;
      await using snapshot = await shard.snapshot();
      let count = 0;
      for await (const page of recordPages(snapshot, "S", segmentsPerPage)) {
        this.#tier.mustBeOpen();
        count += page.length;
        for (const { value } of page) addUse(uses, decodeSegment(value));
      }
      const expected = decodeUsage(snapshot.get(usageKey) ?? new Uint8Array(0)).segments;
      if (count !== expected)
        throw new CfsError("CORRUPT", `shard ${shard.id - 1} shows ${count} of its ${expected} segments; run cfs fsck`);
    }
    return [...uses.values()];
  }

  /** Forgets the copies in these blobs, or in all. Returns the segments that have nothing else. */
  async forget(blobs: readonly string[] | null): Promise<Pick<Segment, "id" | "segmentBytes">[]> {
    const { team } = this.#tier.engine.shards;
    const wanted = blobs && new Set(blobs);
    const isWanted = ({ copy }: Segment): boolean => copy !== undefined && (wanted?.has(copy.blob) ?? true);
    // The state protects only evicted segments, because it does not know which drives answer.
    const needsCopy = (segment: Segment): boolean => segment.liveBytes > 0 && isBroken(this.#tier, segment);
    if (blobs === null && (await this.find(needsCopy)).length > 0)
      throw new CfsError("BUSY", "too many drives are missing, so only the bucket has some data", {
        details: { next: "bring the drives back, or run cfs admin tier resume and wait until cfs admin status shows no unreadable data" },
      });
    const spare = await this.find((segment) => isWanted(segment) && !needsCopy(segment));
    team.mustLast();
    await forgetCopies(this.#tier, spare);
    return this.find(isWanted);
  }

  async find(isWanted: (segment: Segment) => boolean): Promise<Pick<Segment, "id" | "segmentBytes">[]> {
    const found = [];
    for await (const segment of this.#tier.engine.shards.segments()) {
      this.#tier.mustBeOpen();
      if (isWanted(segment)) found.push({ id: segment.id, segmentBytes: segment.segmentBytes });
    }
    return found;
  }
}

export function noHoldings(): Holdings {
  return { drivesOnlyBytes: 0, bothBytes: 0, bucketOnlyBytes: 0 };
}

function addUse(uses: Map<string, BlobUse>, segment: Segment): void {
  if (segment.copy === undefined) return;
  const { blob } = segment.copy;
  const use = uses.get(blob) ?? { blob, liveBytes: 0, endBytes: 0 };
  uses.set(blob, use);
  if (segment.liveBytes === 0) return;
  use.liveBytes += sealedBytesOf(segment);
  use.endBytes = Math.max(use.endBytes, endOfCopy(segment));
}
