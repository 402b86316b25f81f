/**
 * The commands of a session from when they leave its queue (command-queue.ts) until they are
 * applied, and the requests that wait for them.
 *
 * Invariant: the sequence numbers that reach the logs have no gap, so a command that is rejected
 * here leaves an entry that says so.
 */
import { assert, CfsError, errnoByCode, Fifo, withinSpan } from "@cfs/core";
import type { ClientId, Span } from "@cfs/core";
import { homeShardOf, isAtimeUpdate, mayNameDirectory, mayNeedOthers, withoutVia } from "@cfs/namespace";
import type { ClientCommand, Command, GroupMember, Outcome, Write } from "@cfs/namespace";
import type { PayloadPool } from "@cfs/rpc";
import { hasPayload, writesOf } from "../format/allotment-format.ts";
import type { NumberedWrite } from "../format/allotment-format.ts";
import type { Committed, OnApplied, Proposal, PushedSegment, SegmentWriter, ShardLog, ShardLogs, Space, StoredSegment } from "./ports.ts";
import { logAt, openSessionIn } from "./shard-logs.ts";
import type { UnlinkedFiles } from "./unlinked-files.ts";
import { fullError } from "./write-space.ts";
import type { WriteSpace } from "./write-space.ts";

export interface CommandQueueParts {
  readonly shards: ShardLogs;
  readonly unlinked: UnlinkedFiles;
  readonly writer: SegmentWriter;
  readonly space: Space;
  /** The memory of received payloads. */
  readonly pool: PayloadPool;
  readonly onApplied: OnApplied;
}

export interface CommandQueueEvents {
  /** Everything up to `seq` is applied and durable. */
  onDurable(seq: number): void;
  readonly onRejected: (seq: number, command: ClientCommand, error: CfsError) => void;
  /** The queue cannot go on: the session ends. */
  onFailed(error: CfsError): void;
  /** `queuedBytes` has fallen. */
  onRoom(): void;
  /** The span of a sampled command among these numbers. */
  readonly spanOf: (firstSeq: number, lastSeq: number) => Span | null;
}

interface ProposalEvents extends CommandQueueEvents {
  /** A log has not taken an entry. */
  onLost(reason: unknown): void;
  giveBack(payload: Uint8Array): void;
}

/** An entry on its way. */
interface Sent {
  readonly seq: number;
  state: "sent" | "applied" | "lost";
}

/** An entry that is about to be proposed, and who hears how that ends. */
interface Sending {
  readonly proposal: Proposal;
  readonly settled: (committed: Committed) => void;
  readonly lost: (reason: unknown) => void;
}

/** A request that waits for proposals: it is answered when so many have been applied. */
interface Barrier {
  readonly count: number;
  readonly answer: () => void;
}

export class Proposals {
  readonly #parts: CommandQueueParts;
  readonly #clientId: ClientId;
  readonly #space: WriteSpace;
  readonly #events: ProposalEvents;
  readonly #barriers: Fifo<Barrier> = new Fifo();
  /** In their order; those of different shards are applied in any. */
  readonly #sent: Fifo<Sent> = new Fifo();
  /** The last number that went to each shard. */
  readonly #lastSeqs: Map<ShardLog, number> = new Map();
  #proposedCount = 0;
  /** Proposals up to the last one that changes more than an access time. */
  #changeCount = 0;
  /** Proposals up to the last one that may give a name to a directory. */
  #directoryCount = 0;
  /** Without one before them that is not applied. */
  #appliedCount = 0;
  /** Applied, and not reported yet. */
  #durableSeq = 0;
  /** Nothing is durable from there on: the client sends it again. */
  isAnyLost = false;
  #isReporting = false;

  constructor(parts: CommandQueueParts, clientId: ClientId, space: WriteSpace, events: ProposalEvents) {
    this.#parts = parts;
    this.#clientId = clientId;
    this.#space = space;
    this.#events = events;
  }

  get isAnyOpen(): boolean {
    return this.#sent.length > 0;
  }

  homeOf(command: ClientCommand): ShardLog {
    const { shards } = this.#parts;
    return logAt(shards, homeShardOf(command, shards.list.length));
  }

