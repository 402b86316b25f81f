/**
 * The homes of a segment: the regions that got its bytes while nobody shared them. A small file
 * adds about three bytes (v = varint).
 *
 *     | count v | inode minus the one before v, first region v, count of regions v | …
 *
 * Invariant: runs are sorted, and neither overlap nor touch.
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readList } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";

/** A region together with its versions. */
export interface RegionId {
  readonly ino: InodeNumber;
  readonly index: number;
}

export type Homes = { readonly ino: InodeNumber; begin: number; end: number }[];

/** Far more than a segment has chunks. It bounds the work that a damaged record can cause. */
const regionsMax = 1 << 18;

/** The position of the first run that begins behind the region. */
function positionAfter(homes: Homes, { ino, index }: RegionId): number {
  let [low, high] = [0, homes.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const run = homes[middle] as Homes[number];
    if ((run.ino - ino || run.begin - index) > 0) high = middle;
    else low = middle + 1;
  }
  return low;
}

export function hasHome(homes: Homes, region: RegionId): boolean {
  const run = homes[positionAfter(homes, region) - 1];
  return run?.ino === region.ino && region.index < run.end;
}

/** False if it was there. */
export function addHome(homes: Homes, region: RegionId): boolean {
  const { ino, index } = region;
  const at = positionAfter(homes, region);
  const [before, after] = [homes[at - 1], homes[at]];
  if (before?.ino === ino && index < before.end) return false;
  const isLeading = after?.ino === ino && after.begin === index + 1;
  const end = isLeading ? after.end : index + 1;
  if (isLeading) homes.splice(at, 1);
  if (before?.ino === ino && before.end === index) before.end = end;
  else homes.splice(at, 0, { ino, begin: index, end });
  return true;
}

export function homesOf(regions: Iterable<RegionId>): Homes {
  const homes: Homes = [];
  for (const region of regions) addHome(homes, region);
  return homes;
}

export function regionsOf(homes: Homes): RegionId[] {
  return homes.flatMap(({ ino, begin, end }) => Array.from({ length: end - begin }, (_, at) => ({ ino, index: begin + at })));
}

export function writeHomes(writer: ByteWriter, homes: Homes): void {
  writer.varint(homes.length);
  let lastIno = 0;
  for (const { ino, begin, end } of homes) {
    writer.varint(ino - lastIno).varint(begin);
    writer.varint(end - begin);
    lastIno = ino;
  }
}

export function readHomes(reader: ByteReader): Homes {
  let last = { ino: 0 as InodeNumber, begin: 0, end: Infinity };
  let regionCount = 0;
  return readList(reader, reader.varint(), () => {
    const [ino, begin, count] = [(last.ino + reader.varint()) as InodeNumber, reader.varint(), reader.varint()];
    regionCount += count;
    const isInOrder = Number.isSafeInteger(ino) && (ino > last.ino || begin > last.end);
    if (!isInOrder || count === 0 || begin + count > 2 ** 32 || regionCount > regionsMax)
      corrupt("a list of regions has an impossible run");
    return (last = { ino, begin, end: begin + count });
  });
}
