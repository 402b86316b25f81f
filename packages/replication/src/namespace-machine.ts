/**
 * The namespace as the state of a Raft group: applies committed entries to a KvState, stores what
 * changed, and gives and takes snapshots.
 *
 * Invariants: the store always holds the state at one index, whole, and that index; it is never
 * ahead of what is committed, because only committed entries are applied. After a crash the log
 * behind that index is applied again. Who reads `state` sees all committed entries, also those
 * that a follower has deferred (deferred-commands.ts).
 */
import { assert, ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Command, KeySpace, KvSnapshot, KvStateOptions, KvWrite, Outcome, SnapshotKv } from "@cfs/namespace";
import { appliedKey, applyEntry, inlineBytesMax, KvState, mustKnowRules, rulesWithBatches, runOf } from "@cfs/namespace";
import type { LogPosition } from "raft-ts";
import { DeferredCommands } from "./deferred-commands.ts";
import type { ChangedKeys, ChangesPage } from "./changed-keys.ts";
import { decodeEntries } from "./entry-format.ts";
import type { BundleOutcome } from "./entry-format.ts";
import type { GroupId } from "./group-log.ts";
import { PayloadTerms } from "./payload-terms.ts";
import { PayloadWitness } from "./payload-witness.ts";
import { RecentTerms } from "./recent-terms.ts";
import {
  clearBeside,
  floorWrite,
  generationAfter,
  readFloor,
  readSkip,
  readStateHead,
  skipWrite,
  stateHeadWrite,
  statePrefix,
  stateSpace,
} from "./shard-store.ts";
import type { StateHead } from "./shard-store.ts";
import { encodeWrites } from "./state-batch-format.ts";
import type { StateBatch } from "./state-batch-format.ts";
import type { AppliedCommand, Skip, SnapshotReader, SnapshotWriter, StateMachine } from "./state-machine.ts";
import { StateReader, StateWriter } from "./state-stream.ts";

export interface NamespaceMachineParts {
  /** For a rescue, whose store would keep the removal of each of their records in memory. */
  readonly keepsFormerStates?: boolean;
  /** Shared by all shards of the node; stays its owner's. */
  readonly kv: SnapshotKv;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly caches: Partial<KvStateOptions>;
  /** Returns null while nobody copies the state. */
  readonly changedKeys?: () => ChangedKeys | null;
}

/**
 * What changed goes to the store this often, milliseconds, or when so many records have changed.
 */
const storeIntervalMs = 1_000;
const storeRecordsMax = 1_024;
/** A long turn counts its changes so often, to keep its batches small enough to send. */
const entriesPerLook = 8;
/** About what the records of a file or a segment take. */
const recordsBytes = 256;

/** Follows the state of a shard, to copy it elsewhere. */
export interface StateWatcher {
  /** Gets each batch that goes to the store. */
  stored(batch: readonly KvWrite[]): void;
  /** The log keeps a payload while this is true. */
  needsPayload(index: number): boolean;
}

export interface ExpectedMark {
  /** The records at the entry of the mark. The caller closes it. */
  readonly snapshot: Promise<KvSnapshot>;
  /** Rejects `snapshot`, unless the mark has come. */
  cancel(): void;
}

