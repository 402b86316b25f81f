/** Reads all records of a shard, or all of one kind, page by page. */
import { keyAfter, kindRange } from "@cfs/namespace";
import type { KvEntry, KvReader } from "@cfs/namespace";

export async function* recordPages(kv: KvReader, letter: string | null, limit = 1_000): AsyncGenerator<readonly KvEntry[], void> {
  const range = letter === null ? { begin: "", end: "\xff" } : kindRange(letter);
  for (let { begin } = range; ;) {
    const page = await kv.scan({ begin, end: range.end, limit });
    yield page;
    const last = page.at(-1);
    if (last === undefined || page.length < limit) return;
    begin = keyAfter(last.key);
  }
}
