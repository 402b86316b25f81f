/**
 * The state of a node: an ordered key-value store with a RocksDB directory on several drives.
 *
 * Writes are visible at once and go to the engine behind the log, in batches, to every member the
 * same ones in the same order; the marker in each batch has its number. Reads ask
 * the first member; one that fails is dropped and the next one asked, so a drive's loss costs
 * nothing but its copy. Opening takes the freshest members, and those that lack one batch
 * (last-batch.ts). The others are filled from them while work goes on (refill.ts).
 *
 * Invariants: every member that is not being filled holds the state of one batch, the newest or the
 * one being written; the pending writes hold what is not yet in all members. A damaged member is emptied and filled again, but only
 * after everything was read from the others.
 */
import { assert, CfsError, Serial } from "@cfs/core";
import type { ColdReads, KvEntry, KvKey, KvRange, KvWrite, SnapshotKv } from "@cfs/namespace";
import { unpackRocksWrites } from "@cfs/native";

import { lacksSpace } from "../device/lack-of-space.ts";
import { AbandonableEngines } from "./abandonable-engines.ts";
import type { Marker, StoredBatch } from "./rocks-engine.ts";
import { encodeBatch, keyEnd, RocksEngine } from "./rocks-engine.ts";
import { optionsOf } from "./kv-options.ts";
import type { Engine, KvSettings, Member, MirroredKvListener, MirroredKvOptions, MirroredKvParts } from "./kv-options.ts";
import { BatchNotes } from "./last-batch.ts";
import type { Changed } from "./last-batch.ts";
import { freshest, makeCurrent, openAll } from "./open-members.ts";
import { overlay, PendingWrites } from "./pending-writes.ts";
import { refill } from "./refill.ts";
import type { RefillParts } from "./refill.ts";
import { noCopy, StateSnapshot } from "./state-snapshot.ts";
import type { SnapshotCopy } from "./state-snapshot.ts";
import { hasSpace } from "./state-space.ts";
import { coldReadsOf, getMany } from "./thread-reads.ts";
import { writeWhenSpace, type WriteWhenSpaceParts } from "./write-when-space.ts";

/** Keys that one batch deletes of a range; flushes wait for it. */
const deleteBytes = 256 << 10;

export class MirroredKv implements SnapshotKv {
  readonly #parts: MirroredKvParts & { readonly hasSpace: typeof hasSpace };
  readonly #engines: AbandonableEngines;
  readonly #listener: MirroredKvListener;
  readonly #options: KvSettings;
  readonly #members: Member[] = [];
  readonly #pending: PendingWrites = new PendingWrites();
  #batchNumber: number;
  #flushedSequence = 0;
  #broken: CfsError | null = null;
  #isClosing = false;
  #mayWait = true;
  #closing: Promise<void> | null = null;
  #cancelDelay: (() => void) | null = null;
  /** Flushes, steps of a resync and changes of the members happen one after the other. */
  readonly #turns: Serial = new Serial();
  readonly #repairs: Serial = new Serial();
  /** One at a time asks for a turn, so that flushes pass between them. */
  readonly #pages: Serial = new Serial();
  readonly #notes: BatchNotes | undefined;
  #isFlushing = false;
  #waiters: { readonly sequence: number; resolve(): void; reject(reason: Error): void }[] = [];
  #roomWaiters: { resolve(): void; reject(reason: Error): void }[] = [];
  readonly #resyncs: Set<Promise<void>> = new Set();

  private constructor(
    parts: MirroredKvParts,
    engines: AbandonableEngines,
    listener: MirroredKvListener,
    options: KvSettings,
    marker: Marker,
  ) {
    this.#parts = { hasSpace, ...parts };
    this.#engines = engines;
    this.#listener = listener;
    this.#options = options;
    this.#notes = parts.notes && new BatchNotes({ get: (key) => this.#stored(key) }, parts.notes);
    this.#batchNumber = marker.batchNumber;
  }