export class NamespaceMachine implements StateMachine<Outcome> {
  readonly #parts: NamespaceMachineParts;
  readonly #group: GroupId;
  #head: StateHead;
  #space: KeySpace;
  /** Null until it is needed: in an empty replica, and after a batch of the leader. */
  #state: KvState | null;
  #appliedIndex: number;
  #storedIndex: number;
  #payloadTerms: PayloadTerms;
  /** Of the present state; null until the log asks. */
  #witness: PayloadWitness | null = null;
  #cancelStore: (() => void) | null = null;
  /**
   * While snapshots are being opened nothing goes to the store, so that they show the state at
   * their index.
   */
  readonly #opening: Set<Promise<unknown>> = new Set();
  /** While one is expected, this replica runs all commands, to stop at the entry of the mark. */
  readonly #marks: Map<number, PromiseWithResolvers<KvSnapshot>> = new Map();
  /** They need records that a transaction has locked. */
  readonly #waiting: (() => void)[] = [];
  /** The records in memory have a part of an entry. That stays so if the entry throws. */
  #isTorn = false;
  #isClosed = false;
  /** Resolves when former states are gone, or the machine has closed. It never rejects. */
  cleared: Promise<void> = Promise.resolve();
  /** Numbers the transactions that this process begins in the shard, over all epochs of a term. */
  transactionCount = 0;
  /** Locked inodes for which somebody waits. */
  readonly awaited: Set<number> = new Set();
  /** Those that wait for the store. */
  readonly checkpoints: Set<Promise<void>> = new Set();
  watcher: StateWatcher | null = null;
  readonly terms: RecentTerms;
  readonly deferred: DeferredCommands;
  /** They keep `state` over waits. While there is one, this replica runs all commands. */
  readonly users: Set<object> = new Set();
  /** Background work reads the state, so the replica must stay (`Shard.turn`). */
  turnCount = 0;
  onBatch?: (make: () => StateBatch | null) => void;

  private constructor(parts: NamespaceMachineParts, group: GroupId, head: StateHead) {
    this.#parts = parts;
    this.#group = group;
    this.terms = new RecentTerms(parts.kv, group);
    this.#head = head;
    this.#space = stateSpace(parts.kv, group, head.generation);
    this.#appliedIndex = appliedIn(this.#space).index;
    this.#state = this.#appliedIndex === 0 ? null : this.#openState();
    this.#payloadTerms = appliedIn(this.#space).terms;
    this.#storedIndex = this.#appliedIndex;
    this.deferred = new DeferredCommands({
      clock: parts.clock,
      stateIndex: () => this.#appliedIndex,
      isStateInUse: () => this.users.size > 0 || this.#marks.size > 0 || this.watcher !== null || this.isCutting,
      run: (commands, index) => this.apply(commands, index),
      indexAfter: (writes) => appliedAfter(writes).index,
      store: (writes, index) => this.#storeOfLeader(writes, index),
    });
  }

  /**
   * The durable state; a snapshot that was staged for `snapshotIndex` takes its place, any other is
   * removed.
   */
  static async open(parts: NamespaceMachineParts, group: GroupId, snapshotIndex: number): Promise<NamespaceMachine> {
    const { kv } = parts;
    const head = readStateHead(kv, group);
    const { staged } = head;
    const isNewer =
      staged?.index === snapshotIndex && (snapshotIndex === 0 || appliedIn(stateSpace(kv, group, head.generation)).index < snapshotIndex);
    const now = { generation: isNewer ? staged.generation : head.generation, staged: null };
    if (staged !== null) kv.write([stateHeadWrite(group, now)]);
    const machine = new NamespaceMachine(parts, group, now);
    if (parts.keepsFormerStates === true) return machine;
    // A head that does not fit the log may be wrong, and then the real state lies beside it.
    if ((staged !== null || now.generation !== 0) && machine.appliedIndex >= snapshotIndex) machine.#clearLater();
    return machine;
  }

