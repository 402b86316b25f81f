/**
 * Each start and each roster adds streams to a set, and the head lists them for all sets. A fold
 * copies the cheapest run of them into one, so their number never forces a snapshot.
 *
 * Invariant: for each chain, the new stream has the records of its ranges in that run.
 */
import { slicesOf } from "@cfs/core";
import type { KvKey } from "@cfs/namespace";
import type { Bucket } from "../bucket/bucket.ts";
import type { ConsistentSet, StreamEnd } from "../bucket/catalog.ts";
import { partKey, readPart, recordsOf, sectionsOf } from "../bucket/stream.ts";
import type { Chain, StreamWriter } from "../bucket/stream.ts";

export interface Fold {
  readonly sources: readonly string[];
  readonly end: StreamEnd;
}

const streamsPerNodeMax = 16;
/** A request takes about as long as so many bytes. */
const requestBytes = 256 << 10;
const [heldBytesMax, recordOverheadBytes] = [8 << 20, 128];
const partsAtOnce = 4;

/** Neighbours that no node writes any more. Empty while the set has few streams. */
export function streamsToFold({ streams, nodeCount, staleCount = 0 }: ConsistentSet): StreamEnd[] {
  if (staleCount > 0 || streams.length <= nodeCount * streamsPerNodeMax) return [];
  const ended = streams.slice(0, -nodeCount);
  const length = Math.floor(ended.length / 2);
  const runs = Array.from({ length: ended.length - length + 1 }, (_, at) => ended.slice(at, at + length));
  const costs = runs.map((run) => run.reduce((sum, { sizeBytes, partCount }) => sum + sizeBytes + partCount * requestBytes, 0));
  return runs[costs.indexOf(Math.min(...costs))] ?? [];
}

export async function fold(bucket: Bucket, sources: readonly StreamEnd[], chains: readonly Chain[], target: StreamWriter): Promise<Fold> {
  const held = new Map(chains.map(({ shard }) => [shard, new Map<KvKey, Uint8Array | null>()]));
  let heldBytes = 0;
  const flush = async (): Promise<void> => {
    for (const [shard, records] of held) {
      target.beginShard(shard, false);
      for (const [key, value] of records) target.add(key, value);
      target.endShard({ index: 0, term: 0 });
      records.clear();
    }
    heldBytes = 0;
    await target.flush();
  };
  for await (const { shard, section } of usedSections(bucket, sources, chains)) {
    for (const { key, value } of recordsOf(section)) {
      held.get(shard)?.set(key, value && Uint8Array.from(value));
      heldBytes += key.length + (value?.length ?? 0) + recordOverheadBytes;
    }
    if (heldBytes >= heldBytesMax) await flush();
  }
  await flush();
  return { sources: sources.map(({ id }) => id), end: target.end };
}

async function* usedSections(
  bucket: Bucket,
  streams: readonly StreamEnd[],
  chains: readonly Chain[],
): AsyncGenerator<{ readonly shard: number; readonly section: Uint8Array }, void> {
  for (const { id, partCount } of streams) {
    const ranges = new Map(chains.map((chain) => [chain.shard, chain.ranges.filter(({ stream }) => stream === id)]));
    const isUsed = (shard: number, part: number): boolean =>
      ranges.get(shard)?.some(({ begin, end }) => begin <= part && part < end) === true;
    const all = Array.from({ length: partCount }, (_, part) => part);
    for (const numbers of slicesOf(all, partsAtOnce)) {
      const parts = await Promise.all(numbers.map(async (part) => ({ part, bytes: await readPart(bucket, partKey(id, part)) })));
      for (const { part, bytes } of parts)
        for (const [shard, section] of sectionsOf(bytes)) if (isUsed(shard, part)) yield { shard, section };
    }
  }
}

/** The sources stay in the list, until a set does not use them. */
export function withFold(set: ConsistentSet, { sources, end }: Fold): ConsistentSet {
  return { ...set, streams: set.streams.toSpliced(set.streams.findLastIndex(({ id }) => sources.includes(id)) + 1, 0, end) };
}

export function foldedChain(chain: Chain, { sources, end }: Fold): Chain {
  const first = chain.ranges.findIndex(({ stream }) => sources.includes(stream));
  const others = chain.ranges.filter(({ stream }) => !sources.includes(stream));
  return first < 0 ? chain : { ...chain, ranges: others.toSpliced(first, 0, { stream: end.id, begin: 0, end: end.partCount }) };
}