  whenApplied(answer: () => void, passesAtimes = false): void {
    const count = passesAtimes && this.#barriers.length === 0 ? this.#changeCount : this.#proposedCount;
    if (this.#appliedCount >= count) answer();
    else this.#barriers.push({ count, answer });
  }

  allApplied(): Promise<void> {
    return new Promise((resolve) => this.whenApplied(resolve));
  }

  /** Null when the shard has the session of the client, and that of the next user of a file. */
  openSessions(command: ClientCommand): Promise<unknown> | null {
    const log = this.homeOf(command);
    const own = this.#lastSeqs.has(log) ? null : openSessionIn(log, this.#clientId);
    if (own !== null || command.type !== "reap") return own;
    const logged = this.#parts.unlinked.commandFor(command, this.#clientId);
    return logged.type === "handOver" ? openSessionIn(log, logged.clientId) : null;
  }

  /** The steps of a command that is sent again would destroy what was written behind it. */
  isApplied({ seq, command }: { readonly seq: number; readonly command: ClientCommand }): boolean {
    return seq <= (this.homeOf(command).state.session(this.#clientId)?.seq ?? 0);
  }

  mayNeedOthers(command: ClientCommand): boolean {
    const { list } = this.#parts.shards;
    return list.length > 1 && mayNeedOthers(this.homeOf(command).state, command, list.length, this.#directoryCount > this.#appliedCount);
  }

  propose(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
    const { unlinked, onApplied } = this.#parts;
    if (payload && !this.#space.tryTake([command as Write])) return this.reject(seq, command, payload, fullError());
    const rejected = (errno: number): void => this.#failed(seq, command, errno);
    const log = this.homeOf(command);
    this.#noteDirectory(log, command);
    const logged = unlinked.commandFor(command, this.#clientId);
    this.#send(log, { seq, command: logged }, payload, rejected, (entryIndex) => {
      if (logged.type !== "handOver") return onApplied(command, entryIndex, this.#clientId);
      unlinked.passOn(logged.ino, logged.clientId).catch((reason: unknown) => this.#events.onFailed(CfsError.from(reason)));
    });
  }

  proposeSegment(writes: readonly NumberedWrite[], { segment, extents }: StoredSegment, onRejected?: () => void): void {
    const placed = writes.map(({ command }, index): Write => ({
      ...command,
      source: { kind: "extents", extents: extents[index] ?? [] },
    }));
    const { seq, command } = writes.at(-1) as NumberedWrite;
    const log = this.homeOf(command);
    const rejected = (errno: number): void => {
      const error = CfsError.fromErrno(errno, `the state rejected segment ${segment.id}`);
      if (log.state.segment(segment.id) === null) onRejected?.();
      for (const write of writes) this.#events.onRejected(write.seq, write.command, error);
    };
    const applied = (entryIndex: number): void => placed.forEach((write) => this.#parts.onApplied(write, entryIndex, this.#clientId));
    this.#send(log, { seq, firstSeq: writes[0]?.seq, command: { type: "writeSegment", segment, writes: placed } }, null, rejected, applied);
  }

  /** A segment of a mount. */
  proposePacked(members: readonly GroupMember[], pushed: PushedSegment): void {
    const writes = writesOf(members);
    if (writes.length === members.length) return this.proposeSegment(writes, pushed, () => pushed.free());
    const { seq, command: last } = members.at(-1) as GroupMember;
    const log = this.homeOf(last);
    let piece = 0;
    const placed = members.map((member): GroupMember => {
      const { command } = member;
      this.#noteDirectory(log, command);
      if (!hasPayload(command)) return member;
      return { seq: member.seq, command: { ...command, source: { kind: "extents", extents: pushed.extents[piece++] ?? [] } } };
    });
    const applied = (entryIndex: number, { errnos = [] }: Outcome): void => {
      assert(errnos.length === placed.length, "each member of a group has an outcome");
      for (const [at, member] of placed.entries()) {
        if (errnos[at] === 0) this.#parts.onApplied(member.command, entryIndex, this.#clientId);
        else this.#failed(member.seq, member.command, errnos[at] as number);
      }
    };
    const rejected = (errno: number): void => members.forEach((member) => this.#failed(member.seq, member.command, errno));
    const command = { type: "group", segment: pushed.segment, members: placed } as const;
    this.#send(log, { seq, firstSeq: members[0]?.seq, command }, null, rejected, applied);
  }

  #noteDirectory(log: ShardLog, command: ClientCommand): void {
    if (mayNameDirectory(log.state, command, this.#parts.shards.list.length, this.#directoryCount > this.#appliedCount))
      this.#directoryCount = this.#proposedCount + 1;
  }

  /** Commands that share one transaction. */
  proposeSeries(log: ShardLog, series: readonly { readonly seq: number; readonly command: ClientCommand }[]): void {
    assert(log.proposeCrossing !== undefined, "the shard has transactions");
    const sendings = series.map((item) => this.#sending(log, item, null, (errno) => this.#failed(item.seq, item.command, errno)));
    const proposals = sendings.map(({ proposal }) => proposal);
    const ends = withinSpan(this.#events.spanOf(series[0]?.seq ?? 0, series.at(-1)?.seq ?? 0), log.proposeCrossing.bind(log, proposals));
    for (const [index, { settled, lost }] of sendings.entries()) ends[index]?.then(settled, lost);
  }

  reject(seq: number, command: ClientCommand, payload: Uint8Array | null, error: CfsError): void {
    if (payload) this.#events.giveBack(payload);
    this.#send(this.homeOf(command), { seq, command: { type: "refuse", errno: error.errno } }, null, () =>
      this.#events.onRejected(seq, command, error),
    );
  }

  #failed(seq: number, command: ClientCommand, errno: number): void {
    this.#events.onRejected(seq, command, CfsError.fromErrno(errno, `${command.type} failed on the server`));
  }

  /** Proposes, and hears how it ended: with an errno, or applied as the entry of that index. */
  #send(
    log: ShardLog,
    numbered: { readonly seq: number; readonly firstSeq?: number | undefined; readonly command: Command },
    payload: Uint8Array | null,
    onErrno: (errno: number) => void,
    onDone?: (entryIndex: number, outcome: Outcome) => void,
  ): void {
    const span = this.#events.spanOf(numbered.firstSeq ?? numbered.seq, numbered.seq);
    const { proposal, settled, lost } = this.#sending(log, numbered, payload, onErrno, onDone);
    (span === null ? log.propose(proposal) : withinSpan(span, log.propose.bind(log, proposal))).then(settled, lost);
  }

  #sending(
    log: ShardLog,
    { seq, command }: { readonly seq: number; readonly command: Command },
    payload: Uint8Array | null,
    onErrno: (errno: number) => void,
    onDone?: (entryIndex: number, outcome: Outcome) => void,
  ): Sending {
    this.#proposedCount++;
    if (!isAtimeUpdate(command)) this.#changeCount = this.#proposedCount;
    const sent: Sent = { seq, state: "sent" };
    this.#sent.push(sent);
    const seqCount = this.#countFor(log, seq);
    const lost = (reason: unknown): void => {
      if (payload) this.#events.giveBack(payload);
      this.#settled(sent, "lost");
      this.#events.onLost(reason);
    };
    const settled = ({ index, outcome }: Committed): void => {
      // A command that has not used its number is not rejected: the client has to send it again.
      if (outcome.errno === errnoByCode.AGAIN && (log.state.session(this.#clientId)?.seq ?? 0) < seq)
        return lost(new CfsError("AGAIN", `the log did not take command ${seq}`));
      if (payload) this.#events.giveBack(payload);
      if (outcome.errno !== 0) onErrno(outcome.errno);
      else onDone?.(index, outcome);
      this.#settled(sent, "applied");
    };
    return { proposal: { seq, seqCount, command: withoutVia(command), clientId: this.#clientId, payload }, settled, lost };
  }

  /**
   * For how many numbers the entry stands in its shard: those since the last one that went there.
   */
  #countFor(log: ShardLog, seq: number): number {
    const lastSeq = this.#lastSeqs.get(log) ?? log.state.session(this.#clientId)?.seq ?? 0;
    // Sent again after a crash that took only what other shards had: this one has it.
    if (seq <= lastSeq) return 1;
    this.#lastSeqs.set(log, seq);
    return seq - lastSeq;
  }

  #settled(one: Sent, state: "applied" | "lost"): void {
    assert(one.state === "sent", "an entry settles once");
    one.state = state;
    for (let first = this.#sent.first; first !== undefined && first.state !== "sent"; first = this.#sent.first) {
      this.#sent.shift();
      this.#appliedCount++;
      this.isAnyLost ||= first.state === "lost";
      if (!this.isAnyLost) this.#durableSeq = first.seq;
    }
    assert(this.#appliedCount + this.#sent.length === this.#proposedCount, "each proposal is applied or on its way");
    while ((this.#barriers.first?.count ?? Infinity) <= this.#appliedCount) this.#barriers.shift()?.answer();
    if (this.#isReporting) return;
    this.#isReporting = true;
    // What became durable together is reported together.
    queueMicrotask(() => this.report());
  }

  report(): void {
    this.#isReporting = false;
    if (this.#durableSeq === 0) return;
    const seq = this.#durableSeq;
    this.#durableSeq = 0;
    this.#events.onDurable(seq);
  }
}