  /** Nobody waits for gigabytes to go. The next start or snapshot takes up what is left. */
  #clearLater(): void {
    const { kv, logger } = this.#parts;
    this.cleared = clearBeside(kv, this.#group, this.#head.generation, () => this.#isClosed).catch((reason: unknown) =>
      logger.warn("a former state of a shard stays", { shard: this.#group, reason: CfsError.from(reason).message }),
    );
  }

  #openState(): KvState {
    const state = new KvState(this.#space, this.#parts.caches);
    state.onDamage = (what) => this.#parts.logger.error("the state contradicts itself", { shard: this.#group, what });
    mustKnowRules(state.superblock()?.rulesVersion ?? 1);
    return state;
  }

  /** Another object after a snapshot or a batch was installed: not to be kept over a wait. */
  get state(): KvState {
    this.deferred.catchUp();
    return this.#stateSoFar;
  }

  /** Without the deferred entries. */
  get #stateSoFar(): KvState {
    return (this.#state ??= this.#openState());
  }

  /** The records behind the state, for whoever reads all of them. */
  get space(): SnapshotKv {
    return this.#space;
  }

  get sizeBytes(): number {
    const { inodes, segments, allocatedBytes, segmentLiveBytes, journalLiveBytes, reservedBytes } = this.#stateSoFar.usage();
    // No sum counts the small files, but their bytes are nowhere else.
    const inlineBytes = Math.max(0, allocatedBytes - segmentLiveBytes - journalLiveBytes - reservedBytes);
    return (inodes + segments) * recordsBytes + Math.min(inlineBytes, inodes * inlineBytesMax);
  }

  get appliedIndex(): number {
    return Math.max(this.#appliedIndex, this.deferred.lastIndex);
  }

  apply(commands: readonly AppliedCommand[], appliedIndex: number): readonly Outcome[] {
    assert(!this.#isClosed, "a closed shard applies nothing");
    const { state } = this;
    let isReleased = false;
    const outcomes = commands.map(({ index, term, command, payloadBytes }, at): BundleOutcome => {
      if (payloadBytes !== null && term !== this.#payloadTerms.lastTerm)
        this.#payloadTerms.begin(index, term, state.usage().journalLiveBytes > 0);
      this.#isTorn = true;
      const entries = decodeEntries(command);
      const each = entries.map((entry) => {
        isReleased ||= entry.command.type === "finish";
        return applyEntry(state, entry, { index, term });
      });
      this.#isTorn = false;
      this.#appliedIndex = index;
      if (this.#marks.size > 0) for (const entry of entries) this.#cutIfMark(entry.command);
      if ((at + 1) % entriesPerLook === 0) this.#scheduleStore();
      return each.length === 1 ? (each[0] as Outcome) : { errno: 0, each };
    });
    this.#appliedIndex = appliedIndex;
    this.#scheduleStore();
    if (isReleased) this.wake();
    return outcomes;
  }

  /**
   * Null when the store keeps up. Otherwise new commands wait, so that its memory stays bounded.
   */
  whenRoom(): Promise<void> | null {
    return this.#parts.kv.whenRoom?.() ?? null;
  }

  /** Resolves when a transaction has ended here, or nothing more will: then look again. */
  whenReleased(): Promise<void> {
    return this.#isClosed ? Promise.resolve() : new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Who waits for the end of a transaction looks again. */
  wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  #scheduleStore(): void {
    if (this.#stateSoFar.dirtyCount >= storeRecordsMax) this.store();
    else this.#cancelStore ??= this.#parts.clock.after(storeIntervalMs, () => this.store());
  }

  /** Hands the changed records to the store now. */
  store(): void {
    this.#cancelStore?.();
    this.#cancelStore = null;
    if (this.#storedIndex === this.#appliedIndex || this.#opening.size > 0 || this.#isTorn) return;
    const state = this.#stateSoFar;
    const batch = state.encodeDirty();
    batch.push({ key: appliedKey, value: this.#payloadTerms.write(new ByteWriter(32).varint(this.#appliedIndex)).take() });
    const span = { afterIndex: this.#storedIndex, index: this.#appliedIndex };
    this.#write(batch);
    if ((state.superblock()?.rulesVersion ?? 1) < rulesWithBatches) return;
    this.onBatch?.(() => {
      const bytes = encodeWrites(batch);
      return bytes && { ...span, bytes };
    });
  }

  #storeOfLeader(writes: readonly KvWrite[], index: number): void {
    this.store();
    assert(this.#storedIndex === this.#appliedIndex, "the store has the state from which the batch was made");
    this.#appliedIndex = index;
    this.#payloadTerms = appliedAfter(writes).terms;
    this.#state = null;
    this.#write(writes);
  }

  #write(batch: readonly KvWrite[]): void {
    this.#parts.changedKeys?.()?.note({ group: this.#group, afterIndex: this.#storedIndex, index: this.#appliedIndex }, batch);
    this.#space.write(batch);
    this.watcher?.stored(batch);
    this.#storedIndex = this.#appliedIndex;
  }

  async checkpoint(): Promise<number> {
    while (this.#opening.size > 0) await Promise.allSettled(this.#opening);
    this.store();
    const index = this.#storedIndex;
    const flush = this.#space.flush({ sync: true });
    this.checkpoints.add(flush);
    try {
      await flush;
    } finally {
      this.checkpoints.delete(flush);
    }
    return index;
  }

  openSnapshot(): SnapshotReader {
    const { index, snapshot } = this.cut();
    return new StateReader(index, snapshot);
  }

  /** While this is true, `cut` gives an earlier moment. */
  get isCutting(): boolean {
    return this.#opening.size > 0;
  }

  /** The records at the moment of this call. */
  cut(): { readonly index: number; readonly snapshot: Promise<KvSnapshot> } {
    this.deferred.catchUp();
    this.store();
    // One that is being opened still holds the store back: then this one is of the same moment.
    const index = this.#storedIndex;
    const snapshot = this.#space.snapshot().finally(() => {
      this.#opening.delete(snapshot);
      if (!this.#isClosed) this.#scheduleStore();
    });
    this.#opening.add(snapshot);
    return { index, snapshot };
  }

  /** For a mark that is not proposed yet. Any other one, as in a replay, costs nothing. */
  expectMark(mark: number): ExpectedMark {
    const expected = Promise.withResolvers<KvSnapshot>();
    expected.promise.catch(() => undefined); // The caller may wait for it later.
    this.#marks.set(mark, expected);
    const cancel = (): void => {
      this.#marks.delete(mark);
      expected.reject(new CfsError("INTERRUPTED", "nobody waits for the mark any more"));
    };
    return { snapshot: expected.promise, cancel };
  }

  #cutIfMark(command: Command): void {
    if (command.type !== "compareReplicas" || !("mark" in command.step)) return;
    this.#marks.get(command.step.mark)?.resolve(this.#cutExactly());
    this.#marks.delete(command.step.mark);
  }

  async #cutExactly(): Promise<KvSnapshot> {
    if (this.isCutting) throw new CfsError("BUSY", "the replica opens a snapshot of an earlier entry");
    const space = this.#space;
    const snapshot = await this.cut().snapshot;
    if (space === this.#space) return snapshot;
    // The records of the former state are being deleted.
    await snapshot.close();
    throw replaced();
  }

  /** The log of this state will not bring them. */
  #dropMarks(): void {
    for (const { reject } of this.#marks.values()) reject(replaced());
    this.#marks.clear();
  }

  /** A page of the records that have changed up to the cut at `index`. Null for a gap. */
  async changedKeys(afterIndex: number, index: number): Promise<ChangesPage | null> {
    return this.#parts.changedKeys?.()?.of({ group: this.#group, afterIndex, index }) ?? null;
  }

  receiveSnapshot(index: number): SnapshotWriter {
    const { kv } = this.#parts;
    const generation = generationAfter(this.#head.generation);
    const space = stateSpace(kv, this.#group, generation);
    const records = new StateWriter(kv, statePrefix(this.#group, generation));
    const cleared = this.cleared.then(() => clearBeside(kv, this.#group, this.#head.generation, () => false));
    this.cleared = cleared.catch(() => undefined); // write() hears of it.
    return {
      write: async (offset, bytes) => {
        await cleared;
        await records.write(offset, bytes);
      },
      finish: async () => {
        await cleared;
        records.finish();
        this.terms.note(index, 0);
        this.#head = { ...this.#head, staged: { generation, index } };
        kv.write([stateHeadWrite(this.#group, this.#head)]);
        await kv.flush({ sync: true });
      },
      activate: () => this.#activate({ generation, staged: null }, space, index),
      abort: () => undefined,
    };
  }

  get skip(): Skip | null {
    return readSkip(this.#parts.kv, this.#group);
  }

  beginSkip(skip: Skip): void {
    this.#parts.kv.write([skipWrite(this.#group, skip)]);
  }

  get floor(): LogPosition {
    return readFloor(this.#parts.kv, this.#group);
  }

  /** For a closed machine: the next one is empty if the log begins with the first entry then. */
  stageEmpty(floor: LogPosition): Promise<void> {
    this.#parts.kv.write([floorWrite(this.#group, floor)]);
    return this.receiveSnapshot(0).finish();
  }

  async #activate(head: StateHead, space: KeySpace, index: number): Promise<void> {
    const oldWitness = this.#witness;
    this.#witness = null;
    this.#dropMarks();
    this.deferred.clear();
    this.#cancelStore?.();
    this.#cancelStore = null;
    this.#head = head;
    this.#space = space;
    this.#state = this.#openState();
    this.#appliedIndex = appliedIn(space).index;
    this.#payloadTerms = appliedIn(space).terms;
    this.#storedIndex = this.#appliedIndex;
    if (this.#appliedIndex !== index)
      throw new CfsError("CORRUPT", `a snapshot of shard ${this.#group} for entry ${index} is of entry ${this.#appliedIndex}`);
    this.#parts.kv.write([stateHeadWrite(this.#group, head)]);
    this.wake();
    await Promise.all([oldWitness?.close(), this.#parts.kv.flush({ sync: true })]);
    this.#clearLater();
  }

  /** Returns the term of the committed entry that has this payload, or 0 when it is not known. */
  payloadTerm(index: number): number {
    this.deferred.catchUp();
    return this.#payloadTerms.termOf(index);
  }

  isPayloadInUse(index: number): boolean {
    // A deferred entry brings a payload of its own, or uses one that is in use already.
    if (index > this.#appliedIndex && index <= this.deferred.lastIndex) return true;
    const state = (): KvState => this.#stateSoFar;
    if (state().logRun(runOf(index)) !== null || this.watcher?.needsPayload(index) === true) return true;
    this.#witness ??= new PayloadWitness({ state, appliedIndex: () => this.#appliedIndex, logger: this.#parts.logger });
    return this.#witness.mayBeUsed(runOf(index));
  }

  /** The state goes to the store; the store is closed by its owner. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#dropMarks();
    while (this.#opening.size > 0) await Promise.allSettled(this.#opening);
    if (this.deferred.failure === null) this.deferred.catchUp();
    this.deferred.clear();
    this.store();
    this.#isClosed = true;
    this.wake();
    this.#cancelStore?.();
    await Promise.all([this.#witness?.close(), this.cleared, this.#space.flush({ sync: true })]);
  }
}

function replaced(): CfsError {
  return new CfsError("BUSY", "the state of the replica was replaced or closed");
}

/** What the record of the applied index says. */
interface AppliedRecord {
  readonly index: number;
  readonly terms: PayloadTerms;
}

function decodeApplied(bytes: Uint8Array | null): AppliedRecord {
  if (bytes === null) return { index: 0, terms: new PayloadTerms() };
  const reader = new ByteReader(bytes, "applied index");
  return { index: reader.varint(), terms: PayloadTerms.read(reader) };
}

function appliedIn(space: KeySpace): AppliedRecord {
  return decodeApplied(space.get(appliedKey));
}

/** It is the last record of a batch. */
function appliedAfter(writes: readonly KvWrite[]): AppliedRecord {
  const last = writes.at(-1);
  return decodeApplied(last?.key === appliedKey ? last.value : null);
}
