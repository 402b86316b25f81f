/**
 * What is durable of one group's log, in memory: hard state, the point up to which it was compacted, the entries after it, and where
 * payloads lie. The read side of raft-ts's LogStorage, but for snapshots.
 *
 * Invariant: entries are consecutive from `snapshot.index` + 1 on, their terms never fall, and no term is above the hard state's.
 * Only the log changes it, when a write is durable. File numbers belong to the log: they say where a copy of each thing lies that can be read again.
 */
import { assert } from "@cfs/core";
import { entryBytes } from "raft-ts";
import type { Configuration, Entry, HardState, SnapshotMeta } from "raft-ts";
import type { PayloadPlace } from "./payload-places.ts";
import { PayloadPlaces } from "./payload-places.ts";

export class GroupEntries {
  #hardState: HardState = { term: 0, vote: 0, commit: 0 };
  #snapshot: SnapshotMeta;
  #entries: Entry[] = [];
  #fileIds: number[] = [];
  #sizeBytes = 0;
  /** Where hard state and snapshot were written last. */
  #hardStateFileId: number;
  #snapshotFileId: number;
  /** By index, also of entries that were compacted away. */
  readonly payloads: PayloadPlaces = new PayloadPlaces();

  constructor(snapshot: SnapshotMeta, fileId: number) {
    this.#snapshot = snapshot;
    this.#hardStateFileId = fileId;
    this.#snapshotFileId = fileId;
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  /** The newest state that the host holds durably; the log begins behind it. */
  get snapshot(): SnapshotMeta {
    return this.#snapshot;
  }

  get configuration(): Configuration {
    return this.#snapshot.configuration;
  }

  get firstIndex(): number {
    return this.#snapshot.index + 1;
  }

  get lastIndex(): number {
    return this.#snapshot.index + this.#entries.length;
  }

  /** Weight of the entries, as raft-ts counts it. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  term(index: number): number | null {
    if (index === this.#snapshot.index) return this.#snapshot.term;
    return this.#entries[index - this.firstIndex]?.term ?? null;
  }

  at(index: number): Entry | null {
    return this.#entries[index - this.firstIndex] ?? null;
  }

  entries(begin: number, end: number, bytesMax: number): readonly Entry[] {
    assert(begin >= this.firstIndex && begin < end && end <= this.lastIndex + 1, "only entries that are there are asked for");
    const found: Entry[] = [];
    let sizeBytes = 0;
    for (let index = begin; index < end; index++) {
      const entry = this.#entries[index - this.firstIndex] as Entry;
      sizeBytes += entryBytes(entry);
      if (found.length > 0 && sizeBytes > bytesMax) break;
      found.push(entry);
    }
    return found;
  }

  /** True when the payload of the entry (its term may be left out) is durable here. */
  hasPayload(index: number, term: number | null = null): boolean {
    const row = this.payloads.rowOf(index);
    return row !== -1 && (term === null || this.payloads.termAt(row) === term);
  }

  setHardState(hardState: HardState, fileId: number): void {
    assert(hardState.term >= this.#hardState.term, "a term never falls");
    this.#hardState = hardState;
    this.#hardStateFileId = fileId;
  }

  append(entry: Entry, fileId: number): void {
    const { index, term } = entry;
    const { lastIndex } = this;
    assert(index > this.#snapshot.index && index <= lastIndex + 1, "an entry follows the log without a gap");
    if (index <= lastIndex) this.#cut(index);
    // The payload of an entry is written before it: one that is here already is the entry's own, or of one that was cut.
    if (this.payloads.size > 0 && !this.hasPayload(index, term)) this.payloads.delete(index);
    assert(term >= (this.#entries.at(-1)?.term ?? this.#snapshot.term), "terms never fall along the log");
    this.#entries.push(entry);
    this.#fileIds.push(fileId);
    this.#sizeBytes += entryBytes(entry);
  }

  /** Entries from `from` on go, and the payloads behind it. */
  #cut(from: number): void {
    for (const entry of this.#entries.splice(from - this.firstIndex)) this.#sizeBytes -= entryBytes(entry);
    this.#fileIds.length = this.#entries.length;
    this.payloads.deleteFrom(from + 1);
  }

  /** Entries up to the snapshot's go; payloads stay until the log asks who uses them. */
  compact(meta: SnapshotMeta, fileId: number): void {
    assert(meta.index >= this.#snapshot.index && meta.index <= this.lastIndex, "what is compacted is in the log");
    assert(this.term(meta.index) === meta.term, "what is compacted is what the log holds");
    const count = meta.index - this.#snapshot.index;
    for (const entry of this.#entries.splice(0, count)) this.#sizeBytes -= entryBytes(entry);
    this.#fileIds.splice(0, count);
    this.#begin(meta, fileId);
  }

  /**
   * The state came from elsewhere, and all entries go. Payloads up to its index stay: the state may
   * use them, and a snapshot does not bring them. Readers check their term (payload-terms.ts).
   */
  install(meta: SnapshotMeta, fileId: number): void {
    assert(meta.index >= this.#snapshot.index, "an older snapshot is not installed");
    this.payloads.deleteFrom(meta.index + 1);
    this.#entries = [];
    this.#fileIds = [];
    this.#sizeBytes = 0;
    this.#begin(meta, fileId);
  }

  #begin(meta: SnapshotMeta, fileId: number): void {
    this.#snapshot = meta;
    this.#snapshotFileId = fileId;
    // What the state holds is committed.
    if (this.#hardState.commit < meta.index) this.#hardState = { ...this.#hardState, commit: meta.index };
  }

  setPayload(index: number, place: PayloadPlace): void {
    assert(index <= this.lastIndex + 1, "a payload belongs to an entry that is or was in the log, or comes next");
    this.payloads.set(index, place.term, place.fileId, place.offsetBytes, place.sizeBytes);
  }

  /** Hard state or snapshot were written last in this file, or before. */
  hasHeadUpTo(fileId: number): boolean {
    return this.#hardStateFileId <= fileId || this.#snapshotFileId <= fileId;
  }

  /** Both were written again. */
  moveHead(fileId: number): void {
    this.#hardStateFileId = fileId;
    this.#snapshotFileId = fileId;
  }

  /** A copy of the entry lies in another file now. */
  move(index: number, fileId: number): void {
    assert(index >= this.firstIndex && index <= this.lastIndex, "an entry that moves is in the log");
    this.#fileIds[index - this.firstIndex] = fileId;
  }

  /** Entries whose newest copy lies in this file or one before it. */
  entriesUpTo(fileId: number): readonly Entry[] {
    return this.#entries.filter((_, at) => (this.#fileIds[at] as number) <= fileId);
  }
}
