/**
 * The byte ranges that owners have locked in one file: setting a range splits and joins what the
 * same owner had (fcntl(2)). Pure.
 *
 * Invariant: ranges of one owner do not overlap, and neighbours of one type are one range.
 */

export type LockType = "read" | "write";

/** Both ends count; to the end of the file and beyond: `lockEndMax`. */
export interface LockedRange {
  readonly begin: bigint;
  readonly end: bigint;
  readonly type: LockType;
  /** Of the process that set it, for F_GETLK. */
  readonly pid: number;
}

export function overlaps(one: Pick<LockedRange, "begin" | "end">, other: Pick<LockedRange, "begin" | "end">): boolean {
  return one.begin <= other.end && other.begin <= one.end;
}

/** What an owner has after it set `added`, or, with null, after it unlocked [begin, end]. */
export function withRange(
  ranges: readonly LockedRange[],
  { begin, end }: Pick<LockedRange, "begin" | "end">,
  added: LockedRange | null,
): LockedRange[] {
  const kept: LockedRange[] = [];
  for (const range of ranges) {
    if (!overlaps(range, { begin, end })) {
      kept.push(range);
      continue;
    }
    if (range.begin < begin) kept.push({ ...range, end: begin - 1n });
    if (range.end > end) kept.push({ ...range, begin: end + 1n });
  }
  if (added !== null) kept.push(added);
  kept.sort((one, other) => (one.begin < other.begin ? -1 : 1));
  return joined(kept);
}

function joined(ranges: readonly LockedRange[]): LockedRange[] {
  const result: LockedRange[] = [];
  for (const range of ranges) {
    const last = result.at(-1);
    if (last !== undefined && last.type === range.type && last.end + 1n === range.begin)
      result[result.length - 1] = { ...last, end: range.end };
    else result.push(range);
  }
  return result;
}
