/**
 * Keeps the queue of the mover (rest-format.ts). Commands queue the parcels that they change.
 *
 * Invariants: a parcel has a record while it is on a list, and the head has the sums of these
 * records. The queue only says where to look, so damage can delay a move and never cause one.
 */
import type { InodeNumber } from "@cfs/core";
import { big4, big8, keyAfter, number4, number8 } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithDerivedKeys } from "../rules-version.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import { regionBytes } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import type { Outcome, State } from "../state/state.ts";
import { atRest, parcelCodec, parcelOf, queueOff, restHeadCodec, restSlots } from "./rest-format.ts";
import type { ChangeRests, ListedParcel, Parcel, ParcelRecord, RestBytes, RestHead } from "./rest-format.ts";

export const restHeadKey: KvKey = "c\x01";
/** The records and the lists. */
export const parcelRange: { readonly begin: KvKey; readonly end: KvKey } = { begin: "c\x02", end: "c\x04" };
export const restSumNames: readonly (keyof RestBytes)[] = ["waitingBytes", "dueBytes", "blockedBytes"];
export const recordKey = ({ ino, part }: Parcel): KvKey => `c\x02${big8(ino)}${big4(part)}`;
const slotKey = (slot: number): KvKey => `c\x03${big8(slot)}`;
const listKey = (slot: number, { ino, part }: Parcel): KvKey => `${slotKey(slot)}${big8(ino)}${big4(part)}`;
const listKeyLength = 22;
/** The parts that one command queues for a file. A larger file begins the walk again. */
const partsMax = 4096;
const recordsCached = 32;

function slotsOf({ dueSec, isReady, isRetried }: ParcelRecord): number[] {
  const { never, ready, retried } = restSlots;
  return [...(dueSec < never ? [dueSec] : []), ...(isReady ? [ready] : []), ...(isRetried ? [retried] : [])];
}

export function listKeysOf(parcel: Parcel, record: ParcelRecord): KvKey[] {
  return slotsOf(record).map((slot) => listKey(slot, parcel));
}

/** Of a key in `parcelRange`; null if it is damaged. */
export function parcelOfKey(key: KvKey): Parcel | null {
  const parcel = { ino: number8(key, key.length - 12), part: number4(key, key.length - 4) };
  const isWhole = key === recordKey(parcel) || key === listKey(number8(key, 2), parcel);
  return isWhole && Number.isSafeInteger(parcel.ino) ? parcel : null;
}

