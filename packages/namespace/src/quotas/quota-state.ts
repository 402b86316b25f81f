/**
 * The part of a shard's state that quotas add: the usage of each account, and the limits.
 *
 * An inode is taken out of its sums before its first change, and put back when somebody reads a sum
 * or the batch is made. So no command counts by itself, and many changes of a file count once.
 * Invariant: each batch leaves sums that equal a recount (check-quotas.ts).
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import type { KvState } from "../state/kv-state.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Inode } from "../state/records.ts";
import { chargedBytes } from "./charges.ts";
import { amountCodec, ownerCountCodec, quotaCodec, quotasHeadCodec } from "./quota-format.ts";
import { accountKinds, noAmount } from "./quota-records.ts";
import type { Account, Amount, OwnerCount, Quota } from "./quota-records.ts";

export interface QuotaStateParts extends StoreParts {
  readonly state: Pick<KvState, "inode" | "orphan" | "noteDamage">;
}

interface Usages {
  readonly records: RecordCache<number, Amount>;
  /** A hint for the worker, and no part of the state. */
  readonly changed: Set<number>;
}

const changedMax = 4096;
const sameKey = (key: KvKey): KvKey => key;

export class QuotaState {
  readonly #parts: QuotaStateParts;
  readonly #usages: Readonly<Record<Account["kind"], Usages>>;
  readonly #limits: RecordCache<KvKey, Quota>;
  readonly #head: RecordCache<KvKey, number>;
  readonly #ownerCount: RecordCache<KvKey, OwnerCount>;
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #takenOut: Set<InodeNumber> = new Set();
  /** Null until the first quota of a user or a group. */
  ownerCount: OwnerCount | null;

  constructor(parts: QuotaStateParts, capacity: CacheCapacity) {
    const { kv } = parts;
    const usagesOf = (kind: Account["kind"]): Usages => ({
      records: new RecordCache(kv, { keyOf: (id: number) => keys.quotaUsageKey({ kind, id }), ...amountCodec }, capacity),
      changed: new Set(),
    });
    this.#parts = parts;
    this.#usages = { directory: usagesOf("directory"), user: usagesOf("user"), group: usagesOf("group") };
    this.#limits = new RecordCache(kv, { keyOf: sameKey, ...quotaCodec }, capacity);
    this.#head = new RecordCache(kv, { keyOf: sameKey, ...quotasHeadCodec }, 2);
    this.#ownerCount = new RecordCache(kv, { keyOf: sameKey, ...ownerCountCodec }, 2);
    this.caches = [this.#limits, this.#head, this.#ownerCount, ...Object.values(this.#usages).map(({ records }) => records)];
    this.ownerCount = this.#ownerCount.get(keys.ownerCountKey);
  }

  /**
   * The inode is about to change. If nobody is charged for it, that matters only if somebody may
   * be.
   */
  takeOut(inode: Inode): void {
    if (this.#takenOut.has(inode.ino)) return;
    this.#takenOut.add(inode.ino);
    this.#count(inode, -1);
  }

  /** Before the caches are drained. */
  putBack(): void {
    for (const ino of this.#takenOut) this.#count(this.#parts.state.inode(ino), 1);
    this.#takenOut.clear();
  }

  /** What only the trash keeps does not count. */
  #count(inode: Inode | null, sign: 1 | -1): void {
    if (inode === null || (inode.nlink === 0 && this.#parts.state.orphan(inode.ino) === null)) return;
    const amount = { bytes: sign * chargedBytes(inode), inodes: sign };
    if (inode.tree !== undefined) this.#add("directory", inode.tree, amount);
    if (inode.isOwnerCharged !== true) return;
    this.#add("user", inode.uid, amount);
    this.#add("group", inode.gid, amount);
  }

  #add(kind: Account["kind"], id: number, amount: Amount): void {
    const { records, changed } = this.#usages[kind];
    const old = records.get(id) ?? noAmount;
    const [bytes, inodes] = [old.bytes + amount.bytes, old.inodes + amount.inodes];
    if (bytes < 0 || inodes < 0) this.#parts.state.noteDamage(`the usage of ${kind} ${id} was too small`);
    const sum = { bytes: Math.min(Math.max(bytes, 0), Number.MAX_SAFE_INTEGER), inodes: Math.max(inodes, 0) };
    records.set(id, bytes > 0 || inodes > 0 ? sum : null);
    if (changed.size < changedMax) changed.add(id);
  }

  /** Of this shard, and without nested trees. Only between two commands. */
  usage({ kind, id }: Account): Amount {
    this.putBack();
    return this.#usages[kind].records.get(id) ?? noAmount;
  }

  /** For fsck. */
  mend({ kind, id }: Account, difference: Amount): void {
    this.#add(kind, id, difference);
  }

  /** Accounts whose usage has changed since the last call; not all if they are thousands. */
  takeChanged(): Account[] {
    this.putBack();
    const accounts = accountKinds.flatMap((kind) => [...this.#usages[kind].changed].map((id) => ({ kind, id })));
    for (const kind of accountKinds) this.#usages[kind].changed.clear();
    return accounts;
  }

  setOwnerCount(count: OwnerCount): void {
    this.ownerCount = count;
    this.#ownerCount.set(keys.ownerCountKey, count);
  }

  /** Null if there has never been a quota. */
  get count(): number | null {
    return this.#head.get(keys.quotasHeadKey);
  }

  set(account: Account, quota: Quota | null): void {
    const key = keys.quotaKey(account);
    this.#head.set(keys.quotasHeadKey, Math.max(0, (this.count ?? 0) + Number(quota !== null) - Number(this.#limits.get(key) !== null)));
    this.#limits.set(key, quota);
  }

  /** Fewer than `limit` only at the end. */
  async list(after: Account | null, limit: number): Promise<Quota[]> {
    const begin = after === null ? keys.quotaRange.begin : keys.keyAfter(keys.quotaKey(after));
    const found = await scanCache(this.#parts, this.#limits, { ...keys.quotaRange, begin, limit });
    return found.map(({ value }) => quotaCodec.decode(value));
  }
}
