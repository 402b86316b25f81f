/** Adds up the shares of segments in memory. */
import type { KvKey } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";
import { sharesOf } from "./derivations.ts";

export function addAmounts(target: number[], amounts: readonly number[], sign: 1 | -1): number[] {
  for (let at = 0; at < amounts.length; at++) target[at] = (target[at] ?? 0) + sign * (amounts[at] as number);
  return target;
}

export function isZero(amounts: readonly number[]): boolean {
  return amounts.every((amount) => amount === 0);
}

export class SumTally {
  readonly sums: Map<KvKey, number[]> = new Map();

  add(segment: Segment, sign: 1 | -1 = 1, isForUse = false): void {
    for (const { key, amounts } of sharesOf(segment, isForUse)) {
      const known = this.sums.get(key);
      if (known === undefined) this.sums.set(key, addAmounts([], amounts, sign));
      else addAmounts(known, amounts, sign);
    }
  }
}
