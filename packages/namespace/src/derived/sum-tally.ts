/** Adds up the shares of segments in memory. */
import { derivedPassKey } from "../format/keys.ts";
import type { KvKey, KvWrite } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";
import { sharesOf } from "./derivations.ts";
import { endedPass, passCodec, sumCodec } from "./derived-format.ts";

export function addAmounts(target: number[], amounts: readonly number[], sign: 1 | -1): number[] {
  for (let at = 0; at < amounts.length; at++) target[at] = (target[at] ?? 0) + sign * (amounts[at] as number);
  return target;
}

export function isZero(amounts: readonly number[]): boolean {
  return amounts.every((amount) => amount === 0);
}

export class SumTally {
  readonly sums: Map<KvKey, number[]> = new Map();

  add(segment: Segment, sign: 1 | -1 = 1): void {
    for (const { key, amounts } of sharesOf(segment)) {
      const known = this.sums.get(key);
      if (known === undefined) this.sums.set(key, addAmounts([], amounts, sign));
      else addAmounts(known, amounts, sign);
    }
  }

  /** The records of a shard that has just these segments, and all their keys. */
  writes(): KvWrite[] {
    const sums = Array.from(this.sums, ([key, amounts]) => ({ key, value: sumCodec.encode({ amounts, mendCount: 0 }) }));
    return [{ key: derivedPassKey, value: passCodec.encode(endedPass) }, ...sums];
  }
}
