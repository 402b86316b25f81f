/**
 * One shard on the node that leads it: commands go in, outcomes come back when they are committed
 * and applied.
 *
 * Invariants: proposals are applied in the order of the calls; what a promise has resolved for is
 * durable, and `state` shows it.
 */
import { allEnded, CfsError, currentSpan, isDefect, pause } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { isLocked, payloadKey } from "@cfs/namespace";
import type { Command, KvSnapshot, KvState, Outcome, SentCommand } from "@cfs/namespace";
import { Bundler } from "./bundler.ts";
import type { Committed } from "./bundler.ts";
import { encodeEntry } from "./entry-format.ts";
import type { GroupId, PayloadReader } from "./group-log.ts";
import type { MultiRaft } from "./multi-raft.ts";
import type { NamespaceMachine } from "./namespace-machine.ts";
import type { ProposalBarrier } from "./proposal-barrier.ts";
import type { ProposalWindow } from "./proposal-window.ts";

export interface Proposal extends SentCommand {
  /** Given until the promise settles. */
  readonly payload: Uint8Array | null;
}

export type { Committed };

export interface ShardParts {
  readonly driver: MultiRaft<Outcome>;
  readonly machine: NamespaceMachine;
  readonly clock: Clock;
  /** Shared by the shards of a node. */
  readonly window: ProposalWindow;
  /** That of another view of the same shard. */
  readonly bundler?: Bundler;
  /** Shared too. */
  readonly barrier?: ProposalBarrier;
  /** Sees each command in the turn in which it gets its place in the order. Throws to refuse it. */
  readonly vet?: (command: Command) => void;
  /**
   * The shard takes no proposal when this is over, even if the node leads again. Another leader may
   * have freed the fragments that a late proposal names.
   */
  readonly leadership?: { readonly isOver: boolean; readonly over: Promise<void>; readonly dark?: readonly number[] };
}

export interface ShardOptions {
  /**
   * A checkpoint comes at most so many milliseconds after the first entry since the last one, if
   * the log has not grown enough for one before.
   */
  readonly checkpointIntervalMs: number;
  /** How often a caller that waits for room looks again, milliseconds. */
  readonly roomIntervalMs: number;
}

/** They take some seconds, which is far longer than a live transaction holds a lock. */
const darkAttemptsMax = 60;
const strandedLookMs = 50;

/** These never change the tables of the cluster, which each node reads in the first shard. */
const plainTypes: ReadonlySet<Command["type"]> = new Set(["makeNode", "write", "setAttributes"]);

function isMissing(reason: unknown): boolean {
  const { code } = CfsError.from(reason);
  return code === "NOT_FOUND" || code === "CORRUPT";
}

export const shardDefaults: ShardOptions = { checkpointIntervalMs: 10_000, roomIntervalMs: 10 };

export class Shard {
  readonly id: GroupId;
  readonly #parts: ShardParts;
  readonly #options: ShardOptions;
  readonly #bundler: Bundler;
  #cancelCheckpoint: (() => void) | null = null;
  /** Proposed and not applied yet. */
  #pending = 0;
  #whenIdle: (() => void)[] = [];
  #isClosed = false;
  /**
   * Reads a payload that this node has no good copy of from another one; null where there is none.
   */
  fetchPayload: ((entryIndex: number, term: number) => Promise<Uint8Array>) | null = null;

  constructor(id: GroupId, parts: ShardParts, options: ShardOptions = shardDefaults) {
    this.id = id;
    this.#parts = parts;
    this.#options = options;
    this.#bundler =
      parts.bundler ?? new Bundler((entry, payload, isPlain) => parts.driver.propose(id, entry, payload, { isAdmitted: true, isPlain }));
    parts.machine.users.add(this);
    const wake = (): void => parts.machine.wake();
    parts.leadership?.over.then(wake, wake);
  }

