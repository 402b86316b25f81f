/**
 * What the bucket of an origin with write-back still lacks: inodes to send, and keys to delete.
 *
 * Invariant: these records change in the command that makes the change, so no crash loses one.
 */
import type { InodeNumber } from "@cfs/core";
import type { Moment } from "../commands.ts";
import { big8, keyAfter, number8 } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { OriginSums } from "./origin-records.ts";
import { doubtCodec, frozenCopyCodec, ownKeyCodec, unsentInodeCodec } from "./write-back-format.ts";
import { noOwnKey } from "./write-back-records.ts";
import type { Doubt, Move, OwnKey, UnsentInode, Waiting } from "./write-back-records.ts";

interface Sums {
  sums(id: number): OriginSums;
  count(id: number, change: Partial<OriginSums>): void;
}

const [inodePrefix, keyPrefix, copyPrefix, doubtPrefix] = ["o\x04", "o\x05", "o\x06", "o\x07"];
const capacity = 4096;

/** fsck lets an inode with this record live without a name. */
export function frozenCopyKey(ino: InodeNumber): KvKey {
  return copyPrefix + big8(ino);
}

/** No ETag has a zero byte. */
function doubtKey(id: number, { key, etag }: Omit<Doubt, "untilMs">): KvKey {
  return `${doubtPrefix}${big8(id)}${etag}\0${key}`;
}

export function millisecondsOf({ sec, nsec }: Moment): number {
  return Math.min(Math.max(sec * 1e3 + Math.floor(nsec / 1e6), 0), Number.MAX_SAFE_INTEGER);
}

function joined(old: Waiting | null, next: Waiting): Waiting {
  return old === null ? next : { ...next, firstSerial: Math.min(old.firstSerial, next.firstSerial), firstMs: old.firstMs };
}

