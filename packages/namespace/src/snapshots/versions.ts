/**
 * The part of a shard's state that snapshots add: its cuts, the old values of records, and in the
 * first shard the snapshots and schedules.
 *
 * Invariants: the value of a record at a kept cut is its first version at or behind that cut, or
 * else the live record. The list `Y` of a key names exactly its records `H`.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { cutsKey, inodeKey, marksKey, scheduleKey, snapshotKey, versionKey } from "../format/keys.ts";
import { corrupt } from "../format/record-format.ts";
import type { KvKey, KvWrite, OrderedKv } from "../kv/ordered-kv.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Inode } from "../state/records.ts";
import type { LedgerState } from "./ledger-state.ts";
import * as format from "./snapshot-format.ts";
import { noCuts } from "./snapshot-records.ts";
import type { Cuts, Schedule, Snapshot, Version, VersionId, VersionMark } from "./snapshot-records.ts";

export interface VersionsParts {
  readonly kv: Pick<OrderedKv, "get">;
  readonly ledger: Pick<LedgerState, "noteRecord">;
  readonly liveInode: (ino: InodeNumber) => Inode | null;
}

type Cache = Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain" | "dirtyBetween">;

const noMarks: readonly VersionMark[] = Object.freeze([]);
const fewRecords = 4;

export class Versions {
  readonly caches: readonly Cache[];
  readonly #liveInode: VersionsParts["liveInode"];
  readonly #ledger: VersionsParts["ledger"];
  readonly #cutRecords: RecordCache<KvKey, Cuts>;
  readonly #marks: RecordCache<KvKey, readonly VersionMark[]>;
  readonly #values: RecordCache<KvKey, Version>;
  readonly #snapshots: RecordCache<Name, Snapshot>;
  readonly #schedules: RecordCache<InodeNumber, Schedule>;
  #cuts: Cuts = noCuts;
  /** The newest kept cut; 0 without one. */
  newest = 0;

  /** A version can be as large as an extended attribute, and a list as long as all snapshots. */
  constructor({ kv, ledger, liveInode }: VersionsParts, capacity: CacheCapacity) {
    const keyOf = (key: KvKey): KvKey => key;
    this.#liveInode = liveInode;
    this.#ledger = ledger;
    this.#cutRecords = new RecordCache(kv, { keyOf, ...format.cutsCodec }, fewRecords);
    this.#marks = new RecordCache(kv, { keyOf: marksKey, ...format.marksCodec }, capacity);
    this.#values = new RecordCache(kv, { keyOf, encode: format.encodeVersion, decode: format.decodeVersion }, capacity);
    this.#snapshots = new RecordCache(kv, { keyOf: snapshotKey, ...format.snapshotCodec }, fewRecords);
    this.#schedules = new RecordCache(kv, { keyOf: scheduleKey, ...format.scheduleCodec }, fewRecords);
    this.caches = [this.#cutRecords, this.#marks, this.#values, this.#snapshots, this.#schedules];
    this.#useCuts(this.#cutRecords.get(cutsKey) ?? noCuts);
  }

  get cuts(): Cuts {
    return this.#cuts;
  }

  #useCuts(cuts: Cuts): void {
    this.#cuts = cuts;
    this.newest = cuts.kept.at(-1) ?? 0;
  }

  changeCuts(change: Partial<Cuts>): void {
    this.#useCuts({ ...this.#cuts, ...change });
    this.#cutRecords.set(cutsKey, this.#cuts);
  }

  /** While this is true, no record has a version. */
  get isEmpty(): boolean {
    return this.newest === 0 && this.#cuts.dropped.length === 0;
  }

  snapshot(name: Name): Snapshot | null {
    return this.#snapshots.get(name);
  }

  setSnapshot(name: Name, snapshot: Snapshot | null): void {
    this.#snapshots.set(name, snapshot);
  }

  setSchedule(root: InodeNumber, schedule: Schedule | null): void {
    this.#schedules.set(root, schedule);
  }

  /** In ascending order. */
  marksOf(key: KvKey): readonly VersionMark[] {
    return this.isEmpty ? noMarks : (this.#marks.get(key) ?? noMarks);
  }

  /** A version that the list of its key names. */
  get({ cut, key }: VersionId): Version {
    return this.#values.get(versionKey(cut, key)) ?? corrupt(`a version of cut ${cut} is missing; run: cfs fsck`);
  }

  /** Null: the record has not changed since the cut. */
  at(cut: number, key: KvKey): Version | null {
    const mark = this.marksOf(key).find((one) => one.cut >= cut);
    return mark === undefined ? null : this.get({ cut: mark.cut, key });
  }

  /** Adds, replaces or, with null, removes. */
  set({ cut, key }: VersionId, version: Version | null, hasLog = false): void {
    const marks = this.marksOf(key).filter((mark) => mark.cut !== cut);
    if (version !== null) marks.splice(marks.findLastIndex((mark) => mark.cut < cut) + 1, 0, { cut, hasLog });
    this.#marks.set(key, marks.length === 0 ? null : marks);
    this.#values.set(versionKey(cut, key), version);
    if ("EFX".includes(key.charAt(0))) this.#ledger.noteRecord(key);
  }

  /** Whether a kept cut may show the inode. The content of a large file outlives its inode. */
  mayShow(ino: InodeNumber): boolean {
    if (this.newest === 0) return false;
    const inode = this.#liveInode(ino);
    return inode === null ? this.marksOf(inodeKey(ino)).length > 0 : (inode.born ?? 0) < this.newest;
  }

  /** Whether the record is still as it was at the newest kept cut. */
  isUnsaved(key: KvKey): boolean {
    return (this.marksOf(key).at(-1)?.cut ?? 0) < this.newest;
  }

  /** To be called before each change of a record of an inode that `mayShow`. */
  save<Value>(key: KvKey, old: Value | null, encode: (value: Value) => Uint8Array): void {
    if (this.isUnsaved(key)) this.set({ cut: this.newest, key }, old === null ? "absent" : encode(old));
  }

  /** The kept cuts whose views read this version. */
  cutsOf({ cut, key }: VersionId): number[] {
    const before = this.marksOf(key).findLast((mark) => mark.cut < cut)?.cut ?? 0;
    return this.#cuts.kept.filter((kept) => kept > before && kept <= cut);
  }

  dirtyBetween(begin: KvKey, end: KvKey): KvWrite[] {
    return this.caches.flatMap((cache) => cache.dirtyBetween(begin, end));
  }
}
