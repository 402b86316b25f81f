/**
 * The multi-group driver: runs the replicas of hundreds of Raft groups on one node.
 *
 * A turn takes what every group that has something to do wants, makes one write of it (GroupLog), sends one batch to each peer, applies, and
 * begins again while there is more. What comes in meanwhile goes into the next turn. A group that is quiescent has no part in turns or
 * ticks; without awake groups there is no timer.
 *
 * Invariants: a message that depends on something durable is sent, and a command applied, only after the write that holds it is done. A
 * failed write or state ends everything: nothing is answered any more. Order: style of raft-ts (`Ready`); thesis, section 10.2.
 */
import { assert, CfsError, SteadyClock, stretchOf } from "@cfs/core";
import { isSound, Raft } from "raft-ts";
import type { Configuration, ConfigurationChange, LogPosition, ProgressStatus } from "raft-ts";
import { AppendUrgency } from "./append-urgency.ts";
import type { CatchUpCounts } from "./catch-up.ts";
import { closeReplicas } from "./close-replicas.ts";
import { EntryTraces } from "./entry-traces.ts";
import { encodeEnvelope } from "./envelope-format.ts";
import { LogMemory } from "./compact-longest.ts";
import { standardRules } from "./driver-rules.ts";
import { noUpdate } from "./group-log.ts";
import type { GroupId, PayloadReader } from "./group-log.ts";
import { GroupReplica } from "./group-replica.ts";
import type { ReplicaParts } from "./group-replica.ts";
import { Inbox } from "./inbox.ts";
import { LentGroups } from "./lent-groups.ts";
import { Outbox } from "./outbox.ts";
import { PeerRanks } from "./payload-replicas.ts";
import type { PeerId, PeerItem } from "./peers.ts";
import { multiRaftDefaults } from "./shard-options.ts";
import type { GroupStatus, MultiRaftListener, MultiRaftOptions, MultiRaftParts } from "./shard-options.ts";
import { SnapshotBudget } from "./snapshot-stream.ts";
import { Standings } from "./standings.ts";
import { Ticker } from "./ticker.ts";
import { Turns } from "./turns.ts";
import { interruptible, taken } from "./waiters.ts";
import type { Applied, CallOptions, ProposeOptions } from "./waiters.ts";