export class UnsentState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain" | "dirtyBetween">[];
  readonly #parts: StoreParts;
  readonly #sums: Sums;
  readonly #inodes: RecordCache<KvKey, UnsentInode>;
  readonly #keys: RecordCache<KvKey, OwnKey>;
  readonly #copies: RecordCache<KvKey, number>;
  readonly #doubts: RecordCache<KvKey, number>;

  constructor(parts: StoreParts, sums: Sums) {
    const keyOf = (key: KvKey): KvKey => key;
    this.#parts = parts;
    this.#sums = sums;
    this.#inodes = new RecordCache(parts.kv, { keyOf, ...unsentInodeCodec }, capacity);
    this.#keys = new RecordCache(parts.kv, { keyOf, ...ownKeyCodec }, capacity);
    this.#copies = new RecordCache(parts.kv, { keyOf, ...frozenCopyCodec }, 4);
    this.#doubts = new RecordCache(parts.kv, { keyOf, ...doubtCodec }, 4);
    this.caches = [this.#inodes, this.#keys, this.#copies, this.#doubts];
  }

  nextSerial(id: number): number {
    this.#sums.count(id, { serial: 1 });
    return this.#sums.sums(id).serial;
  }

  newChange(id: number, time: Moment): Waiting {
    const [serial, timeMs] = [this.nextSerial(id), millisecondsOf(time)];
    return { firstSerial: serial, lastSerial: serial, firstMs: timeMs, lastMs: timeMs };
  }

  inode(id: number, ino: InodeNumber): UnsentInode | null {
    return this.#inodes.get(inodePrefix + big8(id) + big8(ino));
  }

  /** The hold on an old prefix follows the record. */
  setInode(id: number, ino: InodeNumber, next: UnsentInode | null): void {
    const old = this.inode(id, ino);
    if (old === null && next === null) return;
    for (const [sign, one] of [[1, next] as const, [-1, old] as const]) {
      if (one === null) continue;
      this.#sums.count(id, { recordCount: sign, ...(one.waiting && { dirtyCount: sign, dirtyBytes: sign * one.sizeBytes }) });
      if (one.heldKey === "") continue;
      const held = this.key(id, one.heldKey) ?? noOwnKey;
      this.setKey(id, one.heldKey, { ...held, holdCount: Math.max(0, held.holdCount + sign) });
    }
    this.#inodes.set(inodePrefix + big8(id) + big8(ino), next);
  }

  /** A directory keeps the first prefix that it holds, because its objects are still there. */
  queue(id: number, ino: InodeNumber, change: Waiting, sizeBytes: number, heldKey = "", newMove?: Move): void {
    const old = this.inode(id, ino);
    const move = newMove ?? old?.move;
    this.setInode(id, ino, {
      waiting: joined(old?.waiting ?? null, change),
      etag: "",
      sizeBytes,
      heldKey: old?.heldKey || heldKey,
      ...(move && { move }),
    });
  }

  key(id: number, key: string): OwnKey | null {
    return this.#keys.get(keyPrefix + big8(id) + key);
  }

  setKey(id: number, key: string, next: OwnKey | null): void {
    const old = this.key(id, key);
    if (old === null && next === null) return;
    const goneCount = Number(next !== null && next.gone !== null) - Number(old !== null && old.gone !== null);
    this.#sums.count(id, { recordCount: Number(next !== null) - Number(old !== null), goneCount });
    this.#keys.set(keyPrefix + big8(id) + key, next);
  }

  /** Only the first file that leaves the key can have its bytes in the object. */
  markGone(id: number, key: string, own: OwnKey, change: Waiting, holder: InodeNumber | 0): void {
    this.setKey(id, key, { ...own, gone: joined(own.gone, change), holder: own.gone === null ? holder : own.holder });
  }

  /** Nobody knows yet what the key has, because a renamed directory had it. */
  isHeld(id: number, key: string): boolean {
    for (let end = key.indexOf("/") + 1; end > 0; end = key.indexOf("/", end) + 1)
      if ((this.key(id, key.slice(0, end))?.holdCount ?? 0) > 0) return true;
    return false;
  }

  isCopy(ino: InodeNumber): boolean {
    return this.#copies.get(frozenCopyKey(ino)) !== null;
  }

  setCopy(id: number, ino: InodeNumber, isThere: boolean): void {
    this.#sums.count(id, { recordCount: Number(isThere) - Number(this.isCopy(ino)) });
    this.#copies.set(frozenCopyKey(ino), isThere ? id : null);
  }

  /** Null without a doubt. */
  doubtEndMs(id: number, key: string, etag: string): number | null {
    return this.#doubts.get(doubtKey(id, { key, etag }));
  }

  /** A time of 0 ends it. */
  setDoubt(id: number, doubt: Doubt): void {
    const doubtCount = Number(doubt.untilMs > 0) - Number(this.doubtEndMs(id, doubt.key, doubt.etag) !== null);
    this.#sums.count(id, { recordCount: doubtCount, doubtCount });
    this.#doubts.set(doubtKey(id, doubt), doubt.untilMs > 0 ? doubt.untilMs : null);
  }

  async listDoubts(id: number, after: Doubt | undefined, limit: number): Promise<Doubt[]> {
    const head = doubtPrefix + big8(id);
    const range = { begin: after === undefined ? head : keyAfter(doubtKey(id, after)), end: doubtPrefix + big8(id + 1), limit };
    return (await scanCache(this.#parts, this.#doubts, range)).map(({ key, value }) => {
      const border = key.indexOf("\0", head.length);
      return { key: key.slice(border + 1), etag: key.slice(head.length, border), untilMs: doubtCodec.decode(value) };
    });
  }

  /** In the order of their numbers. */
  async listInodes(id: number, after: InodeNumber | 0, limit: number): Promise<(UnsentInode & { readonly ino: InodeNumber })[]> {
    const range = { begin: inodePrefix + big8(id) + big8(after + 1), end: inodePrefix + big8(id + 1), limit };
    const found = await scanCache(this.#parts, this.#inodes, range);
    return found.map(({ key, value }) => ({ ino: number8(key, key.length - 8) as InodeNumber, ...unsentInodeCodec.decode(value) }));
  }

  async listKeys(id: number, after: string, limit: number): Promise<(OwnKey & { readonly key: string })[]> {
    const head = keyPrefix + big8(id);
    const found = await scanCache(this.#parts, this.#keys, { begin: keyAfter(head + after), end: keyPrefix + big8(id + 1), limit });
    return found.map(({ key, value }) => ({ key: key.slice(head.length), ...ownKeyCodec.decode(value) }));
  }

  /** There are only a few in a shard. */
  async listCopies(id: number): Promise<InodeNumber[]> {
    const found = await scanCache(this.#parts, this.#copies, { begin: copyPrefix, end: doubtPrefix, limit: capacity });
    return found.flatMap(({ key, value }) =>
      frozenCopyCodec.decode(value) === id ? (number8(key, copyPrefix.length) as InodeNumber) : [],
    );
  }
}