export class RestState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #parts: StoreParts;
  readonly #heads: RecordCache<KvKey, RestHead>;
  readonly #records: RecordCache<KvKey, ParcelRecord>;
  readonly #lists: RecordCache<KvKey, true>;
  #head: RestHead;

  constructor(parts: StoreParts) {
    const keyOf = (key: KvKey): KvKey => key;
    this.#parts = parts;
    this.#heads = new RecordCache(parts.kv, { keyOf, ...restHeadCodec }, 2);
    this.#records = new RecordCache(parts.kv, { keyOf, ...parcelCodec }, recordsCached);
    this.#lists = new RecordCache<KvKey, true>(parts.kv, { keyOf, encode: () => new Uint8Array(0), decode: () => true }, 2);
    this.caches = [this.#heads, this.#records, this.#lists];
    this.#head = this.#heads.get(restHeadKey) ?? queueOff;
  }

  get head(): RestHead {
    return this.#head;
  }

  /** Rises with each change of a list. */
  get changeCount(): number {
    return this.#lists.emptiness.setCount;
  }

  recordOf(parcel: Parcel): ParcelRecord {
    return this.#records.get(recordKey(parcel)) ?? atRest;
  }

  /** The parcels in the slots from `first` to `last`. */
  async list(first: number, last: number, after: ListedParcel | null, limit: number): Promise<ListedParcel[]> {
    const begin = after === null ? slotKey(first) : keyAfter(listKey(after.slot, after));
    const page = await scanCache(this.#parts, this.#lists, { begin, end: slotKey(last + 1), limit });
    return page.flatMap(({ key }) => {
      const parcel = { ino: number8(key, 10), part: number4(key, 18) };
      if (key.length !== listKeyLength || !Number.isSafeInteger(parcel.ino)) return [];
      return { ...parcel, slot: number8(key, 2), changeCount: this.recordOf(parcel).changeCount };
    });
  }

  noteRegion(ino: InodeNumber, index: number): void {
    if (this.#head.stamp !== 0) this.#note(parcelOf(ino, index));
  }

  /** Other settings may count for the file now. */
  noteFile({ ino, kind, sizeBytes, inlineBytes }: Inode): void {
    if (this.#head.stamp === 0 || kind !== "file" || sizeBytes <= inlineBytes) return;
    const last = parcelOf(ino, Math.floor(sizeBytes / regionBytes));
    if (last.part > partsMax) return this.#setHead({ stamp: 0 });
    this.#note(parcelOf(ino, 0));
    for (let part = 1; part <= last.part; part++) this.#note({ ino, part });
  }

  #note(parcel: Parcel): void {
    const key = recordKey(parcel);
    const old = this.#records.get(key) ?? atRest;
    const record = { ...old, dueSec: 0, changeCount: old.changeCount + 1 };
    if (old.dueSec === 0) this.#records.set(key, record);
    else this.#set(parcel, old, record);
  }

  #set(parcel: Parcel, old: ParcelRecord, record: ParcelRecord): void {
    const slots = slotsOf(record);
    for (const slot of slotsOf(old)) this.#lists.set(listKey(slot, parcel), null);
    for (const slot of slots) this.#lists.set(listKey(slot, parcel), true);
    this.#records.set(recordKey(parcel), slots.length > 0 ? record : null);
    const sumOf = (name: keyof RestBytes): number => Math.max(0, this.#head[name] - old[name] + (slots.length > 0 ? record[name] : 0));
    this.#setHead({ waitingBytes: sumOf("waitingBytes"), dueBytes: sumOf("dueBytes"), blockedBytes: sumOf("blockedBytes") });
  }

  #setHead(change: Partial<RestHead>): void {
    this.#heads.set(restHeadKey, (this.#head = { ...this.#head, ...change }));
  }

  /** The key goes, and its parcel is due with a whole record. */
  mendEntry(key: KvKey): void {
    const parcel = parcelOfKey(key);
    if (parcel === null || key !== recordKey(parcel)) this.#lists.set(key, null);
    if (parcel === null) return;
    const old = this.recordOf(parcel);
    this.#set(parcel, old, { ...old, dueSec: 0, changeCount: old.changeCount + 1 });
  }

  /** A parcel may be lost as a whole, so the walk begins again. */
  mendSums(deltas: readonly number[]): void {
    for (const [at, name] of restSumNames.entries())
      this.#setHead({ stamp: 0, [name]: Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, this.#head[name] + (deltas[at] ?? 0))) });
  }

  change({ stamp, walk, noted, reviews }: ChangeRests): void {
    // With another stamp, parcels behind the cursor may be missing.
    this.#setHead({ stamp, walk: stamp === this.#head.stamp ? walk : "begins" });
    for (const parcel of noted) {
      this.#note(parcel);
      // Damage may have taken the key of a parcel that is due.
      this.#lists.set(listKey(0, parcel), true);
    }
    for (const { ino, part, slot, ...record } of reviews) {
      const old = this.recordOf({ ino, part });
      const { changeCount } = old;
      this.#lists.set(listKey(slot, { ino, part }), null);
      this.#set({ ino, part }, old, changeCount === record.changeCount ? record : { ...record, changeCount, dueSec: 0 });
    }
  }
}

export function changeRests({ content }: State, command: ChangeRests): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithDerivedKeys) return fail("NOT_SUPPORTED");
  content.rests.change(command);
  return done;
}
