/**
 * Compares two kinds of records that are sorted differently, in constant memory. Each kind adds
 * terms, the one with plus and the other with minus. A term is an amount, times a hash of what it
 * counts. The order does not matter, and the balances of several shards can be added.
 *
 * Invariant: the balance is zero if all counts agree. Otherwise it is zero with a chance of about
 * 2^-50. Stored progress contains balances, so a change here needs a new `passVersion`.
 */
import type { Name } from "@cfs/core";
import { nameHash } from "../names/cookie.ts";

export interface Terms {
  /**
   * `id` is the inode or segment that a second look would examine. `kind` and `detail` say what is
   * counted. All are safe integers, and `kind` has at most 32 bits.
   */
  add(id: number, kind: number, detail: number, amount: number): void;
}

/** Below 2^26, so that a product with a weight is exact. */
export const firstPrime: number = 67_108_859;
const secondPrime = 67_108_837;

function stir(hash: number, word: number): number {
  hash = Math.imul(hash ^ word, 0x7feb_352d);
  hash = Math.imul(hash ^ (hash >>> 15), 0x5bd1_e995);
  return hash ^ (hash >>> 16);
}

export function mix(hash: number, value: number): number {
  return stir(stir(hash, value | 0), (value / 2 ** 32) | 0);
}

export function weightOf(seed: number, id: number, kind: number, detail: number): number {
  return (mix(stir(mix(seed, id), kind), detail) >>> 7) + 1;
}

/** Never negative, and faster than `%` on large numbers. */
export function reduce(value: number, prime: number): number {
  return value - Math.floor(value / prime) * prime;
}

export function hashOfKey(key: string): number {
  return nameHash(key as Name);
}

export class Balance implements Terms {
  #first = 0;
  #second = 0;

  constructor(value = 0) {
    this.join(value);
  }

  /** A safe integer. 0: all counts agree. */
  get value(): number {
    return this.#first * 2 ** 26 + this.#second;
  }

  add(id: number, kind: number, detail: number, amount: number): void {
    if (amount === 0) return;
    this.#first = reduce(this.#first + weightOf(0x2545_f491, id, kind, detail) * reduce(amount, firstPrime), firstPrime);
    this.#second = reduce(this.#second + weightOf(0x1b87_3593, detail, kind, id) * reduce(amount, secondPrime), secondPrime);
  }

  /** Adds the value of another balance. */
  join(value: number): void {
    this.#first = reduce(this.#first + Math.floor(value / 2 ** 26), firstPrime);
    this.#second = reduce(this.#second + (value % 2 ** 26), secondPrime);
  }
}