  /** The same shard for work that ends sooner. The proposals of both keep one order. */
  during(leadership: NonNullable<ShardParts["leadership"]>): Shard {
    return new Shard(this.id, { ...this.#parts, leadership, bundler: this.#bundler }, this.#options);
  }

  get state(): KvState {
    return this.#parts.machine.state;
  }

  get machine(): NamespaceMachine {
    return this.#parts.machine;
  }

  get appliedIndex(): number {
    return this.#parts.machine.appliedIndex;
  }

  /** Of Raft: a transaction is decided in the term in which it began. */
  get term(): number {
    return this.#parts.driver.status(this.id).term;
  }

  /**
   * Resolves when this node leads the shard still, and `state` shows everything that was answered
   * before the call. AGAIN: it does not lead.
   */
  async confirm(): Promise<void> {
    await this.#parts.driver.readIndex(this.id);
  }

  /**
   * Null when the inode with its names and attributes can be read now. Else a transaction is about
   * to change them: wait for the promise, and ask again.
   */
  whenUnlocked(ino: InodeNumber): Promise<void> | null {
    const [book, { machine }] = [this.state.transactions(), this.#parts];
    if (isLocked(book, ino)) {
      machine.awaited.add(ino);
      return machine.whenReleased();
    }
    if (book.prepared.length > 0) machine.awaited.delete(ino);
    else if (machine.awaited.size > 0) machine.awaited.clear();
    return null;
  }

  /** False from the end of the leadership on, also if this node leads the shard again. */
  get isLed(): boolean {
    return this.#parts.leadership?.isOver !== true;
  }

  /**
   * The turn of this shard in work on several. Resolves with nothing if the leadership has ended
   * before the work, which then may have failed or have read anything. So the other shards go on.
   */
  async turn<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    if (!this.isLed) return undefined;
    this.machine.turnCount++;
    try {
      const result = await work();
      return this.isLed ? result : undefined;
    } catch (reason) {
      if (this.isLed || isDefect(reason)) throw reason;
      return undefined;
    } finally {
      this.machine.turnCount--;
    }
  }

  /** Throws AGAIN when the leadership is over, which ends all loops that would try again. */
  mustLead(): void {
    if (this.#parts.leadership?.isOver === true) throw new CfsError("AGAIN", `this node has lost the leadership of shard ${this.id}`);
  }

  /** Nobody serves that shard in this epoch. */
  isDark(shard: number): boolean {
    return this.#parts.leadership?.dark?.includes(shard) === true;
  }

  /** The transactions whose home is dark. Nobody knows their fate, so they keep their locks. */
  get #stranded(): ReturnType<KvState["transactions"]>["prepared"] {
    return this.state.transactions().prepared.filter(({ id }) => this.isDark(id.shard));
  }

  /** The inode stays locked for the whole epoch. */
  isStranded(ino: InodeNumber): boolean {
    return isLocked({ prepared: this.#stranded, decisions: [] }, ino);
  }

  mustNotBeStranded(ino: InodeNumber): void {
    if (this.isStranded(ino)) throw new CfsError("UNREACHABLE", `inode ${ino} waits for a shard that lacks a majority`);
  }

  /**
   * For who was hindered so often. A command must not wait for a stranded transaction, because its
   * session could then neither give leases back nor be suspended.
   */
  mustHaveHope(attempt: number): void {
    if (attempt >= darkAttemptsMax && (this.#parts.leadership?.dark?.length ?? 0) > 0)
      throw new CfsError("UNREACHABLE", "a change waits for a shard that lacks a majority");
  }

  /** For who was postponed: resolves when a transaction may have ended, at once without any. */
  async whenReleased(attempt = 0): Promise<void> {
    this.mustLead();
    if (this.#stranded.length > 0) {
      this.mustHaveHope(attempt);
      return pause(this.#parts.clock, strandedLookMs);
    }
    if (this.state.transactions().prepared.length > 0) await this.#parts.machine.whenReleased();
  }

  /**
   * AGAIN when it was not taken, TIMED_OUT when leadership was lost and it may still take effect.
   */
  propose(proposal: Proposal): Promise<Committed> {
    const { barrier } = this.#parts;
    return barrier?.isHolding === true ? barrier.behind(() => this.proposeAhead(proposal)) : this.proposeAhead(proposal);
  }

  /** As `propose`, but it passes the barrier. Only for the entry of a cut. */
  async proposeAhead(proposal: Proposal): Promise<Committed> {
    this.mustLead();
    if (this.#isClosed) throw new CfsError("IO", "the server is closing");
    this.#parts.vet?.(proposal.command);
    if (proposal.payload !== null) this.#parts.driver.admit(this.id, proposal.payload.length);
    this.#pending++;
    this.#parts.window.enter();
    this.#scheduleCheckpoint();
    try {
      const entry = encodeEntry(proposal);
      const committed = await (this.#mayShare(proposal)
        ? this.#bundler.add(entry, proposal.payload, plainTypes.has(proposal.command.type))
        : this.#bundler.alone(entry, proposal.payload));
      // As a lost command: those behind it must not wait for its number.
      if (committed.outcome.isBrokenOff === true) throw new CfsError("AGAIN", "a group of commands has met a change of another mount");
      return committed;
    } finally {
      this.#pending--;
      this.#parts.window.leave();
      if (this.#pending === 0) for (const resolve of this.#whenIdle.splice(0)) resolve();
    }
  }

  /** The server names its own commands by their index, and so does a trace. */
  #mayShare({ clientId }: Proposal): boolean {
    return clientId !== null && currentSpan() === null;
  }

  /** A command of the server's own. Resolves with its outcome, whatever it is. */
  async run(command: Command): Promise<Outcome> {
    for (let attempt = 0; ; attempt++) {
      const { outcome } = await this.propose({ clientId: null, seq: 0, seqCount: 0, command, payload: null });
      if (outcome.postponed !== "locked") return outcome;
      await this.whenReleased(attempt);
    }
  }

  /**
   * As `run`, for a command that must succeed. @throws CfsError with the code of the errno, and
   * `refusal`, which names what was refused
   */
  async commit(command: Command, refusal: string): Promise<Outcome> {
    const outcome = await this.run(command);
    if (outcome.errno !== 0) throw CfsError.fromErrno(outcome.errno, refusal);
    return outcome;
  }

  /** A proposal is under way, through this view of the shard or another one. */
  get isProposing(): boolean {
    return [...this.#parts.machine.users].some((user) => user instanceof Shard && user.#pending > 0);
  }

  /** Resolves when everything that was proposed before has been applied, or has failed. */
  settled(): Promise<void> {
    if (this.#pending === 0) return Promise.resolve();
    return new Promise((resolve) => this.#whenIdle.push(resolve));
  }

  /**
   * The state as it is now, for whoever reads all of it while it goes on. To be closed before the
   * shard.
   */
  async snapshot(): Promise<KvSnapshot> {
    const { machine } = this.#parts;
    await machine.checkpoint();
    return machine.space.snapshot();
  }

  /** Bytes that came beside the entry; NOT_FOUND when nothing needs them any more. */
  async readPayload(entryIndex: number): Promise<Uint8Array> {
    const term = this.machine.payloadTerm(entryIndex);
    try {
      return await this.#parts.driver.readPayload(this.id, entryIndex, term);
    } catch (reason) {
      const restored = isMissing(reason) ? this.machine.space.get(payloadKey(entryIndex)) : null;
      if (restored !== null) return restored;
      if (this.fetchPayload === null || !isMissing(reason)) throw reason;
      return this.fetchPayload(entryIndex, term);
    }
  }

  /**
   * As readPayload, for many that lie close to each other. It lends them in any order, and some
   * perhaps twice. No call of `use` comes after the promise has settled.
   */
  async readPayloads(entryIndexes: readonly number[], use: PayloadReader): Promise<void> {
    try {
      const terms = entryIndexes.map((index) => this.machine.payloadTerm(index));
      await this.#parts.driver.readPayloads(this.id, entryIndexes, terms, use);
    } catch (reason) {
      if (this.fetchPayload === null || !isMissing(reason)) throw reason;
      await allEnded(entryIndexes.map(async (index, at) => use(at, await this.readPayload(index))));
    }
  }

  /** Null when the shard takes a proposal with so much payload, else a promise to wait for. */
  whenRoom(payloadBytes: number): Promise<void> | null {
    return this.#parts.window.whenRoom()?.then(() => this.#whenSpace(payloadBytes) ?? undefined) ?? this.#whenSpace(payloadBytes);
  }

  #whenSpace(payloadBytes: number): Promise<void> | null {
    const stored = this.#parts.machine.whenRoom();
    if (stored !== null) return stored.then(() => this.#waitForRoom(payloadBytes));
    return this.#parts.driver.hasRoom(this.id, payloadBytes) ? null : this.#waitForRoom(payloadBytes);
  }

  async #waitForRoom(payloadBytes: number): Promise<void> {
    const { driver, clock } = this.#parts;
    while (!this.#isClosed && driver.broken === null && !driver.hasRoom(this.id, payloadBytes)) {
      driver.compact(this.id);
      await pause(clock, this.#options.roomIntervalMs);
    }
  }

  /** All shards at the same moments: then one flush of the store serves them together. */
  #scheduleCheckpoint(): void {
    if (this.#cancelCheckpoint !== null) return;
    const { clock } = this.#parts;
    const { checkpointIntervalMs } = this.#options;
    this.#cancelCheckpoint = clock.after(checkpointIntervalMs - (clock.monotonicMs() % checkpointIntervalMs), () => {
      this.#cancelCheckpoint = null;
      if (!this.#isClosed) this.#parts.driver.compact(this.id);
    });
  }

  /** Nothing more is proposed; the driver is closed by its owner. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelCheckpoint?.();
    await this.settled();
    this.#parts.machine.users.delete(this);
  }
}
