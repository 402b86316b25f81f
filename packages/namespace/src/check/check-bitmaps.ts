/**
 * Compares the bitmaps of scattered files with their regions. Memory grows with the bitmaps of one
 * file, which are 2 MiB for 16 TiB.
 *
 * One repair serves all damage: it names a region below each wrong bit. The state machine then
 * corrects the bitmaps that cover this region.
 */
import type { InodeNumber } from "@cfs/core";
import { flipBit, hasBit } from "../content/region-bitmaps.ts";
import { bitmapCodec } from "../format/content-format.ts";
import { bitmapKey, fileRange, parseBitmapKey, parseRegionKey } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { bitmapBits, bitmapLevelCount } from "../state/records.ts";
import { regionMends, wrongRegionsMax } from "./check-content.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, pagesIn } from "./stream.ts";

const empty = new Uint8Array(bitmapBits / 8);

/** The first region below a bit of a bitmap. */
function regionAt(key: KvKey, bit: number): number {
  const { level, number } = parseBitmapKey(key);
  return (number * bitmapBits + bit) * bitmapBits ** level;
}

async function recount(run: CheckRun, ino: InodeNumber): Promise<Map<KvKey, Uint8Array>> {
  const counted = new Map<KvKey, Uint8Array>();
  for await (const page of pagesIn(run.kv, fileRange("E", ino))) {
    for (const entry of page) {
      for (let level = 0, bit = parseRegionKey(entry.key).index; level < bitmapLevelCount; level++, bit = Math.floor(bit / bitmapBits)) {
        const key = bitmapKey(ino, level, Math.floor(bit / bitmapBits));
        const bitmap = counted.get(key) ?? empty.slice();
        if (hasBit(bitmap, bit % bitmapBits)) break;
        flipBit(bitmap, bit % bitmapBits);
        counted.set(key, bitmap);
      }
    }
  }
  return counted;
}

/** For a file whose list says that it has bitmaps. */
export async function checkBitmaps(run: CheckRun, ino: InodeNumber): Promise<void> {
  const counted = await recount(run, ino);
  const wrong = new Set<number>(counted.size === 0 ? [0] : []);
  const compare = (key: KvKey, stored: Uint8Array, right: Uint8Array): void => {
    if (Buffer.compare(stored, right) === 0) return;
    for (let bit = 0; bit < bitmapBits && wrong.size < wrongRegionsMax; bit++)
      if (hasBit(stored, bit) !== hasBit(right, bit)) wrong.add(regionAt(key, bit));
  };
  for await (const page of pagesIn(run.kv, fileRange("N", ino))) {
    for (const entry of page) {
      const stored = decodeOr(run, entry, bitmapCodec.decode);
      // A repair would have to read this record.
      if (stored === null) return;
      if (!counted.has(entry.key) && wrong.size < wrongRegionsMax) wrong.add(regionAt(entry.key, 0));
      compare(entry.key, stored, counted.get(entry.key) ?? empty);
      counted.delete(entry.key);
    }
  }
  for (const [key, right] of counted) compare(key, empty, right);
  if (wrong.size > 0) run.report("region", ino, "the bitmaps of its regions are wrong", ...regionMends(ino, [...wrong]));
}

/** For a file whose list says that it has none. */
export async function checkStrayBitmaps(run: CheckRun, ino: InodeNumber): Promise<void> {
  const indexes: number[] = [];
  for await (const page of pagesIn(run.kv, fileRange("N", ino)))
    for (const entry of page)
      if (indexes.length < wrongRegionsMax && decodeOr(run, entry, bitmapCodec.decode) !== null) indexes.push(regionAt(entry.key, 0));
  if (indexes.length > 0) run.report("region", ino, "has bitmaps that it does not use", ...regionMends(ino, indexes));
}
