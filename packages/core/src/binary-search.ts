/** Binary search in anything that is sorted and has indexes. */

/** The first index below `count` that is not `isBefore`, or `count`. */
export function firstNotBefore(count: number, isBefore: (index: number) => boolean): number {
  let low = 0;
  for (let high = count; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
