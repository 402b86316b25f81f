/**
 * The inodes that a client knows, with or without their inline data, bounded by count and by inline bytes.
 *
 * Invariant: a record is true of the state after the last command of this client. Records are changed in place by commands; `settle`
 * recounts the inline bytes of what changed, and evicts what is over the budget and durable.
 */
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { SlotIndex } from "../leases/slot-index.ts";
import type { FilePlan } from "../ports/file-plan.ts";
import { missRecord } from "../ports/miss.ts";
import { ClockHand, overflowShare } from "./clock-hand.ts";
import { ownedBytes } from "./owned-bytes.ts";

export interface CachedInode {
  readonly ino: InodeNumber;
  /** An inode that is dropped and fetched again gets another one. */
  readonly id: number;
  /** Null: known not to exist. */
  inode: Inode | null;
  /** The last command that changed it, 0 for what was only fetched. */
  seq: number;
  /** The same without new access times. */
  changeSeq: number;
  /** New with each such change, also one that joins a command. No other record has had it. */
  version: number;
  /** Where the content of this version lies. */
  plan: FilePlan | null;
  /** The last command that read or changed it. */
  usedSeq: number;
  isUsed: boolean;
  isInlineUsed: boolean;
  /** The kernel may have pages of it, all of them from the time since it is here. */
  hasPages: boolean;
  /** This mount has written all its extents, and has left no hole (file-content.ts). */
  isDense: boolean;
  /** Inline bytes as last counted. */
  inlineBytes: number;
  /** The directory through which it was last seen and its cookie there, 0 unknown: hints for fetching inline data in pages. */
  parent: InodeNumber | 0;
  cookie: number;
}

export interface InodeBudgets {
  readonly inodes: number;
  readonly inlineBytes: number;
}

export class InodeCache {
  readonly #budgets: InodeBudgets;
  readonly #entries: Map<InodeNumber, CachedInode> = new Map();
  /** Those whose inline data is loaded. */
  readonly #inlined: Map<InodeNumber, CachedInode> = new Map();
  /** The last change of each inode that was dropped before this change was durable. */
  readonly #dropped: Map<InodeNumber, number> = new Map();
  /** `#dropped` has nothing up to this number. */
  #prunedSeq = 0;
  readonly #slots: SlotIndex = new SlotIndex();
  readonly #hand: ClockHand<CachedInode>;
  readonly #inlineHand: ClockHand<CachedInode>;
  #changed: CachedInode[] = [];
  #inlineBytes = 0;
  #lastId = 0;
  #lastVersion = 0;
  /** The last command that used an inode which is not here any more. */
  evictedSeq = 0;
  /** Hears of each record that changes or goes. Null: all go. */
  onChange: (ino: InodeNumber | null) => void = () => undefined;
  /** After a sweep that found nothing to evict, the next one waits until the cache has grown to this. */
  #sweepAt = 0;

  constructor(budgets: InodeBudgets) {
    this.#budgets = budgets;
    this.#hand = new ClockHand(this.#entries);
    this.#inlineHand = new ClockHand(this.#inlined);
  }

  get size(): number {
    return this.#entries.size;
  }

  get inlineBytes(): number {
    return this.#inlineBytes;
  }

  /** The record, null when known not to exist; throws a miss. `seq`: the command that reads it, or 0. */
  get(ino: InodeNumber, seq: number): Inode | null {
    const entry = this.#entries.get(ino);
    if (entry === undefined) missRecord({ kind: "inode", ino, withInline: false });
    entry.isUsed = true;
    if (seq > 0) entry.usedSeq = seq;
    return entry.inode;
  }

  peek(ino: InodeNumber): CachedInode | undefined {
    return this.#entries.get(ino);
  }

  inline(inode: Inode): Uint8Array | null {
    if (inode.inlineBytes === 0) return null;
    if (inode.inline === null) missRecord({ kind: "inode", ino: inode.ino, withInline: true });
    const entry = this.#entries.get(inode.ino);
    if (entry !== undefined) entry.isInlineUsed = true;
    return inode.inline;
  }

