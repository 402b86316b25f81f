/**
 * Keeps the damage that could not be repaired (damage-format.ts), so that it outlives its server.
 *
 * Invariants: the head counts the records of fragments. A record that cannot be decoded still
 * counts as damage.
 */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { big8, keyAfter, number8 } from "../format/keys.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithStoredDamage } from "../rules-version.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { RecordKind } from "../state/record-cache.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { damageHeadCodec, damageReasonCodec } from "./damage-format.ts";
import type { ChangeDamage, DamageHead, UnrepairedFragment } from "./damage-format.ts";

export interface DamageStateParts extends StoreParts {
  /** `damage` has the stored contradictions, and those that this process has met. */
  readonly state: Pick<ContentState, "superblock"> & { readonly damage: Set<string> };
}

type Named = Omit<UnrepairedFragment, "reason">;

const headKey: KvKey = "v\x09";
const fragmentRange = { begin: "v\x0a", end: "v\x0b" } as const;
const fragmentKey = ({ segment, fragment }: Named): KvKey => `${fragmentRange.begin}${big8(segment)}${String.fromCharCode(fragment)}`;
const noDamage: DamageHead = { fragmentCount: 0, contradictions: [] };
const recordsCached = 32;

function kindWithFallback<Value>({ encode, decode }: RecordCodec<Value>, fallback: Value): RecordKind<KvKey, Value> {
  const decodeOrFallBack = (bytes: Uint8Array): Value => {
    try {
      return decode(bytes);
    } catch (reason) {
      if (reason instanceof CfsError) return fallback;
      throw reason;
    }
  };
  return { keyOf: (key) => key, encode, decode: decodeOrFallBack };
}

const headKind = kindWithFallback(damageHeadCodec, {
  ...noDamage,
  contradictions: ["the list of damage is damaged; run: cfs admin scrub"],
});
const reasonKind = kindWithFallback(damageReasonCodec, "the reason is not known any more");

export class DamageState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #parts: DamageStateParts;
  readonly #heads: RecordCache<KvKey, DamageHead>;
  readonly #reasons: RecordCache<KvKey, string>;
  #head: DamageHead;

  constructor(parts: DamageStateParts) {
    this.#parts = parts;
    this.#heads = new RecordCache(parts.kv, headKind, 2);
    this.#reasons = new RecordCache(parts.kv, reasonKind, recordsCached);
    this.caches = [this.#heads, this.#reasons];
    this.#head = this.#heads.get(headKey) ?? noDamage;
    for (const text of this.#head.contradictions) parts.state.damage.add(text);
  }

  get isKept(): boolean {
    return (this.#parts.state.superblock()?.rulesVersion ?? 1) >= rulesWithStoredDamage;
  }

  get head(): DamageHead {
    return this.#head;
  }

  has(named: Named): boolean {
    return this.#head.fragmentCount > 0 && this.#reasons.get(fragmentKey(named)) !== null;
  }

  /** In the order of their segments. */
  async list(after: Named | null, limit: number): Promise<UnrepairedFragment[]> {
    const begin = after === null ? fragmentRange.begin : keyAfter(fragmentKey(after));
    const page = await scanCache(this.#parts, this.#reasons, { begin, end: fragmentRange.end, limit });
    return page.map(({ key, value }) => ({
      segment: number8(key, 2) as SegmentId,
      fragment: key.charCodeAt(10),
      reason: reasonKind.decode(value),
    }));
  }

  change({ fragments, contradictions }: ChangeDamage): void {
    let { fragmentCount } = this.#head;
    for (const change of fragments) {
      const key = fragmentKey(change);
      // After a damaged head, the count begins again with the next record that is set.
      const wasCounted = fragmentCount > 0 && this.#reasons.get(key) !== null;
      fragmentCount += Number(change.reason !== null) - Number(wasCounted);
      this.#reasons.set(key, change.reason);
    }
    if (contradictions !== null) {
      const { damage } = this.#parts.state;
      for (const text of this.#head.contradictions) damage.delete(text);
      for (const text of contradictions) damage.add(text);
    }
    this.#head = { fragmentCount, contradictions: contradictions ?? this.#head.contradictions };
    this.#heads.set(headKey, fragmentCount + this.#head.contradictions.length === 0 ? null : this.#head);
  }
}

export function changeDamage({ content }: State, command: ChangeDamage): Outcome {
  if (content?.storedDamage.isKept !== true) return fail("NOT_SUPPORTED");
  content.storedDamage.change(command);
  return done;
}
