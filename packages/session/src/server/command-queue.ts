/**
 * The order of one client session: commands are proposed, and requests answered, in the order in
 * which they came.
 *
 * Commands are proposed one after the other without waiting for their outcomes; a request waits
 * until everything before it has been applied. Only a read passes what changes other bytes.
 * Commands go to the shard of the inode that they name first. One that needs other shards too waits
 * for all before it, and those behind it wait for it, unless they join it in a series.
 * Invariants: the sequence numbers that reach the logs have no gap, so a command that is rejected
 * here leaves an entry that says so; payload memory is given back exactly once.
 */
import { CfsError, errnoByCode, Fifo, withinSpan } from "@cfs/core";
import type { ClientId, Span } from "@cfs/core";
import { homeShardOf, isAtimeUpdate, isHeavy, mayJoinSeries, mayNameDirectory, mayNeedOthers, seriesCountMaxOf } from "@cfs/namespace";
import type { ClientCommand, Command, Write } from "@cfs/namespace";
import type { PayloadPool } from "@cfs/rpc";
import type { NumberedWrite } from "../format/allotment-format.ts";
import type { Committed, OnApplied, Proposal, PushedSegment, SegmentWriter, ShardLog, ShardLogs, Space, StoredSegment } from "./ports.ts";
import { commandOf, commandsOf } from "./queue-item.ts";
import type { Item } from "./queue-item.ts";
import { logAt, logOf, openSessionIn, whenFilesExist } from "./shard-logs.ts";
import { runSteps } from "./stepped-command.ts";
import { UnappliedWrites } from "../unapplied-writes.ts";
import type { ByteRange } from "../unapplied-writes.ts";
import type { UnlinkedFiles } from "./unlinked-files.ts";
import { groupWriteBytesMin, WriteGroups } from "./write-groups.ts";
import type { PayloadWrite, PlacedWrites, WriteGroup } from "./write-groups.ts";
import { fullError, WriteSpace } from "./write-space.ts";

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
  onRejected(seq: number, command: ClientCommand, error: CfsError): void;
  /** The queue cannot go on: the session ends. */
  onFailed(error: CfsError): void;
  /** The span of a sampled command among these numbers. */
  readonly spanOf?: (firstSeq: number, lastSeq: number) => Span | null;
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

const itemBytes = 1024;

export class CommandQueue {
  readonly #parts: CommandQueueParts;
  readonly #clientId: ClientId;
  readonly #events: CommandQueueEvents;
  readonly #space: WriteSpace;
  readonly #groups: WriteGroups;
  readonly #unapplied = new UnappliedWrites();
  readonly #items: Fifo<Item> = new Fifo();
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
  #isAnyLost = false;
  #isReporting = false;
  #working: Promise<void> | null = null;
  #isClosed = false;
  #payloadBytes = 0;
  /** Hears that `queuedBytes` has fallen. */
  onRoom: (() => void) | null = null;

  constructor(parts: CommandQueueParts, clientId: ClientId, events: CommandQueueEvents) {
    this.#parts = parts;
    this.#clientId = clientId;
    this.#events = events;
    this.#space = new WriteSpace(parts);
    this.#groups = new WriteGroups({ writer: parts.writer, space: this.#space, spanOf: events.spanOf });
  }

  /** The memory of what waits here, roughly. */
  get queuedBytes(): number {
    return this.#payloadBytes + this.#items.length * itemBytes;
  }

  /** Takes over `payload`. `refusal`: why the command only uses its number, if it does. */
  command(seq: number, command: ClientCommand, payload: Uint8Array | null, refusal: Promise<CfsError | null> | null = null): void {
    if (payload) this.#payloadBytes += payload.length;
    this.#unapplied.add(seq, command);
    if (refusal !== null) this.#add({ kind: "judged", seq, command, payload, why: refusal });
    else if (payload === null || command.type !== "write" || payload.length < groupWriteBytesMin)
      this.#add({ kind: "command", seq, command, payload });
    else this.#gather({ seq, command, payload });
    if (payload !== null) this.#endAtFailure(seq, command);
    this.#work();
  }

