/**
 * Lists what lies before and behind a damaged place. A read says only that it has failed, so the
 * end of the damage is found by trying positions behind it.
 *
 * Invariant: each item is either listed, or lies in a range that is reported as a gap.
 */
import { CfsError } from "@cfs/core";
import { keyAfter } from "@cfs/namespace";
import type { KvEntry, KvKey, KvReader } from "@cfs/namespace";

/** The keys [begin, end) cannot be read. */
export interface KeyGap {
  readonly begin: KvKey;
  readonly end: KvKey;
}

/** Null if it meets damage. */
export async function unlessDamaged<Value>(read: () => Value | Promise<Value>): Promise<Value | null> {
  try {
    return await read();
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === "CORRUPT") return null;
    throw reason;
  }
}

/** As many as can be read, up to `limit`. Null if not even one can. */
export async function soundPage<Page>(
  limit: number,
  list: (limit: number) => Promise<Page>,
): Promise<{ page: Page; limit: number } | null> {
  for (let count = limit; count >= 1; count >>= 1) {
    const page = await unlessDamaged(() => list(count));
    if (page !== null) return { page, limit: count };
  }
  return null;
}

/** The first position behind `failed` at which `read` works again, or else `end`. */
export async function endOfDamage(failed: bigint, end: bigint, read: (at: bigint) => Promise<object>): Promise<bigint> {
  const isSound = async (at: bigint): Promise<boolean> => at >= end || (await unlessDamaged(() => read(at))) !== null;
  // Short steps come first, so that it does not pass a sound stretch before further damage.
  let [bad, step] = [failed, 1n];
  for (; !(await isSound(bad + step)); step *= 2n) bad += step;
  for (step /= 2n; step > 0n; step /= 2n) if (!(await isSound(bad + step))) bad += step;
  return bad + 1n < end ? bad + 1n : end;
}

/** Longer than all numbers and hashes in a key. */
const keyBytes = 48;
const numberOf = (key: KvKey): bigint =>
  BigInt(`0x${Buffer.from(key.padEnd(keyBytes, "\0").slice(0, keyBytes), "latin1").toString("hex")}`);
const keyOf = (number: bigint): KvKey =>
  Buffer.from(number.toString(16).padStart(2 * keyBytes, "0"), "hex")
    .toString("latin1")
    .replace(/\0+$/, "");

/**
 * Its scans leave out what is damaged. A scan needs all tables, and a single read only the newest
 * one with its key. So it still tries the `knownKeys` in a gap, which must be in order.
 */
export function pastDamagedKeys(kv: KvReader, knownKeys: readonly KvKey[], onGap: (gap: KeyGap) => void): KvReader {
  return {
    get: (key) => kv.get(key),
    scan: async ({ begin: first, end, limit }) => {
      const found: KvEntry[] = [];
      for (let begin = first; begin < end && found.length < limit;) {
        const sound = await soundPage(limit - found.length, (count) => kv.scan({ begin, end, limit: count }));
        if (sound === null) {
          const behind = await endOfDamage(numberOf(begin), numberOf(end), (at) => kv.scan({ begin: keyOf(at), end, limit: 1 }));
          const gap = { begin, end: behind === numberOf(end) ? end : keyOf(behind) };
          onGap(gap);
          for (const key of knownKeys.filter((one) => one >= gap.begin && one < gap.end)) {
            const value = await unlessDamaged(() => kv.get(key));
            if (value !== null) found.push({ key, value });
          }
          begin = gap.end;
        } else {
          found.push(...sound.page);
          begin = sound.page.length < sound.limit ? end : keyAfter((sound.page.at(-1) as KvEntry).key);
        }
      }
      return found.slice(0, limit);
    },
  };
}
