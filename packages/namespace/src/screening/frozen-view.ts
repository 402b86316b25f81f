/** Reads a frozen shard: the old value where one is saved, and otherwise the stored record. */
import { keyAfter, kindRange, oldValueKey } from "../format/keys.ts";
import type { KvEntry, KvKey, KvRange, KvReader } from "../kv/ordered-kv.ts";
import type { ScanWindows } from "../state/kv-scan.ts";
import { decodeOldValue } from "./screening-format.ts";

interface ViewParts {
  readonly kv: KvReader;
  readonly windows: ScanWindows;
}

function valueOf(kv: KvReader, id: number, key: KvKey): Uint8Array | null {
  const saved = kv.get(oldValueKey(id, key));
  return saved === null ? kv.get(key) : decodeOldValue(saved);
}

/** All frozen records from `range.begin` to the returned `end`. */
async function pageOf({ kv, windows }: ViewParts, id: number, range: KvRange): Promise<{ entries: readonly KvEntry[]; end: KvKey }> {
  const [{ begin, limit }, prefix] = [range, oldValueKey(id, "")];
  const endOf = (page: readonly KvEntry[], end: KvKey): KvKey => (page.length < limit ? end : keyAfter((page.at(-1) as KvEntry).key));
  const window = windows.open();
  try {
    const stored = await kv.scan({ ...range, isOnce: true });
    const oldRange = { begin: prefix + begin, end: prefix + endOf(stored, range.end), limit };
    const saved = await kv.scan(oldRange);
    const oldEnd = endOf(saved, oldRange.end);
    const end = oldEnd.slice(prefix.length);
    const old = new Map(saved.map(({ key, value }) => [key.slice(prefix.length), decodeOldValue(value)]));
    // An old value can have come or gone between the two scans.
    for (const batch of window)
      for (const { key } of batch)
        if (key >= oldRange.begin && key < oldEnd) old.set(key.slice(prefix.length), valueOf(kv, id, key.slice(prefix.length)));
    if (old.size === 0) return { entries: stored, end };
    const entries = stored.filter(({ key }) => key < end && !old.has(key));
    for (const [key, value] of old) if (value !== null) entries.push({ key, value });
    return { entries: entries.sort((one, other) => (one.key < other.key ? -1 : 1)), end };
  } finally {
    windows.close(window);
  }
}

export function frozenView(parts: ViewParts, id: number): KvReader {
  return {
    get: (key) => valueOf(parts.kv, id, key),
    coldReads: () => parts.kv.coldReads?.() ?? null,
    async scan(range) {
      const found: KvEntry[] = [];
      for (let { begin } = range; begin < range.end && found.length < range.limit;) {
        // The floor is for a long run of new records, of which the view shows none.
        const limit = Math.max(range.limit - found.length, Math.ceil(range.limit / 8));
        const { entries, end } = await pageOf(parts, id, { ...range, begin, limit });
        found.push(...entries.slice(0, range.limit - found.length));
        begin = end;
      }
      return found;
    },
  };
}

/** The keys of saved old values, of any screening. */
export async function listOldKeys(kv: KvReader, from: KvKey | undefined, limit: number): Promise<KvKey[]> {
  const { begin, end } = kindRange("j");
  return (await kv.scan({ begin: from ?? begin, end, limit })).map(({ key }) => key);
}