  /** Writes that the mount has stored. `take` gives their segment when their turn has come. */
  packed(writes: readonly NumberedWrite[], take: () => PushedSegment): void {
    if (writes.some((write) => this.#isApplied(write))) throw new CfsError("AGAIN", "a write that is sent again needs its payload");
    for (const { seq, command } of writes) this.#unapplied.add(seq, command);
    this.#add({ kind: "packed", writes, take });
    this.#work();
  }

  /**
   * The writes of a group get the outcome of their last number. So nothing may join a write that
   * has failed and is sent again, or it would be acknowledged. An empty request keeps later writes
   * apart.
   */
  #endAtFailure(seq: number, command: ClientCommand): void {
    const session = this.#homeOf(command).state.session(this.#clientId);
    if (session === null || seq > session.seq || !session.failures.some((failure) => failure.seq === seq)) return;
    this.#add({ kind: "request", answer: () => undefined, passesAtimes: true });
  }

  #add(item: Item): void {
    this.#sealLast();
    this.#items.push(item);
  }

  /**
   * Runs `work` when everything that came before has been applied, and never if some is lost. With
   * `passesAtimes` it does not wait for new access times: otherwise a walk over a tree would wait
   * for the log at every step.
   */
  request(work: () => void, passesAtimes = false): void {
    const answer = (): void => (this.#isAnyLost ? undefined : work());
    if (this.#items.length === 0 && !this.#working) return this.#whenApplied(answer, passesAtimes);
    this.#add({ kind: "request", answer, passesAtimes });
    this.#work();
  }

  /** As `request`, but it passes earlier commands that leave these bytes as they are. */
  read(range: ByteRange, work: () => void): void {
    const isBehind = this.#working !== null || this.#sent.length > 0;
    if (isBehind && !this.#isAnyLost && this.#mayPass(range)) work();
    else this.request(work, true);
  }

  #mayPass(range: ByteRange): boolean {
    return !this.#unapplied.changes(range.ino) || (!this.#unapplied.mayChange(range) && this.#isInside(range));
  }

  /** A write behind the end of a file also adds the hole before it. */
  #isInside({ ino, offsetBytes, lengthBytes }: ByteRange): boolean {
    try {
      return offsetBytes + lengthBytes <= (logOf(this.#parts.shards, ino).state.inode(ino)?.sizeBytes ?? 0);
    } catch {
      // The answer reports the error.
      return false;
    }
  }

  /** As `request`, but later commands wait too: `work` sees the effect of none of them. */
  between(work: () => void): void {
    this.#add({ kind: "request", answer: () => (this.#isAnyLost ? undefined : work()), passesAtimes: false, holdsBack: true });
    this.#work();
  }

  /** What comes later waits for `work`, which begins when all that came before is applied. */
  waitFor(work: () => Promise<void>): void {
    this.#add({ kind: "wait", work });
    this.#work();
  }

  #whenApplied(answer: () => void, passesAtimes = false): void {
    const count = passesAtimes && this.#barriers.length === 0 ? this.#changeCount : this.#proposedCount;
    if (this.#appliedCount >= count) answer();
    else this.#barriers.push({ count, answer });
  }

  #gather(write: PayloadWrite): void {
    const last = this.#items.last;
    if (last?.kind === "group" && this.#areTogether(last.group, write) && this.#groups.join(last.group, write)) return;
    this.#sealLast();
    this.#items.push({ kind: "group", group: this.#groups.begin(write) });
  }

  /** A segment belongs to one shard. */
  #areTogether({ writes }: WriteGroup, { command }: PayloadWrite): boolean {
    return writes[0] !== undefined && this.#homeOf(writes[0].command) === this.#homeOf(command);
  }

  #homeOf(command: ClientCommand): ShardLog {
    const { list } = this.#parts.shards;
    return logAt(this.#parts.shards, homeShardOf(command, list.length));
  }

  #sealLast(): void {
    const last = this.#items.last;
    if (last?.kind === "group") this.#groups.seal(last.group);
  }

  #work(): void {
    if (this.#working || this.#isClosed) return;
    this.#working = this.#run()
      .catch((reason: unknown) => this.#events.onFailed(CfsError.from(reason)))
      .finally(() => {
        this.#working = null;
        if (this.#items.length > 0) this.#work();
        this.onRoom?.();
      });
  }

  async #run(): Promise<void> {
    // One turn of the loop first, so that what came together is gathered before it is worked on.
    await Promise.resolve();
    for (let item = this.#items.first; item && !this.#isClosed; item = this.#items.first) {
      if (item.kind === "wait") {
        await this.#allApplied().then(item.work);
        this.#items.shift();
        continue;
      }
      const room =
        item.kind === "request" ? null : this.#homeOf(commandOf(item)).whenRoom(item.kind === "command" ? (item.payload?.length ?? 0) : 0);
      if (room !== null) await room;
      // The client may have come back elsewhere, and sends the command again.
      if (this.#isClosed) return;
      const opened =
        item.kind === "request" ? null : (this.#openSessions(commandOf(item)) ?? whenFilesExist(this.#parts.shards, commandsOf(item)));
      if (opened !== null) {
        await opened;
      } else if (item.kind === "judged") {
        const why = await item.why;
        // A dark shard has kept the rules from judging. The command must come again.
        if (why?.code === "UNREACHABLE") throw why;
        if (this.#isClosed) return;
        this.#items.shift();
        if (why === null) this.#items.unshift([{ ...item, kind: "command" }]);
        else this.#reject(item.seq, item.command, item.payload, why);
      } else if (item.kind === "packed") {
        const pushed = item.take();
        this.#items.shift();
        this.#proposeSegment(item.writes, pushed, () => pushed.free());
      } else if (item.kind === "group") {
        this.#items.shift();
        await this.#proposeGroup(item.group);
      } else if (item.kind === "command" && isHeavy(this.#homeOf(item.command).state, item.command) && !this.#isApplied(item)) {
        // The steps follow from the state as the command will find it.
        await this.#allApplied();
        const rest = await runSteps(this.#homeOf(item.command), item.command, () => this.#isClosed);
        if (this.#isClosed) return;
        this.#items.shift();
        this.#propose(item.seq, rest, item.payload);
      } else if (item.kind === "command" && this.#mayNeedOthers(item.command)) {
        await this.#allApplied();
        if (this.#isClosed) return;
        // It may have been in doubt only because of the commands before it.
        if (!this.#mayNeedOthers(item.command)) continue;
        this.#proposeCrossing(item);
        await this.#allApplied();
      } else {
        this.#items.shift();
        if (item.kind === "request") this.#whenApplied(item.answer, item.passesAtimes);
        else this.#propose(item.seq, item.command, item.payload);
        if ("holdsBack" in item) await this.#allApplied();
      }
    }
  }

  /** Null when the shard has the session of the client, and that of the next user of a file. */
  #openSessions(command: ClientCommand): Promise<unknown> | null {
    const log = this.#homeOf(command);
    const own = this.#lastSeqs.has(log) ? null : openSessionIn(log, this.#clientId);
    if (own !== null || command.type !== "reap") return own;
    const logged = this.#parts.unlinked.commandFor(command, this.#clientId);
    return logged.type === "handOver" ? openSessionIn(log, logged.clientId) : null;
  }

  /** The steps of a command that is sent again would destroy what was written behind it. */
  #isApplied({ seq, command }: { readonly seq: number; readonly command: ClientCommand }): boolean {
    return seq <= (this.#homeOf(command).state.session(this.#clientId)?.seq ?? 0);
  }

  #mayNeedOthers(command: ClientCommand): boolean {
    const { list } = this.#parts.shards;
    return list.length > 1 && mayNeedOthers(this.#homeOf(command).state, command, list.length, this.#directoryCount > this.#appliedCount);
  }

  /** Proposes the first item, with those behind it that can share its transaction. */
  #proposeCrossing(first: Item & { readonly kind: "command" }): void {
    const log = this.#homeOf(first.command);
    this.#items.shift();
    if (log.proposeCrossing === undefined || first.payload !== null || this.#isApplied(first))
      return this.#propose(first.seq, first.command, first.payload);
    const [series, countMax] = [[first], seriesCountMaxOf(first.command)];
    for (let next = this.#items.first; next?.kind === "command" && series.length < countMax; next = this.#items.first) {
      if (!mayJoinSeries(first.command, next.command) || this.#homeOf(next.command) !== log) break;
      series.push(next);
      this.#items.shift();
    }
    const sendings = series.map((item) => this.#sending(log, item, null, (errno) => this.#failed(item.seq, item.command, errno)));
    const proposals = sendings.map(({ proposal }) => proposal);
    const ends = withinSpan(this.#events.spanOf?.(first.seq, series.at(-1)?.seq ?? 0) ?? null, log.proposeCrossing.bind(log, proposals));
    for (const [index, { settled, lost }] of sendings.entries()) ends[index]?.then(settled, lost);
  }

  #failed(seq: number, command: ClientCommand, errno: number): void {
    this.#events.onRejected(seq, command, CfsError.fromErrno(errno, `${command.type} failed on the server`));
  }

  #allApplied(): Promise<void> {
    return new Promise((resolve) => this.#whenApplied(resolve));
  }

  async #proposeGroup(group: WriteGroup): Promise<void> {
    let count = 0;
    for await (const placed of this.#groups.place(group)) {
      // Closed: the client is gone or came back elsewhere and sends these again; proposing them now
      // could do so twice.
      if (this.#isClosed) break;
      count += placed.writes.length;
      this.#proposePlaced(placed);
    }
    this.#giveBackAll(group.writes.slice(count));
  }

  #proposePlaced({ writes, stored }: PlacedWrites): void {
    if (stored !== null && !(stored instanceof CfsError)) {
      this.#giveBackAll(writes);
      return this.#proposeSegment(writes, stored);
    }
    for (const { seq, command, payload } of writes) {
      if (stored === null) this.#propose(seq, command, payload);
      else this.#reject(seq, command, payload, stored);
    }
  }

  #proposeSegment(writes: readonly NumberedWrite[], { segment, extents }: StoredSegment, onRejected?: () => void): void {
    const placed = writes.map(({ command }, index): Write => ({
      ...command,
      source: { kind: "extents", extents: extents[index] ?? [] },
    }));
    const { seq, command } = writes.at(-1) as NumberedWrite;
    const log = this.#homeOf(command);
    const rejected = (errno: number): void => {
      const error = CfsError.fromErrno(errno, `the state rejected segment ${segment.id}`);
      if (log.state.segment(segment.id) === null) onRejected?.();
      for (const write of writes) this.#events.onRejected(write.seq, write.command, error);
    };
    const applied = (entryIndex: number): void => placed.forEach((write) => this.#parts.onApplied(write, entryIndex, this.#clientId));
    this.#send(log, { seq, firstSeq: writes[0]?.seq, command: { type: "writeSegment", segment, writes: placed } }, null, rejected, applied);
  }

  #propose(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
    const { shards, unlinked, onApplied } = this.#parts;
    if (payload && !this.#space.tryTake([command as Write])) return this.#reject(seq, command, payload, fullError());
    const rejected = (errno: number): void => this.#failed(seq, command, errno);
    const log = this.#homeOf(command);
    if (mayNameDirectory(log.state, command, shards.list.length, this.#directoryCount > this.#appliedCount))
      this.#directoryCount = this.#proposedCount + 1;
    const logged = unlinked.commandFor(command, this.#clientId);
    this.#send(log, { seq, command: logged }, payload, rejected, (entryIndex) => {
      if (logged.type !== "handOver") return onApplied(command, entryIndex, this.#clientId);
      unlinked.passOn(logged.ino, logged.clientId).catch((reason: unknown) => this.#events.onFailed(CfsError.from(reason)));
    });
  }

  #reject(seq: number, command: ClientCommand, payload: Uint8Array | null, error: CfsError): void {
    if (payload) this.#giveBack(payload);
    this.#send(this.#homeOf(command), { seq, command: { type: "refuse", errno: error.errno } }, null, () =>
      this.#events.onRejected(seq, command, error),
    );
  }

  /** Proposes, and hears how it ended: with an errno, or applied as the entry of that index. */
  #send(
    log: ShardLog,
    numbered: { readonly seq: number; readonly firstSeq?: number | undefined; readonly command: Command },
    payload: Uint8Array | null,
    onErrno: (errno: number) => void,
    onDone?: (entryIndex: number) => void,
  ): void {
    const span = this.#events.spanOf?.(numbered.firstSeq ?? numbered.seq, numbered.seq) ?? null;
    const { proposal, settled, lost } = this.#sending(log, numbered, payload, onErrno, onDone);
    (span === null ? log.propose(proposal) : withinSpan(span, log.propose.bind(log, proposal))).then(settled, lost);
  }

  #sending(
    log: ShardLog,
    { seq, command }: { readonly seq: number; readonly command: Command },
    payload: Uint8Array | null,
    onErrno: (errno: number) => void,
    onDone?: (entryIndex: number) => void,
  ): Sending {
    this.#proposedCount++;
    if (!isAtimeUpdate(command)) this.#changeCount = this.#proposedCount;
    const sent: Sent = { seq, state: "sent" };
    this.#sent.push(sent);
    const seqCount = this.#countFor(log, seq);
    const lost = (reason: unknown): void => {
      if (payload) this.#giveBack(payload);
      this.#settled(sent, "lost");
      if (!this.#isClosed) this.#events.onFailed(CfsError.from(reason));
    };
    const settled = ({ index, outcome }: Committed): void => {
      // A command that has not used its number is not rejected: the client has to send it again.
      if (outcome.errno === errnoByCode.AGAIN && (log.state.session(this.#clientId)?.seq ?? 0) < seq)
        return lost(new CfsError("AGAIN", `the log did not take command ${seq}`));
      if (payload) this.#giveBack(payload);
      if (outcome.errno !== 0) onErrno(outcome.errno);
      else onDone?.(index);
      this.#settled(sent, "applied");
    };
    return { proposal: { seq, seqCount, command, clientId: this.#clientId, payload }, settled, lost };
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
    one.state = state;
    for (let first = this.#sent.first; first !== undefined && first.state !== "sent"; first = this.#sent.first) {
      this.#sent.shift();
      this.#appliedCount++;
      this.#isAnyLost ||= first.state === "lost";
      if (!this.#isAnyLost) this.#durableSeq = first.seq;
    }
    while ((this.#barriers.first?.count ?? Infinity) <= this.#appliedCount) this.#barriers.shift()?.answer();
    if (this.#isReporting) return;
    this.#isReporting = true;
    // What became durable together is reported together.
    queueMicrotask(() => this.#report());
  }

  #report(): void {
    this.#isReporting = false;
    if (this.#durableSeq === 0) return;
    const seq = this.#durableSeq;
    this.#durableSeq = 0;
    this.#unapplied.applied(seq);
    this.#events.onDurable(seq);
    this.onRoom?.();
  }

  #giveBack(payload: Uint8Array): void {
    this.#payloadBytes -= payload.length;
    this.#parts.pool.release(payload);
    this.onRoom?.();
  }

  #giveBackAll(writes: readonly PayloadWrite[]): void {
    for (const { payload } of writes) this.#giveBack(payload);
  }

  /**
   * Stops; what was not proposed is dropped (the client sends it again), what was is waited for.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#groups.close();
    await this.#working;
    for (const item of this.#items.takeAll()) {
      if (item.kind === "group") {
        await item.group.stored?.catch(() => undefined);
        this.#giveBackAll(item.group.writes);
      } else if ("payload" in item && item.payload) this.#giveBack(item.payload);
    }
    await this.#allApplied();
    this.#report();
  }
}
