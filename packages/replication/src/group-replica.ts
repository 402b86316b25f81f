/**
 * One replica of one group: Raft, its durable log, its state, and who waits for it. The driver (multi-raft.ts) calls it in turns.
 *
 * A turn of a replica: collect (what must be written, what may be sent at once), the write that all groups share, finish (send the rest, apply,
 * answer). A Ready that carries parts of a snapshot is staged before the write and activated after it, aside from the turns of the others;
 * the log decides which state counts, so a crash at any point leaves the old state or the new one.
 */
import { assert, CfsError } from "@cfs/core";
import { defaultOptions, emptyConfiguration, entryKinds, isOlder, noFloor } from "raft-ts";
import type { Entry, HardState, LogPosition, Raft, Ready, SnapshotMeta, SoftState } from "raft-ts";
import { AppendPace } from "./append-pace.ts";
import type { ReaderQueue } from "./backlog/backlog-reader.ts";
import { CatchUp } from "./catch-up.ts";
import type { CatchUpCounts } from "./catch-up.ts";
import { decodeEnvelope } from "./envelope-format.ts";
import type { DriverRules } from "./driver-rules.ts";
import type { GroupEntries } from "./group-entries.ts";
import { noUpdate } from "./group-log.ts";
import type { GroupId, GroupUpdate } from "./group-log.ts";
import { LogCompaction } from "./log-compaction.ts";
import { PayloadDesk } from "./payload-desk.ts";
import type { PayloadBudget } from "./payload-desk.ts";
import type { PeerRanks } from "./payload-replicas.ts";
import type { PeerItem } from "./peers.ts";
import { raftStorage } from "./raft-storage.ts";
import type { MultiRaftListener, MultiRaftOptions, MultiRaftParts } from "./shard-options.ts";
import { bytesUpTo, isUnfinished, promptCheckpoint, skippableIndex, skipping } from "./skipped-entries.ts";
import type { SnapshotBudget } from "./snapshot-stream.ts";
import type { Standings } from "./standings.ts";
import type { StateBatch } from "./state-batch-format.ts";
import type { AppliedCommand, BatchFollower, SnapshotWriter, StateMachine } from "./state-machine.ts";
import { Waiters } from "./waiters.ts";

/** What one group does in a turn. */
export interface Work<Result> {
  readonly replica: GroupReplica<Result>;
  readonly ready: Ready | null;
  update: GroupUpdate;
  /** False when nothing must be durable before the turn goes on. */
  readonly mustWrite: boolean;
  /** What had to be written is. */
  isDurable: boolean;
  /** Its messages are sent. */
  isTaken: boolean;
}

export interface ReplicaParts<Result> {
  readonly driver: MultiRaftParts<Result>;
  readonly rules: DriverRules;
  readonly makeRaft: NonNullable<MultiRaftParts<Result>["makeRaft"]>;
  readonly options: MultiRaftOptions;
  readonly listener: MultiRaftListener;
  readonly snapshotBudget: SnapshotBudget;
  readonly readers: ReaderQueue;
  readonly sent: CatchUpCounts;
  readonly payloadBudget: PayloadBudget;
  readonly send: (group: GroupId, replica: number, item: PeerItem) => void;
  /** The group has something to do. */
  readonly wake: (replica: GroupReplica<Result>) => void;
  readonly fail: (reason: CfsError) => void;
  readonly ranks: PeerRanks;
  readonly standings: Standings;
}

/** Groups that follow the wakeful one wait so many times electionTicks longer before they elect somebody by themselves. */
const othersRank = 2;
/** This is time for two elections. */
const forsakenTicks = 100;
/** Each of so few voters may be the only survivor of a disaster, and keeps its whole log for that. */
const unskippedVotersMax = 3;

