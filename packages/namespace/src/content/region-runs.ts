/**
 * Runs of region numbers: which regions of a file exist, as sorted, disjoint, non-adjacent ranges [begin, end).
 */
import type { RegionRuns } from "../state/records.ts";
import type { RegionSearch } from "../state/state.ts";

type Runs = RegionRuns["runs"];
type Run = Runs[number];

/** Index of the first run that ends at or after `index`. */
function findRun(runs: Runs, index: number): number {
  let low = 0;
  let high = runs.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((runs[middle] as Run).end < index) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function isInRuns(runs: Runs, index: number): boolean {
  return (runs[findRun(runs, index + 1)]?.begin ?? Infinity) <= index;
}

export function findInRuns(runs: Runs, { begin, end, countMax, isBackward }: RegionSearch): number[] {
  const found: number[] = [];
  const step = isBackward ? -1 : 1;
  let at = isBackward ? Math.min(findRun(runs, end), runs.length - 1) : findRun(runs, begin + 1);
  for (; at >= 0 && at < runs.length && found.length < countMax; at += step) {
    const run = runs[at] as Run;
    if (isBackward ? run.end <= begin : run.begin >= end) break;
    const from = Math.max(run.begin, begin);
    const to = Math.min(run.end, end);
    const count = Math.min(to - from, countMax - found.length);
    for (let taken = 0; taken < count; taken++) found.push(isBackward ? to - 1 - taken : from + taken);
  }
  return found;
}

/** Adds a number that is not in the runs yet. */
export function addToRuns(runs: Runs, index: number): void {
  const at = findRun(runs, index);
  const run = runs[at];
  if (run === undefined || run.begin > index + 1) {
    runs.splice(at, 0, { begin: index, end: index + 1 });
  } else if (run.end === index) {
    run.end = index + 1;
    const next = runs[at + 1];
    if (next?.begin === run.end) {
      run.end = next.end;
      runs.splice(at + 1, 1);
    }
  } else {
    run.begin = index;
  }
}

/** Takes out a number that is in the runs. */
export function removeFromRuns(runs: Runs, index: number): void {
  const at = findRun(runs, index + 1);
  const run = runs[at] as Run;
  if (run.begin === index) {
    run.begin = index + 1;
    if (run.begin === run.end) runs.splice(at, 1);
  } else if (run.end === index + 1) {
    run.end = index;
  } else {
    runs.splice(at, 1, { begin: run.begin, end: index }, { begin: index + 1, end: run.end });
  }
}
