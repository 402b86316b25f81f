/** The collector's work on streams. The head alone says which of them are in use. */
import { assert, earliestMs, inParallel, latestMs } from "@cfs/core";
import type { ListedObject } from "@cfs/object-store";
import type { Head, StreamEnd } from "../bucket/catalog.ts";
import { dueForDeletion, unitOf } from "../bucket/garbage.ts";
import type { Condemned } from "../bucket/garbage.ts";
import { partKey } from "../bucket/stream.ts";
import type { TierContext } from "../tier-context.ts";

/** A listing of the streams, in one byte for each part of the newest set. */
export class ListedStreams {
  /** By unit. */
  readonly sizes: Map<string, number> = new Map();
  readonly #needed: ReadonlyMap<string, { readonly id: string; readonly isListed: Uint8Array }>;
  partCount: number;

  constructor(needed: readonly StreamEnd[]) {
    this.#needed = new Map(needed.map(({ id, partCount }) => [`meta/${id}`, { id, isListed: new Uint8Array(partCount) }]));
    this.partCount = needed.reduce((sum, { partCount }) => sum + partCount, 0);
  }

  async read(objects: AsyncIterable<ListedObject>): Promise<this> {
    this.sizes.clear();
    for await (const { key, sizeBytes } of objects) {
      const unit = unitOf(key);
      if (unit?.startsWith("meta/") !== true) continue;
      this.sizes.set(unit, (this.sizes.get(unit) ?? 0) + sizeBytes);
      const stream = this.#needed.get(unit);
      if (stream === undefined) this.partCount++;
      else stream.isListed[Number(key.slice(unit.length + 1))] = Number(sizeBytes > 0);
    }
    return this;
  }

  *unlistedKeys(): Generator<string> {
    for (const { id, isListed } of this.#needed.values())
      for (const [part, mark] of isListed.entries()) if (mark === 0) yield partKey(id, part);
  }
}

interface StreamFacts {
  readonly listed: ListedStreams;
  /** The nodes have named them after the listing. */
  readonly open: ReadonlySet<string>;
  /** Its newest set is later than that. */
  readonly head: Head;
}

/** Takes the deleted streams out of the listing too. */
export async function collectStreams(
  tier: TierContext,
  { listed, open, head }: StreamFacts,
  quarantine: Map<string, Condemned>,
): Promise<void> {
  const { bucket, clock, logger } = tier;
  const newest = head.sets.at(-1);
  const used = new Set([...open, ...(newest?.streams ?? []).map(({ id }) => `meta/${id}`)]);
  for (const unit of quarantine.keys()) if (used.has(unit) || !listed.sizes.has(unit)) quarantine.delete(unit);
  const due = [...quarantine.values()].filter((one) => dueForDeletion(one, head, earliestMs(clock)));
  for (const [unit, sizeBytes] of listed.sizes) {
    const { timeMs = Infinity, setNumber = newest?.number ?? 0 } = quarantine.get(unit) ?? {};
    if (!used.has(unit)) quarantine.set(unit, { unit, timeMs: Math.min(timeMs, latestMs(clock)), setNumber, sizeBytes });
  }
  await inParallel(due, 4, async ({ unit, setNumber }) => {
    assert(!used.has(unit), "only a stream that nothing uses is deleted");
    await bucket.list(`${unit}/`, async (objects) => {
      const keys: string[] = [];
      const remove = (): Promise<void> => inParallel(keys.splice(0), 4, (key) => (tier.mustBeActive(), bucket.delete(key)));
      for await (const { key } of objects) if (unitOf(key) === unit && keys.push(key) === 1_000) await remove();
      await remove();
    });
    quarantine.delete(unit);
    listed.sizes.delete(unit);
    logger.info("deleted from the bucket what no set uses", { object: unit, unusedSinceSet: setNumber });
  });
}