export class GroupReplica<Result> {
  readonly group: GroupId;
  readonly self: number;
  readonly raft: Raft;
  readonly desk: PayloadDesk;
  readonly pace: AppendPace;
  readonly catchUp: CatchUp<Result>;
  readonly waiters: Waiters<Result>;
  readonly deferred: BatchFollower | undefined;
  readonly #parts: ReplicaParts<Result>;
  readonly #entries: GroupEntries;
  readonly #machine: StateMachine<Result>;
  #soft: SoftState = { role: "follower", leader: 0, term: 0 };
  #appliedIndex: number;
  /** What changed in the hard state but need not be durable yet. */
  #lazyHardState: HardState | null = null;
  /** A stream whose leader went away stays here until the next one begins. */
  #incoming: SnapshotWriter | null = null;
  /** The state is being replaced. */
  isActivating = false;
  readonly #compaction: LogCompaction;
  #idleTicks = 0;
  /** The log has them already, though Raft has yet to hand them out. */
  #adopted: readonly Entry[] = [];
  /** What is being staged, written, applied or activated, in its order. */
  readonly underWay: Work<Result>[] = [];
  /** Woken meanwhile: to be looked at when that is done. */
  isWoken = false;
  isClosed = false;

  private constructor(parts: ReplicaParts<Result>, group: GroupId, entries: GroupEntries, machine: StateMachine<Result>) {
    this.group = group;
    this.self = parts.driver.placement.self(group);
    this.#parts = parts;
    this.#entries = entries;
    this.#machine = machine;
    this.#appliedIndex = machine.appliedIndex;
    this.catchUp = new CatchUp(parts, this, entries, machine);
    this.#compaction = new LogCompaction({
      ...parts,
      replica: this,
      entries,
      machine,
      log: parts.driver.log,
      onLeaving: (index) => this.catchUp.keep(index),
      wake: () => parts.wake(this),
    });
    this.pace = new AppendPace(this, parts.options);
    this.waiters = new Waiters(parts.rules, parts.options.readTicks);
    const lateBytes = group === parts.options.wakefulGroup ? Infinity : parts.options.skipBytes / 32;
    this.desk = new PayloadDesk(
      {
        group,
        self: this.self,
        entries,
        rules: parts.rules,
        crc32c: parts.driver.crc32c,
        read: (index) => parts.driver.log.readPayload(group, index),
        send: (replica, item) => parts.send(group, replica, this.catchUp.outgoing(item)),
        wake: () => this.#gateMoved(),
        budget: parts.payloadBudget,
        ranks: parts.ranks,
        peerOf: (replica) => parts.driver.placement.peerOf(group, replica),
      },
      { nearBytesMax: parts.options.payloadBytesMax, mateTicks: parts.options.mateTicks, lateBytes },
    );
    const { dataBytesMax } = parts.driver.log;
    const entryBytesMax = Math.min(parts.options.raft.entryBytesMax ?? dataBytesMax, dataBytesMax);
    const { wakefulGroup, raft } = parts.options;
    // The leader of that group appoints the other leaders at any moment, so they have no leases.
    const isAppointed = wakefulGroup !== null && this.group !== wakefulGroup;
    const settledTicks = Math.floor((raft.electionTicks ?? defaultOptions.electionTicks) / 2);
    const patience = isAppointed ? { rank: othersRank, readMode: "quorum" as const, settledTicks } : {};
    const { appliedIndex: applied, floor = noFloor } = machine;
    const options = { ...raft, ...patience, entryBytesMax, id: this.self, applied, floor, commitGate: true };
    const storage = raftStorage(entries, applied, this.catchUp.sources);
    this.raft = parts.makeRaft({ storage, random: parts.driver.random }, options);
    parts.standings.opened(this);
    this.desk.advance(this.#appliedIndex);
    this.deferred = machine.deferred;
    if (this.deferred !== undefined) this.deferred.onFailed = parts.fail;
    // Each node reads the state of the wakeful group all the time.
    if (group !== wakefulGroup) machine.onBatch = (make) => this.#share(make);
  }

  #share(make: () => StateBatch | null): void {
    if (this.isClosed || this.#soft.role !== "leader") return;
    this.pace.unsharedBytes = 0;
    const { progress, firstIndex } = this.raft.status();
    const followers = progress.filter(({ state, next }) => state === "replicate" && next >= firstIndex);
    const batch = followers.length === 0 ? null : make();
    if (batch === null) return;
    for (const { node } of followers) this.#parts.send(this.group, node, { type: "state", group: this.group, ...batch });
  }

  /** Sends the batch of all applied entries now, so that spare voters can skip those. */
  shareNow(): void {
    if (!this.isClosed && this.role === "leader" && this.desk.voters.length > unskippedVotersMax) this.#machine.store?.();
  }

  /** CORRUPT when state and log do not fit together. */
  static async open<Result>(parts: ReplicaParts<Result>, group: GroupId): Promise<GroupReplica<Result>> {
    const entries = parts.driver.log.groups.get(group);
    assert(entries !== undefined, "a group that is opened is in the log");
    const machine = await parts.driver.openMachine(group, entries.snapshot.index);
    const { appliedIndex } = machine;
    if (isUnfinished(machine.skip ?? null, entries, appliedIndex))
      await parts.driver.log.append([skipping({ ...noUpdate, group }, entries, appliedIndex)]);
    if (appliedIndex < entries.snapshot.index || appliedIndex > entries.lastIndex) {
      await machine.close();
      const log = `its log has ${entries.firstIndex} to ${entries.lastIndex}`;
      throw new CfsError("CORRUPT", `the state of group ${group} is at entry ${appliedIndex}, but ${log}: one of them was lost`);
    }
    return new GroupReplica(parts, group, entries, machine);
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  get role(): SoftState["role"] {
    return this.#soft.role;
  }

  get term(): number {
    return this.#soft.term;
  }

  get leader(): number {
    return this.#soft.leader;
  }

  /** A follower that has stored all it knows, with all payloads, up to an entry of its leader. */
  get isInStep(): boolean {
    if (this.isClosed || this.role !== "follower" || this.leader === 0 || this.underWay.length > 0) return false;
    if (this.raft.hasReady || this.raft.isQuiescent || this.raft.isUnsure || !this.waiters.isEmpty || this.catchUp.isFed) return false;
    const { lastIndex, hardState } = this.#entries;
    return hardState.term === this.term && this.#entries.term(lastIndex) === this.term && this.desk.heldIndex === lastIndex;
  }

  /** Raft has just got entries that native code has stored and acknowledged. */
  adopted(entries: readonly Entry[]): void {
    assert(this.raft.status().lastIndex === this.#entries.lastIndex, "Raft takes what was acknowledged");
    this.#adopted = entries;
    for (const { index } of entries) this.#compaction.payloadBytes += this.#entries.payloads.get(index)?.sizeBytes ?? 0;
  }

  isPayloadInUse(index: number): boolean {
    return this.isClosed || this.#machine.isPayloadInUse(index);
  }

  #gateMoved(): void {
    if (this.isClosed) return;
    this.#openGate();
    this.#parts.wake(this);
  }

  /** Entries are asked about by their names, which the log here knows of what is durable; for the rest the gate opens when it is written. */
  #openGate(): void {
    if (this.#soft.role !== "leader") return;
    const index = Math.min(this.desk.gateIndex, this.#entries.lastIndex);
    this.raft.openCommitGate(index, this.#entries.term(index) ?? 0);
  }

  /** This replica does not lead, and has seen no new entry for a long time, or is empty. */
  get isForsaken(): boolean {
    return this.#soft.role !== "leader" && (this.#idleTicks > forsakenTicks || (this.term === 0 && this.#voters().length === 0));
  }

  /** Something was asked of the group: it stays awake. */
  touched(): void {
    this.#idleTicks = 0;
  }

  tick(stretch: number): void {
    this.raft.tick(stretch);
    this.waiters.tick();
    this.catchUp.tick();
    const isUp = (replica: number): boolean => this.#parts.ranks.isUp(this.#parts.driver.placement.peerOf(this.group, replica));
    const isIdle = this.desk.nearBytes > 0 && this.underWay.length === 0 && this.raft.status().lastIndex === this.#entries.lastIndex;
    this.desk.tick(this.#soft.leader, isIdle);
    this.pace.tick();
    this.#idleTicks++;
    const { quiesceTicks, wakefulGroup } = this.#parts.options;
    // To wake a group costs as much as one round of heartbeats. Only ticks end a doubt.
    const isQuick = this.group !== (wakefulGroup ?? this.group) && this.desk.voters.length > 1 && !this.desk.doubtsMates;
    if (
      quiesceTicks > 0 &&
      this.#idleTicks >= (isQuick ? quiesceTicks / 4 : quiesceTicks) &&
      this.#soft.role === "leader" &&
      this.waiters.isEmpty &&
      this.desk.nearBytes === 0
    ) {
      const { progress } = this.raft.status();
      if (progress.length > 0 && this.group === wakefulGroup) return;
      this.raft.quiesce(progress.map(({ node }) => node).filter((node) => !isUp(node)));
    }
  }

  /** What is to be done now; null when nothing is. Messages that need not wait are sent. */
  collect(): Work<Result> | null {
    const ready = this.raft.ready();
    if (ready !== null) this.#begin(ready);
    let entries = ready?.entries ?? [];
    const hasAdopted = this.#adopted.length > 0;
    if (hasAdopted) {
      entries = entries.filter((entry, at) => entry !== this.#adopted[at]);
      this.#adopted = [];
    }
    if (entries.length > 0) this.desk.cut((entries[0] as Entry).index);
    const payloads = this.desk.payloadsFor(entries);
    const snapshot = this.#snapshotUpdate(ready);
    if (ready === null && payloads.length === 0 && snapshot === null) return null;
    const fresh = ready === null ? null : this.#parts.rules.hardStateToStore(ready);
    const hardState = fresh ?? this.#lazyHardState;
    const { term, vote } = this.#entries.hardState;
    const isUrgent = fresh !== null && (hasAdopted ? fresh.term !== term || fresh.vote !== vote : ready?.mustSync === true);
    const mustWrite = entries.length > 0 || payloads.length > 0 || snapshot !== null || isUrgent;
    this.#lazyHardState = mustWrite ? null : hardState;
    const update = { ...noUpdate, group: this.group, hardState: mustWrite ? hardState : null, snapshot, entries, payloads };
    return { replica: this, ready, update, mustWrite, isDurable: false, isTaken: false };
  }

  #begin(ready: Ready): void {
    this.#parts.standings.began(this, ready);
    if (ready.softState !== null) this.#roleChanged(ready.softState);
    else if (ready.entries.some(({ kind }) => kind === entryKinds.configuration)) this.desk.setVoters(this.#voters());
    if (ready.entries.length > 0 || ready.committed.length > 0) this.#idleTicks = 0;
    if (ready.hardState !== null) this.desk.announce(ready.hardState.commit);
    for (const message of ready.earlyMessages) this.desk.send(message);
    if (!this.#parts.rules.messagesWait()) for (const message of ready.messages) this.desk.send(message);
    if (!this.#parts.rules.applyWaits()) return this.#apply(ready.committed);
    // The leader waits for the write of a follower, and not for its state. So `finish` applies.
    if (this.#soft.role !== "follower" || ready.entries.length === 0) this.#apply(ready.committed.slice(0, this.#durableCount(ready)));
  }

  /** How many of the committed entries are in the log already: they need not wait for what comes with them. */
  #durableCount({ committed, snapshot }: Ready): number {
    const first = committed[0];
    // What is under way may hold some that come before these.
    if (first === undefined || snapshot !== null || first.index !== this.#appliedIndex + 1) return 0;
    const count = Math.min(committed.length, this.#entries.lastIndex - first.index + 1);
    const last = committed[count - 1];
    // The log may hold another entry there, which is about to be replaced. Where this one matches, so do those before it.
    return last !== undefined && this.#entries.term(last.index) === last.term ? count : 0;
  }

  #roleChanged(soft: SoftState): void {
    const wasLeader = this.#soft.role === "leader";
    const isNewTerm = soft.term !== this.#soft.term;
    this.#soft = soft;
    if (wasLeader && (soft.role !== "leader" || isNewTerm)) {
      this.waiters.forget(Number.MAX_SAFE_INTEGER);
      this.desk.follow();
      this.catchUp.closeReaders();
    }
    if (soft.role === "leader" && (!wasLeader || isNewTerm)) {
      this.desk.lead(this.#voters());
      this.catchUp.lead();
    }
    this.#parts.listener.onRole?.(this.group, soft);
  }

  #voters(): readonly number[] {
    const { voters, votersOutgoing } = this.raft.status().configuration;
    return [...new Set([...voters, ...votersOutgoing])];
  }

  #snapshotUpdate(ready: Ready | null): GroupUpdate["snapshot"] {
    const { rules } = this.#parts;
    const compaction = this.#compaction.take();
    if (ready !== null && ready.snapshot !== null) {
      return rules.storesSnapshot("installed") ? { how: "installed", meta: ready.snapshot } : null;
    }
    if (compaction === null || compaction.index <= this.#entries.snapshot.index) return null;
    return rules.storesSnapshot("compacted") ? { how: "compacted", meta: compaction } : null;
  }

  /** What the store must have before the log is written; null when that is nothing. */
  stage(work: Work<Result>): Promise<void> | null {
    const { ready, update } = work;
    if (ready === null) return null;
    if (ready.snapshotChunks.length > 0) return this.#stageSnapshot(ready);
    // A backlog comes as fast as this replica answers, and must not pile up before its store.
    if (this.catchUp.isFed && update.entries.length > 0) return this.#machine.whenRoom?.() ?? null;
    const { options, driver } = this.#parts;
    if (this.role !== "follower" || this.deferred === undefined || this.underWay.length > 1) return null;
    const index = this.deferred.coveredIndex(skippableIndex(this.#entries, ready, update));
    if (bytesUpTo(update.entries, index) < options.skipBytes / 2 || driver.log.room !== "enough") return null;
    return this.#voters().length > unskippedVotersMax ? this.#skip(work, ready.committed, index) : null;
  }

  async #skip(work: Work<Result>, committed: readonly Entry[], index: number): Promise<void> {
    this.#machine.beginSkip?.({ afterIndex: this.#entries.lastIndex, index, term: this.#entries.hardState.term });
    this.#apply(committed.filter((entry) => entry.index > this.#appliedIndex && entry.index <= index));
    const durableIndex = await promptCheckpoint(this.#machine, this.#parts.driver.clock);
    if (durableIndex > this.#entries.lastIndex) this.catchUp.keep(durableIndex, work.update.entries);
    work.update = skipping(work.update, this.#entries, durableIndex);
  }

  /** Stores parts of an incoming snapshot; when it is whole, it is durable but not in force. */
  async #stageSnapshot(ready: Ready): Promise<void> {
    for (const chunk of ready.snapshotChunks) {
      if (chunk.offset === 0) {
        this.#incoming?.abort();
        this.#incoming = this.#machine.receiveSnapshot(chunk.meta.index);
      }
      assert(this.#incoming !== null, "a snapshot begins with its first byte");
      await this.#incoming.write(chunk.offset, chunk.bytes);
    }
    if (ready.snapshot !== null) await this.#incoming?.finish();
  }

  /** The log says that the staged snapshot is the state now. */
  async activate(meta: SnapshotMeta): Promise<void> {
    assert(this.#incoming !== null, "what is activated was staged");
    this.isActivating = true;
    // The state that it makes durable is about to be another.
    await this.#compaction.running;
    await this.#incoming.activate();
    this.#incoming = null;
    this.isActivating = false;
    assert(this.#machine.appliedIndex === meta.index, "the state is the snapshot's");
    this.#appliedIndex = meta.index;
    this.waiters.forget(meta.index);
    this.#parts.listener.onSnapshotInstalled?.(this.group, meta);
  }

  /** Everything of the work is durable: what had to wait for that is sent. */
  send({ ready, update }: Work<Result>): void {
    for (const { bytes } of update.payloads) this.#compaction.payloadBytes += bytes.length;
    this.desk.advance(ready?.committed.at(-1)?.index ?? this.#appliedIndex);
    if (ready !== null && this.#parts.rules.messagesWait()) for (const message of ready.messages) this.desk.send(message);
  }

  /** What can be sent and finished now: all that is durable, and nothing before it is not. */
  takeDurable(): readonly Work<Result>[] {
    const done: Work<Result>[] = [];
    for (const work of this.underWay) {
      if (!work.isDurable || this.isClosed) break;
      if (!work.isTaken) done.push(work);
      work.isTaken = true;
    }
    return done;
  }

  /** Applies, answers, and confirms to Raft. */
  finish(work: Work<Result>): void {
    assert(work === this.underWay[0], "what is under way ends in its order");
    this.underWay.shift();
    const { ready } = work;
    if (ready !== null) {
      this.#apply(ready.committed.slice(Math.max(0, this.#appliedIndex + 1 - (ready.committed[0]?.index ?? 0))));
      this.raft.advance(ready);
      for (const { context, index } of ready.reads) this.waiters.readAnswered(context, index, this.#appliedIndex);
      for (const context of ready.readsRefused) this.waiters.readRefused(context);
      this.#openGate();
    }
    if (this.#compaction.isDue) this.compact();
  }

  #apply(committed: readonly Entry[]): void {
    const last = committed.at(-1);
    if (last === undefined) return;
    const commands: AppliedCommand[] = [];
    for (const { index, term, kind, data } of committed) {
      this.#machine.terms?.note(index, term);
      if (kind !== entryKinds.command) continue;
      const { command, payload } = decodeEnvelope(data);
      commands.push({ index, term, command, payloadBytes: payload?.sizeBytes ?? null });
    }
    const isDeferred = this.#soft.role === "follower" && this.waiters.isEmpty && this.deferred?.defer(commands, last.index) === true;
    const results = isDeferred ? [] : this.#machine.apply(commands, last.index);
    assert(isDeferred || results.length === commands.length, "every command has a result");
    this.#appliedIndex = last.index;
    let at = 0;
    for (const entry of committed) {
      this.waiters.applied(entry, entry.kind === entryKinds.command ? (results[at++] as Result) : null);
    }
    this.waiters.advanced(this.#appliedIndex);
  }

  /** Entries in memory that will not go by a checkpoint which is under way. */
  get keptBytes(): number {
    return this.#compaction.running === null ? this.#entries.sizeBytes : 0;
  }

  compact(): void {
    if (!this.isClosed && !this.isActivating && this.#appliedIndex !== this.#entries.snapshot.index) this.#compaction.start();
  }

  /** What is not durable yet but would spare the next start some work. */
  lastUpdate(): GroupUpdate | null {
    const hardState = this.#lazyHardState;
    return hardState === null || this.isClosed ? null : { ...noUpdate, group: this.group, hardState };
  }

  /** Returns what empties the log, or null while the replica works or knows something newer than the floor. */
  releaseUpdate(floor: LogPosition): GroupUpdate | null {
    const { lastIndex: index, hardState: held } = this.#entries;
    const isBusy = this.isClosed || this.raft.isLeader || this.underWay.length > 0;
    const known = [{ index, term: this.#entries.term(index) ?? 0 }, this.#machine.floor ?? noFloor];
    if (isBusy || index === 0 || known.some((position) => isOlder(floor, position))) return null;
    const hardState = held.term < floor.term ? { term: floor.term, vote: 0, commit: 0 } : { ...held, commit: 0 };
    const meta = { index: 0, term: 0, configuration: emptyConfiguration };
    return { ...noUpdate, group: this.group, isRemoved: true, hardState, snapshot: { how: "installed", meta } };
  }

  async close(reason: CfsError): Promise<void> {
    if (this.isClosed) return;
    this.isClosed = true;
    this.waiters.fail(reason);
    this.desk.close();
    this.catchUp.closeReaders();
    await this.#compaction.running;
    this.#incoming?.abort();
    await this.#machine.close();
  }
}
