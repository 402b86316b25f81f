/** Regions and their versions, for a second look that counts extents. */
import { parseVersionKey } from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { decodeVersion } from "../snapshots/snapshot-format.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, pagesOf, shortPage } from "./stream.ts";

/** The old value under the key of its record; null if the version has none. */
export function oldEntry(run: Pick<CheckRun, "report">, entry: KvEntry): KvEntry | null {
  const value = decodeOr(run, entry, decodeVersion);
  return value instanceof Uint8Array ? { key: parseVersionKey(entry.key).key, value } : null;
}

/** A version comes under the key of its region. */
export async function* allRegionPages(run: CheckRun): AsyncGenerator<readonly KvEntry[]> {
  yield* pagesOf(run.kv, "E");
  for await (const page of pagesOf(run.kv, "H", shortPage))
    yield page.flatMap((entry) => (parseVersionKey(entry.key).key.startsWith("E") ? (oldEntry(run, entry) ?? []) : []));
}
