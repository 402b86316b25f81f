/**
 * Reads the segments of a drive or of a cohort, in several shards. A shard that goes is left out,
 * and so is a record that cannot be decoded.
 */
import { cohortRange, listDerived, listSegments, placeRange, skipDamaged } from "@cfs/namespace";
import type { DerivedEntry, OnDamaged, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { pagesOf } from "../../shards/walk/pages.ts";

/** The index of a drive, or the name of a cohort. */
export type ListName = number | string;
export type Segments = AsyncGenerator<Segment, void, void>;

interface Reader {
  readonly shard: Shard;
  /** The next one is the last. */
  entries: DerivedEntry[];
  next: string | null;
}

/** For all shards together. */
const entriesPerPage = 256;

export function rangeOf(name: ListName): { begin: string; end: string } {
  return typeof name === "number" ? placeRange(name) : cohortRange(name);
}

/** The shards share the containers of a drive, so only their merged lists follow the disk. */
export async function* readList(shards: readonly Shard[], name: ListName, onDamaged: OnDamaged = skipDamaged): Segments {
  const [range, limit] = [rangeOf(name), Math.max(2, Math.ceil(entriesPerPage / shards.length))];
  // The reader with the lowest key is the last.
  const readers: Reader[] = [];
  const keyOf = ({ entries }: Reader): string => entries.at(-1)?.key ?? "";
  const enter = async (reader: Reader, isFirst = false): Promise<void> => {
    const { shard } = reader;
    for (let isDue = isFirst; isDue || (reader.entries.length === 0 && reader.next !== null); isDue = false) {
      const page = await shard.turn(() => listDerived(shard.state, range, reader.next, limit, onDamaged));
      [reader.entries, reader.next] = [page?.entries.toReversed() ?? [], page?.next ?? null];
    }
    if (reader.entries.length > 0) readers.splice(readers.findLastIndex((other) => keyOf(other) > keyOf(reader)) + 1, 0, reader);
  };
  for (const shard of shards) await enter({ shard, entries: [], next: null }, true);
  for (let reader; (reader = readers.pop()) !== undefined; await enter(reader)) {
    const entry = reader.entries.pop();
    if (entry !== undefined && reader.shard.isLed) yield entry.segment;
  }
}

/** For shards whose lists are missing or wrong. */
export async function* readRecords(shards: readonly Shard[], onDamaged?: (shard: Shard) => void): Segments {
  for (const shard of shards) {
    const list = async (last: Segment | null): Promise<Segment[]> =>
      (await shard.turn(() => listSegments(shard.state, last?.id ?? 0, entriesPerPage, () => onDamaged?.(shard)))) ?? [];
    for await (const { items } of pagesOf(entriesPerPage, list)) yield* items;
  }
}

/** So many sources are open at once, and each gives a run that is worth a seek. */
const [sourcesMax, runCount] = [8, 32];

/** Takes from several sources by turns, so that several drives give their fragments at once. */
export async function* byTurns(sources: readonly Segments[]): Segments {
  const open = [...sources];
  for (let source; (source = open.shift()) !== undefined;) {
    let count = 0;
    for (let next; count < runCount && (next = await source.next()).done !== true; count++) yield next.value;
    if (count === runCount) open.splice(sourcesMax - 1, 0, source);
  }
}