export class MultiRaft<Result> {
  readonly sent: CatchUpCounts = { backlogBytes: 0, copyBytes: 0, bytesByReplica: new Map() };
  readonly standings: Standings = new Standings((act) => this.#changeAll(act));
  readonly #parts: MultiRaftParts<Result>;
  readonly #options: MultiRaftOptions;
  readonly #listener: MultiRaftListener;
  readonly #replicaParts: ReplicaParts<Result>;
  readonly #inbox: Inbox<Result>;
  readonly #lent: LentGroups<Result>;
  readonly #outbox: Outbox;
  readonly #urgency: AppendUrgency = new AppendUrgency();
  readonly #traces: EntryTraces = new EntryTraces();
  readonly #turns: Turns<Result>;
  readonly #ticker: Ticker;
  readonly #groups: Map<GroupId, GroupReplica<Result>> = new Map();
  /** Asked for and not open yet. */
  readonly #creating: Set<GroupId> = new Set();
  readonly #awake: Set<GroupReplica<Result>> = new Set();
  readonly #ranks: PeerRanks = new PeerRanks();
  readonly #logMemory: LogMemory = new LogMemory(this.#awake);
  #state: "open" | "broken" | "closing" | "closed" = "open";
  #broken: CfsError | null = null;
  #closing: Promise<void> | null = null;
  #reclaim: Promise<void> | null = null;

  private constructor(parts: MultiRaftParts<Result>, options: MultiRaftOptions, listener: MultiRaftListener) {
    assert(!(parts.clock instanceof SteadyClock), "leases are measured by a clock that goes on while this process stands still");
    this.#parts = parts;
    this.#options = options;
    this.#listener = listener;
    const onLate = (group: GroupId, sizeBytes: number): void => {
      if (sizeBytes >= options.skipBytes && this.#state === "open") this.#groups.get(group)?.shareNow();
    };
    this.#outbox = new Outbox({ peers: parts.peers, clock: parts.clock, onLate }, options.appendWaitMs);
    this.#ticker = new Ticker(
      {
        clock: parts.clock,
        isAnyAwake: () => this.#awake.size > 0,
        loneRole: () => this.#loneRole(),
        give: (leaderTicks, otherTicks, mayWait) => this.#tick(leaderTicks, otherTicks, mayWait),
      },
      options,
    );
    this.#turns = new Turns({
      log: parts.log,
      clock: parts.clock,
      outbox: this.#outbox,
      standings: this.standings,
      traces: this.#traces,
      schedule: parts.schedule ?? queueMicrotask,
      scheduleNow: parts.scheduleNow ?? parts.schedule ?? queueMicrotask,
      turnBytesMax: options.turnBytesMax,
      onWritten: (groupCount, durationMs) => listener.onWritten?.(groupCount, durationMs),
      onCollected: (replica) => {
        if (replica.raft.isQuiescent) this.#awake.delete(replica);
      },
      onIdle: () => this.#lent.lend(),
      onSnapshotStored: () => this.#startReclaim(),
      fail: (reason) => this.#fail(reason),
    });
    const wake = (replica: GroupReplica<Result>, isHeartbeat?: boolean): void => this.#wake(replica, isHeartbeat);
    const shared = { ranks: this.#ranks, standings: this.standings, wake };
    this.#inbox = new Inbox({ ...shared, logger: parts.logger, traces: this.#traces, turns: this.#turns });
    this.#lent = new LentGroups({ ...parts, take: (from, item) => this.#take(from, item) });
    this.#replicaParts = {
      driver: parts,
      rules: parts.rules ?? standardRules,
      makeRaft: parts.makeRaft ?? ((raftParts, raftOptions) => new Raft(raftParts, raftOptions)),
      options,
      listener,
      snapshotBudget: new SnapshotBudget(parts.clock, options.snapshotBytesPerSecond),
      readers: [],
      sent: this.sent,
      payloadBudget: { usedBytes: 0, bytesMax: options.nodePayloadBytesMax },
      send: (group, replica, item) => this.#send(group, replica, item),
      fail: (reason) => this.#fail(reason),
      ...shared,
    };
  }

  /** Opens every group that the log knows. */
  static async open<Result>(
    parts: MultiRaftParts<Result>,
    options: Partial<MultiRaftOptions> = {},
    listener: MultiRaftListener = {},
  ): Promise<MultiRaft<Result>> {
    const driver = new MultiRaft(parts, { ...multiRaftDefaults, ...options }, listener);
    try {
      for (const group of parts.log.groups.keys()) await driver.#openGroup(group);
      return driver;
    } catch (reason) {
      await driver.close();
      throw reason;
    }
  }

  get groups(): readonly GroupId[] {
    return [...this.#groups.keys()];
  }

  /** Of groups that have timers running. */
  get awakeCount(): number {
    return this.#awake.size;
  }

  /** No group of this node has had other work than heartbeats for a while. */
  get isResting(): boolean {
    return this.#ticker.isResting;
  }

  get awakeGroups(): readonly GroupId[] {
    return [...this.#awake].map(({ group }) => group);
  }

  /** Of the log, since the start. */
  get writes(): Readonly<Turns<Result>["writes"]> {
    return this.#turns.writes;
  }

  get ranks(): Pick<PeerRanks, "isUp" | "noteLate"> {
    return this.#ranks;
  }

  /** Why nothing goes on, or null. */
  get broken(): CfsError | null {
    return this.#broken;
  }

  status(group: GroupId): GroupStatus {
    const replica = this.#group(group);
    const entries = this.#parts.log.groups.get(group);
    const lastTerm = entries?.term(entries.lastIndex) ?? 0;
    const { appliedIndex, desk } = replica;
    return { ...replica.raft.status(), appliedIndex, mates: desk.mates, heldIndex: desk.heldIndex, lastTerm };
  }

  /** Estimates what a member of a group that this node leads has yet to get. */
  lackingBytes(group: GroupId, member: ProgressStatus): number {
    return this.#group(group).catchUp.lackingBytes(member);
  }

  /** A replica of a new group, with the group's first configuration; without voters where it joins a group that others began. */
  async createGroup(group: GroupId, configuration: Configuration): Promise<void> {
    this.#checkOpen();
    if (!isSound(configuration)) throw new CfsError("INVALID", `the first configuration of group ${group} contradicts itself`);
    const isHere = this.#groups.has(group) || this.#parts.log.groups.has(group) || this.#creating.has(group);
    if (isHere) throw new CfsError("EXISTS", `group ${group} is here already`);
    // Two calls at once must not make two replicas of one number.
    this.#creating.add(group);
    try {
      await this.#parts.log.append([{ ...noUpdate, group, snapshot: { how: "installed", meta: { index: 0, term: 0, configuration } } }]);
      await this.#openGroup(group);
    } finally {
      this.#creating.delete(group);
    }
  }

  /**
   * Empties a replica that has left its group. Returns false when that is not possible now.
   * `stage` makes the floor and an empty snapshot of index 0 durable. Then the log decides, as for any snapshot.
   */
  async release(group: GroupId, floor: LogPosition, stage: () => Promise<void>): Promise<boolean> {
    const replica = this.#group(group);
    const update = replica.releaseUpdate(floor);
    if (update === null || this.#state !== "open") return false;
    this.#awake.delete(replica);
    const work = replica.close(new CfsError("AGAIN", `this node has left group ${group}`)).then(async () => {
      await stage();
      await this.#turns.writeAside(update);
      await this.#openGroup(group);
      this.#startReclaim();
    });
    this.#turns.runAside(work);
    await work;
    return true;
  }

  async #openGroup(group: GroupId): Promise<void> {
    const replica = await GroupReplica.open(this.#replicaParts, group);
    if (this.#state !== "open") return replica.close(this.#closedError());
    this.#groups.set(group, replica);
    this.#wake(replica);
  }

  /**
   * Resolves with the state machine's result when the command is applied here. AGAIN: not taken, or not committed; `details.leader` names the
   * leader where it is known. TIMED_OUT: leadership was lost, and the command may still take effect. It copies the command and keeps the payload.
   */
  propose(group: GroupId, command: Uint8Array, payload: Uint8Array | null = null, options: ProposeOptions = {}): Promise<Applied<Result>> {
    return interruptible(options, () => {
      const replica = this.#ready(group);
      const sizeBytes = payload?.length ?? 0;
      if (sizeBytes > this.#parts.log.dataBytesMax)
        throw new CfsError("TOO_BIG", `a payload of ${sizeBytes} bytes is above ${this.#parts.log.dataBytesMax}, which the log takes`);
      if (payload !== null && options.isAdmitted !== true) this.admit(group, sizeBytes);
      const head = payload === null ? null : { sizeBytes, crc: this.#parts.crc32c(payload) };
      const result = taken(group, replica.raft.propose(encodeEnvelope({ command, payload: head })));
      if (payload !== null) replica.desk.propose({ index: result.index, term: result.term, bytes: payload });
      this.#turns.noteProposal(replica);
      this.#lent.noteProposal();
      replica.pace.proposed(result.index, command.length, sizeBytes, options.isPlain === true || this.#isSpare(replica));
      return this.#proposed(replica, result, command.length + sizeBytes);
    });
  }

  /** A full log refuses only payloads, because they leave it by other commands. */
  admit(group: GroupId, payloadBytes: number): void {
    if (this.#parts.log.isFull) throw new CfsError("AGAIN", "the group log is full: it waits for data to be packed");
    if (!this.#group(group).desk.hasRoom(payloadBytes)) throw new CfsError("AGAIN", `group ${group} has too many payloads on their way`);
  }

  /** False: a proposal with so much payload should wait for room. Without payload, ask with 0. */
  hasRoom(group: GroupId, payloadBytes: number): boolean {
    const { log } = this.#parts;
    return log.room === "enough" && !log.isFull && this.#group(group).desk.hasRoom(payloadBytes);
  }

  /** Makes the state of the group durable and lets the log before it go, also when the log is short. */
  compact(group: GroupId): void {
    this.#group(group).compact();
  }

  /** Resolves when the change is applied here; a joint change goes on by itself after that. */
  changeConfiguration(group: GroupId, change: ConfigurationChange, options: CallOptions = {}): Promise<Applied<Result>> {
    return interruptible(options, () => {
      const replica = this.#ready(group);
      const result = taken(group, replica.raft.proposeConfiguration(change));
      replica.pace.proposed(result.index, 0, 0, false);
      return this.#proposed(replica, result);
    });
  }

  #proposed(replica: GroupReplica<Result>, { index, term }: { index: number; term: number }, sizeBytes = 0): Promise<Applied<Result>> {
    const applied = replica.waiters.proposed(index, term);
    this.#traces.proposed(replica.group, index, sizeBytes, applied);
    replica.touched();
    this.#wake(replica);
    return applied;
  }

  /** Resolves with the applied index when the state here is at least as new as everything that was answered before the call. */
  readIndex(group: GroupId, options: CallOptions = {}): Promise<number> {
    return interruptible(options, () => {
      const replica = this.#ready(group);
      this.#payTicks();
      const context = replica.waiters.newContext();
      const result = replica.raft.readIndex(context);
      if (!result.ok)
        throw new CfsError("AGAIN", `group ${group} cannot confirm a read: ${result.reason}`, { details: { reason: result.reason } });
      const answered = replica.waiters.read(context);
      replica.touched();
      this.#wake(replica, true);
      return answered;
    });
  }

  /** True: nobody else can lead the group now, so this state is the newest. Needs lease mode. */
  holdsLease(group: GroupId): boolean {
    if (this.#state !== "open") return false;
    this.#payTicks();
    return this.#group(group).raft.holdsLease;
  }

  /** Changes who leads the group. */
  steer<T>(
    group: GroupId,
    act: (raft: Pick<Raft, "campaign" | "doubtLeader" | "nominate" | "resign" | "setRank" | "status" | "transferLeadership">) => T,
  ): T {
    const replica = this.#group(group);
    this.#ticker.stir();
    const result = act(replica.raft);
    this.#wake(replica);
    return result;
  }

  campaign(group: GroupId): void {
    this.steer(group, (raft) => raft.campaign());
  }

  /** Leadership goes to that replica as soon as it has everything; false when that cannot be. */
  transferLeadership(group: GroupId, to: number): boolean {
    return this.steer(group, (raft) => raft.transferLeadership(to));
  }

  readPayload(group: GroupId, index: number, term = 0): Promise<Uint8Array> {
    return this.#parts.log.readPayload(group, index, term);
  }

  /** Lends those of many entries, in any order; neighbours come with one read. */
  readPayloads(group: GroupId, indexes: readonly number[], terms: readonly number[], use: PayloadReader): Promise<void> {
    return this.#parts.log.readPayloads(group, indexes, terms, use);
  }

  /** What membership says of a node: groups that sleep wake where it matters. */
  setPeerUp(peer: PeerId, isUp: boolean): void {
    if (this.#ranks.isUp(peer) === isUp) return;
    this.#ranks.setUp(peer, isUp);
    for (const replica of this.#groups.values()) {
      if (!replica.raft.isQuiescent) continue;
      // Asked of the core: what the replica took from its last Ready is older while it waits for its drive.
      const { leader } = replica.raft.status();
      const isOwnLeader = leader === replica.self;
      const isLeaders = leader !== 0 && this.#parts.placement.peerOf(replica.group, leader) === peer;
      if (isUp ? !isOwnLeader : !isLeaders) continue;
      replica.raft.wake();
      replica.touched();
      this.#wake(replica);
    }
  }

  #changeAll(act: (raft: Raft) => void): void {
    this.#lent.recall();
    for (const replica of this.#groups.values()) {
      act(replica.raft);
      if (replica.raft.hasReady) this.#wake(replica);
    }
  }

  /** A batch from a peer; in any order, any number of times. An item that is CORRUPT is dropped and logged. */
  receive(from: PeerId, batch: readonly PeerItem[]): void {
    if (this.#state !== "open") return;
    // A follower's read may be among it.
    this.#payTicks();
    for (const item of batch) this.#take(from, item);
    // What waited for this (appends whose payloads enough nodes have now) need not wait for a slow drive here.
    this.#outbox.flush();
  }

  #take(from: PeerId, item: PeerItem): void {
    const replica = this.#groups.get(item.group);
    if (replica === undefined) return;
    if (replica.isClosed) return;
    this.#lent.recall(replica);
    this.#inbox.take(replica, from, item);
    const hasEntries = item.type === "raft" && item.message.type === "append" && item.message.entries.length > 0;
    if (hasEntries) this.#turns.noteAppend();
    if (hasEntries && this.#isSpare(replica)) this.#lent.note(replica);
  }

  #send(group: GroupId, replica: number, item: PeerItem): void {
    const peer = this.#parts.placement.peerOf(group, replica);
    const desk = this.#groups.get(group)?.desk;
    const facts = { voters: desk?.voters ?? [], quorum: desk?.quorum ?? [], isWakeful: group === this.#options.wakefulGroup };
    if (peer === null) return;
    if (!this.#traces.isEmpty) for (const trace of this.#traces.before(item)) this.#outbox.put(peer, trace, true);
    this.#outbox.put(peer, item, this.#urgency.mayWait(item, facts));
  }

  #group(group: GroupId): GroupReplica<Result> {
    const replica = this.#groups.get(group);
    if (replica === undefined) throw new CfsError("NOT_FOUND", `group ${group} has no replica on this node`);
    this.#lent.recall(replica);
    return replica;
  }

  /** The group, when it may take new work. */
  #ready(group: GroupId): GroupReplica<Result> {
    this.#checkOpen();
    if (this.#parts.log.room !== "enough") throw new CfsError("AGAIN", "the drive of the group log has no free space");
    return this.#group(group);
  }

  #checkOpen(): void {
    if (this.#state !== "open") throw this.#closedError();
  }

  #closedError(): CfsError {
    return this.#broken ?? new CfsError("BAD_HANDLE", "the shard driver is closed");
  }

  #wake(replica: GroupReplica<Result>, isHeartbeat = false): void {
    if (this.#state !== "open" || replica.isClosed) return;
    this.#lent.recall(replica);
    if (!isHeartbeat || replica.group !== this.#options.wakefulGroup) this.#ticker.stir();
    if (!replica.raft.isQuiescent) this.#awake.add(replica);
    this.#turns.add(replica);
    this.#ticker.watch();
  }

  #startReclaim(): void {
    if (this.#reclaim !== null || this.#state !== "open") return;
    this.#reclaim = this.#parts.log
      .reclaim((group, index) => this.#groups.get(group)?.isPayloadInUse(index) ?? true)
      .catch((reason: unknown) => this.#fail(reason))
      .finally(() => {
        this.#reclaim = null;
      });
  }

  #payTicks(): void {
    if (this.#replicaParts.rules.paysTicks()) this.#ticker.pay();
  }

  #loneRole(): "leader" | "follower" | null {
    const [only] = this.#awake;
    if (this.#awake.size !== 1 || only?.group !== this.#options.wakefulGroup || only.leader === 0) return null;
    if (only.underWay.length > 0 || !only.waiters.isEmpty || this.#parts.log.isFull) return null;
    return only.role === "leader" || only.role === "follower" ? only.role : null;
  }

  #tick(leaderTicks: number, otherTicks: number, mayWait = false): void {
    const [{ isFull }, stretch] = [this.#parts.log, stretchOf(this.#parts)];
    if (otherTicks > 0) this.#lent.tick();
    for (const replica of this.#awake) {
      // Fewer ticks only make a follower wait longer before an election.
      if (this.#lent.has(replica)) continue;
      const hasLease = replica.role === "leader" && !this.#isSpare(replica);
      for (let count = hasLease ? leaderTicks : otherTicks; count > 0; count--) replica.tick(stretch);
      if (isFull) replica.compact();
      if (mayWait && replica.raft.holdsLease) continue;
      if (replica.raft.hasReady) this.#turns.add(replica);
      else if (replica.raft.isQuiescent || (replica.isForsaken && this.#isSpare(replica))) this.#awake.delete(replica);
    }
    this.#logMemory.look(this.#groups.values(), this.#options.nodeCompactBytes);
    this.#turns.schedule();
    if (this.#parts.log.fileCount > 1) this.#startReclaim();
  }

  /** The leader of the wakeful group appoints the other leaders, so their followers need no timers. */
  #isSpare({ group }: GroupReplica<Result>): boolean {
    return group !== (this.#options.wakefulGroup ?? group);
  }

  #fail(reason: unknown): void {
    if (this.#state !== "open") return;
    this.#state = "broken";
    this.#turns.stop();
    this.#lent.recall();
    const error = reason instanceof CfsError ? reason : new CfsError("IO", "the shard driver failed", { cause: reason });
    this.#broken = error;
    this.#ticker.stop();
    for (const replica of this.#groups.values()) replica.waiters.fail(error);
    this.#parts.logger.error("the shard driver stopped", { reason: error.message });
    this.#listener.onBroken?.(error);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #close(): Promise<void> {
    const wasOpen = this.#state === "open";
    this.#state = "closing";
    this.#lent.recall();
    this.#ticker.stop();
    await this.#turns.close();
    this.#outbox.endWait();
    await this.#reclaim;
    const problems = await closeReplicas([...this.#groups.values()], wasOpen ? this.#parts.log : null, this.#closedError());
    this.#groups.clear();
    this.#awake.clear();
    this.#state = "closed";
    if (problems.length > 0) throw new AggregateError(problems, "the shard driver did not close cleanly");
  }
}