  add(inode: Inode, seq: number): void {
    const entry = this.#entries.get(inode.ino);
    if (entry === undefined) {
      this.#insert(inode.ino, inode, seq);
      return;
    }
    entry.inode = inode;
    this.#stamp(entry, seq);
  }

  change(inode: Inode, seq: number): void {
    const entry = this.#entries.get(inode.ino);
    if (entry === undefined) this.#insert(inode.ino, inode, seq);
    else this.#stamp(entry, seq);
  }

  remove(ino: InodeNumber, seq: number): void {
    const entry = this.#entries.get(ino);
    if (entry === undefined) {
      this.#insert(ino, null, seq);
      return;
    }
    entry.inode = null;
    entry.isUsed = false;
    this.#stamp(entry, seq);
  }

  /**
   * What the server said, asked at `askedSeq`. A known record stays; from one that no command changed since, it takes what only the
   * server knows: inline data that was not loaded, and the allocated bytes.
   */
  learn(
    ino: InodeNumber,
    inode: Inode | null,
    askedSeq: number,
    hint: { readonly parent: InodeNumber; readonly cookie: number } | null,
  ): void {
    const entry = this.#entries.get(ino) ?? this.#insert(ino, inode === null ? null : owned(inode), 0);
    if (hint !== null) {
      entry.parent = hint.parent;
      entry.cookie = hint.cookie;
    }
    const known = entry.inode;
    if (inode === null || known === null || entry.seq > askedSeq) return;
    this.learnAllocated(inode, askedSeq);
    if (known.inline === null && inode.inline !== null && known.inlineBytes === inode.inlineBytes) {
      known.inline = ownedBytes(inode.inline);
      entry.isInlineUsed = true;
      this.#count(entry);
    }
  }

  /** Only a command makes the number stale, so such a record was not evicted since that command. */
  learnAllocated({ ino, allocatedBytes }: Inode, askedSeq: number): void {
    const entry = this.#entries.get(ino);
    if (entry?.inode?.isAllocatedStale !== true || entry.seq > askedSeq) return;
    entry.inode.allocatedBytes = allocatedBytes;
    entry.inode.isAllocatedStale = false;
    entry.isDense = false;
  }

  /** The server may have planned before or after a command that the question did not know. */
  learnPlan(ino: InodeNumber, plan: FilePlan, askedSeq: number): void {
    const entry = this.#entries.get(ino);
    if (entry !== undefined && entry.changeSeq <= askedSeq) entry.plan = plan;
  }

