/** The parts of a container that records use, and the gaps between them. Pure. */

/** Begin and end of each range in turn, in bytes. */
export type Bounds = readonly number[];

export interface ByteRange {
  readonly begin: number;
  readonly end: number;
}

function sortedRanges(bounds: Bounds): ByteRange[] {
  const ranges = Array.from({ length: bounds.length >> 1 }, (_, at) => ({
    begin: bounds[2 * at] as number,
    end: bounds[2 * at + 1] as number,
  }));
  return ranges.sort((one, other) => one.begin - other.begin);
}

/** The same bytes in ascending ranges that do not touch. */
export function joinBounds(bounds: Bounds): number[] {
  const joined: number[] = [];
  for (const { begin, end } of sortedRanges(bounds)) {
    if (begin > (joined.at(-1) ?? -1)) joined.push(begin, end);
    else joined.push(Math.max(joined.pop() as number, end));
  }
  return joined;
}

/** What is unused of the first `sizeBytes`. */
export function gapsOf(used: Bounds, sizeBytes: number): ByteRange[] {
  const between = sortedRanges([0, ...joinBounds(used), sizeBytes].map((bytes) => Math.min(bytes, sizeBytes)));
  return between.filter(({ begin, end }) => begin < end);
}
