/** Reads all records of a shard, or those of one kind or range, page by page. */
import { keyAfter, kindRange } from "@cfs/namespace";
import type { KvEntry, KvRange, KvReader } from "@cfs/namespace";

export async function* recordPages(
  kv: Pick<KvReader, "scan">,
  which: string | Omit<KvRange, "limit"> | null,
  limit = 1_000,
): AsyncGenerator<readonly KvEntry[], void> {
  const range = typeof which === "string" ? kindRange(which) : (which ?? { begin: "", end: "\xff" });
  for (let { begin } = range; ;) {
    const page = await kv.scan({ begin, end: range.end, limit });
    yield page;
    const last = page.at(-1);
    if (last === undefined || page.length < limit) return;
    begin = keyAfter(last.key);
  }
}