  changedAfter(seq: number): InodeNumber[] {
    const changed: InodeNumber[] = [];
    for (const entry of this.#entries.values()) if (entry.seq > seq) changed.push(entry.ino);
    for (const [ino, changeSeq] of this.#dropped) if (changeSeq > seq) changed.push(ino);
    return changed;
  }

  changedWithoutRecord(ino: InodeNumber, seq: number): void {
    this.#dropped.set(ino, seq);
  }

  droppedSeq(ino: InodeNumber): number {
    return this.#dropped.get(ino) ?? 0;
  }

  drop(ino: InodeNumber): void {
    const entry = this.#entries.get(ino);
    if (entry === undefined) return;
    if (entry.seq > this.#prunedSeq) this.#dropped.set(ino, entry.seq);
    this.#evict(entry);
  }

  inSlot(slot: number): InodeNumber[] {
    return this.#slots.in(slot);
  }

  /** `lastSeq` is 0 for a new session, which has no changes yet. */
  clear(lastSeq: number): void {
    for (const { ino, seq } of this.#entries.values()) if (seq > this.#prunedSeq) this.#dropped.set(ino, seq);
    if (lastSeq === 0) {
      this.#dropped.clear();
      this.#prunedSeq = 0;
    }
    this.evictedSeq = lastSeq;
    this.onChange(null);
    this.#entries.clear();
    this.#slots.clear();
    this.#inlined.clear();
    this.#changed = [];
    this.#inlineBytes = 0;
    this.#sweepAt = 0;
  }

  /** After a command or a fetch: recounts, and evicts. Returns the newest command among what was evicted. */
  settle(durableSeq: number): number {
    if (durableSeq > this.#prunedSeq) {
      for (const [ino, seq] of this.#dropped) if (seq <= durableSeq) this.#dropped.delete(ino);
      this.#prunedSeq = durableSeq;
    }
    if (this.#changed.length > 0) {
      for (const entry of this.#changed) this.#count(entry);
      this.#changed = [];
    }
    if (this.#inlineBytes > this.#budgets.inlineBytes) this.#evictInline(durableSeq);
    const { size } = this.#entries;
    return size > this.#budgets.inodes && size >= this.#sweepAt ? this.#evictInodes(durableSeq) : 0;
  }

  #insert(ino: InodeNumber, inode: Inode | null, seq: number): CachedInode {
    const entry = {
      ino,
      id: ++this.#lastId,
      inode,
      seq,
      changeSeq: seq,
      version: ++this.#lastVersion,
      plan: null,
      usedSeq: seq,
      hasPages: false,
      isDense: false,
      isUsed: true,
      isInlineUsed: true,
      inlineBytes: 0,
      parent: 0 as const,
      cookie: 0,
    };
    this.#entries.set(ino, entry);
    this.#slots.add(ino);
    this.#count(entry);
    return entry;
  }

  #stamp(entry: CachedInode, seq: number): void {
    entry.seq = entry.changeSeq = entry.usedSeq = seq;
    entry.version = ++this.#lastVersion;
    entry.plan = null;
    this.#changed.push(entry);
    this.onChange(entry.ino);
  }

  #count(entry: CachedInode): void {
    if (this.#entries.get(entry.ino) !== entry) return;
    const bytes = entry.inode?.inline?.length ?? 0;
    if (bytes === entry.inlineBytes) return;
    if (entry.inlineBytes === 0) this.#inlined.set(entry.ino, entry);
    else if (bytes === 0) this.#inlined.delete(entry.ino);
    this.#inlineBytes += bytes - entry.inlineBytes;
    entry.inlineBytes = bytes;
  }

  #evict(entry: CachedInode): void {
    this.evictedSeq = Math.max(this.evictedSeq, entry.usedSeq);
    this.onChange(entry.ino);
    this.#entries.delete(entry.ino);
    this.#slots.delete(entry.ino);
    this.#inlined.delete(entry.ino);
    this.#inlineBytes -= entry.inlineBytes;
    entry.inlineBytes = 0;
  }

  #evictInline(durableSeq: number): void {
    const target = this.#budgets.inlineBytes * 0.9;
    this.#inlineHand.sweep(
      () => this.#inlineBytes <= target,
      (entry) => {
        if (entry.seq > durableSeq) return;
        if (entry.isInlineUsed) {
          entry.isInlineUsed = false;
          return;
        }
        if (entry.inode !== null) entry.inode.inline = null;
        this.#count(entry);
      },
    );
  }

  #evictInodes(durableSeq: number): number {
    let newestSeq = 0;
    const target = Math.floor(this.#budgets.inodes * 0.98);
    const isOverflowing = this.#entries.size > this.#budgets.inodes * overflowShare + 64;
    const isEnough = this.#hand.sweep(
      () => this.#entries.size <= target,
      (entry) => {
        if (entry.seq > durableSeq) return;
        if (entry.isUsed && !isOverflowing) {
          entry.isUsed = false;
          return;
        }
        newestSeq = Math.max(newestSeq, entry.seq);
        this.#evict(entry);
      },
    );
    this.#sweepAt = isEnough ? 0 : Math.ceil(this.#entries.size * 1.05);
    return newestSeq;
  }
}

/** The record is ours; the bytes in it may be views of a frame. */
function owned(inode: Inode): Inode {
  if (inode.inline !== null) inode.inline = ownedBytes(inode.inline);
  return inode.target === null ? inode : { ...inode, target: ownedBytes(inode.target) };
}