  /**
   * Opens what the directories hold. The freshest whole ones become members at once, the others are
   * filled from them; with none that was ever written, all begin empty. Fails when no directory can
   * be opened, or when all that can be were being filled.
   */
  static async open(
    parts: MirroredKvParts,
    directories: readonly string[],
    listener: MirroredKvListener,
    options: MirroredKvOptions,
  ): Promise<MirroredKv> {
    assert(directories.length >= 1, "a state store has a directory");
    const full = optionsOf(options);
    const engines = new AbandonableEngines(parts.engines ?? RocksEngine);
    const found = await openAll(engines, directories, listener, full);
    try {
      const { marker: best, copies: current } = await makeCurrent(found, freshest(full, found));
      const kv = new MirroredKv(parts, engines, listener, full, best);
      for (const { engine } of current) if (engine !== null) kv.#members.push({ engine, isComplete: true });
      for (const { directory, engine } of found.filter((one) => !current.includes(one)))
        kv.#track(directory, kv.#refillIfSpare(directory, engine)).catch((reason: unknown) => kv.#break(CfsError.from(reason)));
      if (best.batchNumber > 0) return kv;
      // The first batch tells the directories of a new store from others.
      kv.#pending.write([]);
      await kv.#flushOnce();
      return kv;
    } catch (reason) {
      for (const { engine } of found) await engine?.close();
      throw reason;
    }
  }

  /** Of the last write that every member holds durably. */
  get batchNumber(): number {
    return this.#batchNumber;
  }

  get directories(): string[] {
    return this.#members.filter((member) => member.isComplete).map((member) => member.engine.directory);
  }

  get pendingBytes(): number {
    return this.#pending.sizeBytes;
  }

  /** A batch is on its way to the members. */
  get isWriting(): boolean {
    return this.#isFlushing;
  }

  /** Null when the directory can be a member again; else resolves when its engine has closed. */
  released(directory: string): Promise<void> | null {
    return this.#engines.released(directory);
  }

  hasSnapshots(directory: string): boolean {
    return this.#engines.hasSnapshots(directory);
  }

  /** Reads ask these members first, in this order. */
  prefer(directories: readonly string[]): void {
    const rising = directories.toReversed();
    this.#members.sort((one, other) => rising.indexOf(other.engine.directory) - rising.indexOf(one.engine.directory));
  }

  get(key: KvKey): Uint8Array | null {
    const pending = this.#pending.get(key);
    return pending === undefined ? this.#stored(key) : pending;
  }

  coldReads(): ColdReads | null {
    const engine = this.#options.memory.isCold ? this.#complete()[0]?.engine : undefined;
    return engine === undefined ? null : coldReadsOf(this.#pending, engine);
  }

  getMany(keys: readonly KvKey[]): Promise<(Uint8Array | null)[]> | null {
    const engine = this.#complete()[0]?.engine;
    return engine === undefined ? null : getMany(this.#pending, engine, keys, this.#options.memory.isCold);
  }

  #stored(key: KvKey): Uint8Array | null {
    let error: CfsError | null = null;
    for (const member of this.#complete()) {
      try {
        return member.engine.get(key);
      } catch (reason) {
        this.#readFailed(member, (error = CfsError.from(reason)));
      }
    }
    throw this.#broken ?? error ?? noCopy();
  }

  #complete(): Member[] {
    return this.#members.filter((member) => member.isComplete);
  }

