/**
 * Makes the versions of snapshots agree with their lists again, after a rescue has lost records of
 * one of the two. Without its list, a version would give way to the present content.
 */
import { decodeRegion } from "../format/content-format.ts";
import { keyAfter, kindRange, marksKey, parseVersionKey, versionKey } from "../format/keys.ts";
import type { KvEntry, KvKey, OrderedKv } from "../kv/ordered-kv.ts";
import { hasLogExtents } from "./region-versions.ts";
import { decodeVersion, encodeVersion, marksCodec } from "./snapshot-format.ts";

const recordsPerPage = 256;

async function* recordsOf(kv: OrderedKv, letter: string): AsyncGenerator<KvEntry> {
  for (let { begin } = kindRange(letter); ;) {
    const page = await kv.scan({ begin, end: kindRange(letter).end, limit: recordsPerPage });
    yield* page;
    if (page.length < recordsPerPage) return;
    begin = keyAfter((page.at(-1) as KvEntry).key);
    await kv.flush({ sync: false });
  }
}

/** No state may be open on the store. A lost version then reads as one that was trimmed. */
export async function relistVersions(kv: OrderedKv, isLost: (key: KvKey) => boolean): Promise<void> {
  for await (const entry of recordsOf(kv, "H")) {
    const { cut, key } = parseVersionKey(entry.key);
    if (!isLost(marksKey(key))) continue;
    const [stored, version] = [kv.get(marksKey(key)), decodeVersion(entry.value)];
    const marks = stored === null ? [] : marksCodec.decode(stored);
    if (marks.some((mark) => mark.cut === cut)) continue;
    const hasLog = key.startsWith("E") && version instanceof Uint8Array && hasLogExtents(decodeRegion(version));
    kv.write([{ key: marksKey(key), value: marksCodec.encode([...marks, { cut, hasLog }].sort((one, other) => one.cut - other.cut)) }]);
  }
  for await (const entry of recordsOf(kv, "Y")) {
    const [key, marks] = [entry.key.slice(1), marksCodec.decode(entry.value)];
    const lost = marks.filter(({ cut }) => isLost(versionKey(cut, key)) && kv.get(versionKey(cut, key)) === null);
    if (lost.length === 0) continue;
    kv.write([
      ...lost.map(({ cut }) => ({ key: versionKey(cut, key), value: encodeVersion("trimmed") })),
      { key: entry.key, value: marksCodec.encode(marks.map((mark) => (lost.includes(mark) ? { cut: mark.cut, hasLog: false } : mark))) },
    ]);
  }
}
