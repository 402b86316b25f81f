/**
 * Compares derived keys and sums with the records of the segments, in both directions.
 *
 * It reads the records and then the keys, each in their order. The hash of each key that should
 * exist is added to one of many buckets, and that of each stored key is subtracted. Only keys whose
 * bucket is not zero then are looked up one by one. So memory is flat, and a healthy shard needs no
 * random reads.
 */
import { CfsError } from "@cfs/core";
import { pagesIn, pagesOf } from "../check/stream.ts";
import { decodeSegment } from "../format/content-format.ts";
import { derivedPassKey, segmentKey, segmentOfKey, sumRange } from "../format/keys.ts";
import type { KvKey, KvReader } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";
import { derivedKeysOf, hasKey, lists } from "./derivations.ts";
import { covers, passCodec, sumCodec } from "./derived-format.ts";
import type { DerivedMend, DerivedPass } from "./derived-format.ts";
import { addAmounts, isZero, SumTally } from "./sum-tally.ts";

export interface DerivedFinding {
  readonly message: string;
  /** It is right at any later time, also twice. */
  readonly mend: DerivedMend;
}

type Findings = AsyncGenerator<readonly DerivedFinding[], void, void>;

const bucketBits = 12;

class Buckets {
  readonly #sums = new Int32Array(1 << bucketBits);

  add(key: KvKey, sign: 1 | -1): void {
    const hash = hashOf(key);
    (this.#sums[hash >>> (32 - bucketBits)] as number) += sign * (hashOf(key, hash) | 1);
  }

  isSuspect(key: KvKey): boolean {
    return this.#sums[hashOf(key) >>> (32 - bucketBits)] !== 0;
  }

  get areEven(): boolean {
    return this.#sums.every((sum) => sum === 0);
  }
}

function hashOf(key: KvKey, seed = 1): number {
  let hash = seed;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (hash >>> 15) ^ key.charCodeAt(at), 0x9e37_79b1);
  return hash;
}

/** `kv` must not change. It yields after each page that it has read, mostly an empty list. */
export async function* checkDerived(kv: KvReader): Findings {
  const passBytes = kv.get(derivedPassKey);
  const pass = passBytes && passCodec.decode(passBytes);
  const [buckets, tally] = [new Buckets(), new SumTally()];
  let areAllCounted = true;
  for await (const page of coveredSegments(kv, pass)) {
    for (const segment of page) {
      areAllCounted &&= segment !== null;
      if (segment === null) continue;
      tally.add(segment);
      for (const key of derivedKeysOf(segment)) buckets.add(key, 1);
    }
    yield [];
  }
  for await (const keys of storedKeys(kv)) {
    for (const key of keys) buckets.add(key, -1);
    yield [];
  }
  if (!buckets.areEven) yield* wrongKeys(kv, pass, buckets);
  if (areAllCounted) yield await wrongSums(kv, tally);
}

/** Null for a damaged record. fsck reports it, and its keys stay. */
function segmentIn(bytes: Uint8Array): Segment | null {
  try {
    return decodeSegment(bytes);
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    return null;
  }
}

async function* coveredSegments(kv: KvReader, pass: DerivedPass | null): AsyncGenerator<(Segment | null)[]> {
  if (pass === null) return;
  for await (const page of pagesOf(kv, "S"))
    yield page.filter(({ key }) => covers(pass, segmentOfKey(key))).map(({ value }) => segmentIn(value));
}

async function* storedKeys(kv: KvReader): AsyncGenerator<KvKey[]> {
  for (const { letter } of lists) for await (const page of pagesOf(kv, letter)) yield page.map(({ key }) => key);
}

async function* wrongKeys(kv: KvReader, pass: DerivedPass | null, buckets: Buckets): Findings {
  const findingOf = (key: KvKey, fault: string): DerivedFinding => ({
    message: `segment ${segmentOfKey(key)} ${fault} the list "${key.charAt(0)}"`,
    mend: { kind: "derivedKey", key },
  });
  const isExtra = (key: KvKey): boolean => {
    const id = segmentOfKey(key);
    const bytes = covers(pass, id) ? kv.get(segmentKey(id)) : null;
    const segment = bytes && segmentIn(bytes);
    return bytes === null || (segment !== null && !hasKey(segment, key));
  };
  for await (const page of coveredSegments(kv, pass)) {
    const keys = page.flatMap((segment) => (segment === null ? [] : derivedKeysOf(segment)));
    yield keys.filter((key) => buckets.isSuspect(key) && kv.get(key) === null).map((key) => findingOf(key, "is missing from"));
  }
  for await (const keys of storedKeys(kv))
    yield keys.filter((key) => buckets.isSuspect(key) && isExtra(key)).map((key) => findingOf(key, "has a wrong entry on"));
}

async function wrongSums(kv: KvReader, { sums: differences }: SumTally): Promise<DerivedFinding[]> {
  const mendCounts = new Map<KvKey, number>();
  for await (const page of pagesIn(kv, sumRange)) {
    for (const { key, value } of page) {
      const { amounts, mendCount } = sumCodec.decode(value);
      differences.set(key, addAmounts(differences.get(key) ?? [], amounts, -1));
      mendCounts.set(key, mendCount);
    }
  }
  const wrong = [...differences].filter(([, amounts]) => !isZero(amounts));
  return wrong.map(([key, amounts]) => ({
    message: `the sum ${Buffer.from(key, "latin1").toString("hex")} differs from a recount by ${amounts.join(", ")}`,
    mend: { kind: "derivedSum", key, difference: { amounts, mendCount: mendCounts.get(key) ?? 0 } },
  }));
}