  async scan(range: KvRange): Promise<readonly KvEntry[]> {
    assert(range.limit >= 1 && range.limit <= 10_000, "a scan asks for 1 to 10,000 entries");
    if (range.begin >= range.end) return [];
    return this.#fromAny(async (engine) => {
      // Both are as of this moment: the engine's iterator is made before the first wait.
      const pending = this.#pending.range(range);
      const deletedCount = pending.reduce((count, entry) => (entry.value === null ? count + 1 : count), 0);
      const stored = await engine.scan(range.begin, range.end < keyEnd ? range.end : keyEnd, range.limit + deletedCount, range.isOnce);
      return overlay(stored, pending, range.limit);
    });
  }

  async #fromAny<T>(read: (engine: Engine) => Promise<T>): Promise<T> {
    let error: CfsError | null = null;
    for (const member of this.#complete()) {
      try {
        if (this.#members.includes(member)) return await read(member.engine);
      } catch (reason) {
        this.#readFailed(member, (error = CfsError.from(reason)));
      }
    }
    throw this.#broken ?? error ?? noCopy();
  }

  /** A damaged member still serves its other blocks, until it is replaced. */
  #readFailed(member: Member, error: CfsError): void {
    if (error.code !== "CORRUPT") return this.#drop(member, error);
    if (member.isDamaged === true || this.#isClosing) return;
    member.isDamaged = true;
    const { directory } = member.engine;
    this.#parts.log.warn("a copy of the state store is damaged", { directory, reason: error.message });
    const replacing = this.#repairs.run(() => this.#replace(member));
    this.#track(directory, replacing).catch((reason: unknown) => this.#break(CfsError.from(reason)));
  }

  /** A compaction that meets damage fails all later writes. Then the member is behind the others. */
  #writeFailed(member: Member, error: CfsError): void {
    if (error.code !== "CORRUPT" || this.#complete().every((one) => one === member)) return this.#drop(member, error);
    member.isComplete = false;
    this.#readFailed(member, error);
  }

  async #replace(member: Member): Promise<void> {
    const { directory } = member.engine;
    const isSpare = await this.canSpare(directory);
    if (this.#isClosing || !this.#members.includes(member)) return;
    if (!isSpare || this.#complete().every((one) => one === member))
      return this.#parts.log.error("a damaged copy of the state store stays, because the others cannot replace it", { directory });
    this.#members.splice(this.#members.indexOf(member), 1);
    await member.engine.close();
    await this.#refill(directory, false);
  }

  /** Reads everything from the copies in other directories, and says whether that worked. */
  async canSpare(directory: string): Promise<boolean> {
    return (await this.#snapshotOf(({ engine }) => engine.directory !== directory)).isReadable(() => this.#isClosing);
  }

  hasSpaceFor(directory: string): Promise<boolean> {
    return this.#parts.hasSpace(directory, this.directories[0]);
  }

  /** For a stop: from now on, a batch that lacks space fails with all later ones. Copies stay. */
  endWaitsForSpace(): void {
    this.#mayWait = false;
  }

  /** Reads all copies and replaces the damaged ones. Resolves with how many were, and still are. */
  async scrub(): Promise<{ readonly damagedCount: number; readonly leftCount: number }> {
    const members = [...this.#members];
    for (const member of members) await (await this.#snapshotOf((one) => one === member)).isReadable(() => this.#isClosing);
    await this.resynced();
    const count = (some: Member[]): number => some.filter((member) => member.isDamaged === true).length;
    return { damagedCount: count(members), leftCount: count(this.#members) };
  }

  /** Timers call this, so it does not throw when no copy is left. `flush` reports that. */
  write(batch: readonly KvWrite[]): void {
    assert(!this.#isClosing, "nothing is written after close");
    this.#pending.write(batch);
    this.#schedule();
  }

  async writePacked(prefix: KvKey, packed: Uint8Array): Promise<number> {
    const { list, usedBytes } = await unpackRocksWrites(prefix, Buffer.from(packed.buffer, packed.byteOffset, packed.length));
    await this.flush({ sync: true });
    if (usedBytes > 0) await this.#writePage(list, { begin: list.toString("latin1", 4, 4 + list.readUInt32LE(0)), end: prefix + keyEnd });
    return usedBytes;
  }

  async deletePage(begin: KvKey, end: KvKey): Promise<KvKey | null> {
    assert(end <= keyEnd, "only entries are deleted");
    await this.flush({ sync: true });
    const { bytes, count, next } = await this.#fromAny((engine) => engine.page({ begin, end, form: "deletes", bytesMax: deleteBytes }));
    if (count > 0) await this.#writePage(bytes, { begin, end: next ?? end });
    return next;
  }

  /** A batch of its own, which never is among the pending writes. */
  #writePage(list: Buffer, changed: Changed): Promise<void> {
    const write = async (): Promise<void> => {
      if (this.#isClosing) throw new CfsError("BAD_HANDLE", "the state store is closed");
      if (this.#broken === null) await this.#writeAll([list], changed).catch((reason: unknown) => this.#break(CfsError.from(reason)));
      if (this.#broken !== null) throw this.#broken;
    };
    return this.#pages.run(() => this.#turns.run(write));
  }

  /** Null when the caller may go on, else a promise: too much waits for the engine. */
  whenRoom(): Promise<void> | null {
    if (this.#pending.sizeBytes < this.#options.pendingBytesMax) return null;
    if (this.#broken !== null) return Promise.reject(this.#broken);
    return new Promise((resolve, reject) => this.#roomWaiters.push({ resolve, reject }));
  }

  /** With every batch synced, there is nothing more to do for `sync`. */
  flush(_options: { sync: boolean }): Promise<void> {
    if (this.#broken !== null) return Promise.reject(this.#broken);
    if (this.#flushedSequence >= this.#pending.sequence) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#waiters.push({ sequence: this.#pending.sequence, resolve, reject });
      this.#startFlush();
    });
  }

  #schedule(): void {
    if (!this.#pending.hasTakeable() || this.#isFlushing) return;
    if (this.#pending.sizeBytes >= this.#options.flushBytes || this.#waiters.length > 0) return this.#startFlush();
    this.#cancelDelay ??= this.#parts.clock.after(this.#options.flushDelayMs, () => {
      this.#cancelDelay = null;
      this.#startFlush();
    });
  }

  /** The flush that runs hears of its own failure; nothing else does not wait for it. */
  #startFlush(): void {
    if (this.#isFlushing || !this.#pending.hasTakeable() || this.#broken !== null) return;
    this.#isFlushing = true;
    this.#cancelDelay?.();
    this.#cancelDelay = null;
    this.#flushOnce().then(
      () => this.#flushed(),
      (reason: unknown) => this.#break(CfsError.from(reason)),
    );
  }

  #flushed(): void {
    this.#isFlushing = false;
    this.#waiters = this.#waiters.filter((waiter) => {
      if (waiter.sequence > this.#flushedSequence) return true;
      waiter.resolve();
      return false;
    });
    if (this.#pending.sizeBytes < this.#options.pendingBytesMax) for (const waiter of this.#roomWaiters.splice(0)) waiter.resolve();
    this.#schedule();
  }

  async #flushOnce(): Promise<void> {
    await this.#turns.run(async () => {
      const taken = this.#pending.take();
      if (taken === null) return;
      await this.#writeAll(encodeBatch(taken.writes), taken.writes);
      this.#flushedSequence = taken.sequence;
      this.#pending.done(taken);
    });
  }

  async #writeAll(lists: StoredBatch, changed: Changed): Promise<void> {
    const marker = { storeId: this.#options.storeId, batchNumber: this.#batchNumber + 1 };
    const batch = this.#notes && this.#members.length > 1 ? [...lists, ...this.#notes.of(marker.batchNumber, changed)] : lists;
    const parts: WriteWhenSpaceParts<Member> = {
      ...this.#parts,
      stallMs: this.#options.stallMs,
      copies: this.#members,
      batchNumber: this.#batchNumber,
      mayWait: () => this.#mayWait && !this.#isClosing,
      open: (path) => this.#engines.open(path, this.#options),
      onFailed: (member, error) => this.#writeFailed(member, error),
    };
    await writeWhenSpace(parts, ({ engine, isComplete }) => engine.write(batch, { ...marker, isComplete }));
    if (!this.#members.some((member) => member.isComplete)) throw this.#broken ?? noCopy();
    this.#batchNumber = marker.batchNumber;
  }

  /**
   * Its engine is closed when what runs there ends, which on a drive that hangs may be never:
   * nobody waits for it.
   */
  #drop(member: Member, error: CfsError): void {
    if (this.#isClosing) return; // close() has them all.
    if (!this.#members.includes(member)) return;
    this.#parts.log.error("the state store no longer uses a copy", { directory: member.engine.directory, reason: error.message });
    this.#leave(member);
    this.#listener.onMemberFailed(member.engine.directory, error);
    if (!this.#members.some((one) => one.isComplete)) this.#break(error);
  }

  #leave(member: Member): void {
    this.#members.splice(this.#members.indexOf(member), 1);
    const { directory } = member.engine;
    member.engine
      .close()
      .catch((reason: unknown) =>
        this.#parts.log.warn("a copy of the state store could not be closed", { directory, reason: CfsError.from(reason).message }),
      );
  }

  #break(error: CfsError): void {
    this.#broken ??= lacksSpace(error)
      ? error
      : new CfsError("IO", `no copy of the state store is left: ${error.message}`, { cause: error });
    this.#isFlushing = false;
    this.#cancelDelay?.();
    this.#cancelDelay = null;
    for (const waiter of [...this.#waiters.splice(0), ...this.#roomWaiters.splice(0)]) waiter.reject(this.#broken);
  }

  /**
   * Everything that was written before the call, for reading only, as it stays while the store goes
   * on. It must be closed before the store.
   */
  async snapshot(): Promise<StateSnapshot> {
    await this.flush({ sync: true });
    return this.#snapshotOf(() => true);
  }

  /** Between two flushes all members are equal. */
  async #snapshotOf(isWanted: (member: Member) => boolean): Promise<StateSnapshot> {
    const copyOf = (member: Member): SnapshotCopy => ({
      engine: member.engine.snapshot(),
      onFailed: (error) => (error.code === "BAD_HANDLE" ? undefined : this.#readFailed(member, error)),
    });
    return this.#turns.run(async () => new StateSnapshot(this.#complete().filter(isWanted).map(copyOf)));
  }

  /**
   * Makes `directory` a member, on a drive that is new or came back. Resolves
   * when it is filled, or has failed, which the listener hears.
   */
  addMember(directory: string): Promise<void> {
    assert(
      this.#members.every((member) => member.engine.directory !== directory),
      "a directory becomes a member once",
    );
    this.#engines.restore(directory);
    return this.#track(directory, this.#refillIfSpare(directory, null));
  }

  /**
   * The directory is no member any more, nor will it be one soon, because its drive failed or
   * leaves, which whoever calls this knows: no listener hears it, and nobody waits for it. The last
   * whole member stays.
   */
  dropMember(directory: string, reason: CfsError): void {
    const member = this.#members.find((one) => one.engine.directory === directory);
    if (member?.isComplete === true && this.#members.filter((one) => one.isComplete).length === 1) return;
    if (member !== undefined && !this.#isClosing) {
      this.#parts.log.info("the state store removes a copy", { directory, reason: reason.message });
      this.#leave(member);
    }
    this.#engines.abandon(directory, reason);
  }

  /** Resolves when no member is being filled any more. */
  async resynced(): Promise<void> {
    while (this.#resyncs.size > 0) await Promise.all(this.#resyncs);
  }

  /** A copy that is behind may have the only intact version of a block. */
  async #refillIfSpare(directory: string, old: Engine | null): Promise<void> {
    await old?.close();
    if (!(await this.hasSpaceFor(directory))) throw new CfsError("NO_SPACE", `${directory} stays as it is until a new copy fits its drive`);
    if (!(await this.canSpare(directory)))
      throw new CfsError("CORRUPT", `${directory} stays as it is, because the other copies of the state store cannot replace it`);
    await this.#refill(directory, true);
  }

  #track(directory: string, work: Promise<void>): Promise<void> {
    const task = work
      .catch((reason: unknown) => {
        if (!this.#isClosing) this.#listener.onMemberFailed(directory, CfsError.from(reason));
      })
      .finally(() => this.#resyncs.delete(task));
    this.#resyncs.add(task);
    return task;
  }

  #refill(directory: string, mayKeep: boolean): Promise<void> {
    const parts: RefillParts = {
      engines: this.#engines,
      options: this.#options,
      listener: this.#listener,
      turns: this.#turns,
      members: this.#members,
      batchNumber: () => this.#batchNumber,
      isClosing: () => this.#isClosing,
      fromAny: (read) => this.#fromAny(read),
      drop: (member, error) => this.#drop(member, error),
    };
    return refill(parts, directory, mayKeep);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#isClosing = true;
    this.#cancelDelay?.();
    this.#cancelDelay = null;
    while (this.#broken === null && this.#pending.hasTakeable())
      await this.#flushOnce().catch((reason: unknown) => this.#break(CfsError.from(reason)));
    await this.#turns.ended();
    await this.resynced();
    for (const waiter of [...this.#waiters.splice(0), ...this.#roomWaiters.splice(0)])
      waiter.reject(new CfsError("BAD_HANDLE", "the state store is closed"));
    for (const member of this.#members.splice(0)) await member.engine.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
