/** Reads the sound regions of a parcel (rest-format.ts), and then their versions in snapshots. */
import type { InodeNumber } from "@cfs/core";
import { decodeRegion } from "../format/content-format.ts";
import { keyAfter, marksKey, parseRegionKey, regionKey } from "../format/keys.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { versionsOfRegion } from "../snapshots/region-versions.ts";
import { live } from "../snapshots/snapshot-records.ts";
import { inodeDamage, readSound, skipDamaged } from "../state/damaged-records.ts";
import { scanMerged } from "../state/kv-scan.ts";
import type { ScanParts } from "../state/kv-scan.ts";
import type { KvState } from "../state/kv-state.ts";
import type { ListedRegion } from "../state/state-scans.ts";
import { boundsOf } from "./rest-format.ts";
import type { Parcel } from "./rest-format.ts";

const regionsPerPage = 128;
const indexEnd = 2 ** 32;

export async function* parcelRegions(
  state: KvState,
  parcel: Parcel,
): AsyncGenerator<{ readonly items: readonly ListedRegion[] }, void, void> {
  const sound = (read: () => ListedRegion[]): ListedRegion[] =>
    readSound(state, inodeDamage(parcel.ino as InodeNumber), read, skipDamaged) ?? [];
  for await (const page of pagesOf(state.scanParts("regions"), "", parcel))
    yield { items: page.flatMap(({ ino, index, value }) => sound(() => [{ ino, index, cut: live, region: decodeRegion(value) }])) };
  if (state.versions.isEmpty) return;
  for await (const page of pagesOf(state.versionScanParts(), marksKey(""), parcel))
    yield {
      items: page.flatMap(({ ino, index }) =>
        sound(() => Array.from(versionsOfRegion(state, ino, index, "chunk"), ({ cut, region }) => ({ ino, index, cut, region }))),
      ),
    };
}

async function* pagesOf(
  parts: ScanParts,
  prefix: string,
  parcel: Parcel,
): AsyncGenerator<(KvEntry & Pick<ListedRegion, "ino" | "index">)[]> {
  const { endIno, beginIndex, endIndex } = boundsOf(parcel);
  const keyOf = (ino: number, index: number): string => prefix + regionKey(ino as InodeNumber, index);
  const end = endIndex < indexEnd ? keyOf(endIno - 1, endIndex) : keyOf(endIno, 0);
  for (let begin = keyOf(parcel.ino, beginIndex); begin < end;) {
    const entries = await scanMerged(parts, begin, end, regionsPerPage);
    const page = entries.map((entry) => ({ ...entry, ...parseRegionKey(entry.key.slice(prefix.length)) }));
    yield page.filter(({ index }) => index < endIndex);
    const last = page[regionsPerPage - 1];
    if (last === undefined) return;
    begin = last.index < endIndex ? keyAfter(last.key) : keyOf(last.ino + 1, 0);
  }
}
