/**
 * Transactions over several shards, on the node that leads one of them: it carries out commands of
 * clients that need others, takes part in theirs, and ends what was left behind.
 *
 *   client's command ─► propose ─► the log of the shard
 *                          │ postponed: it needs a locked record, or another shard
 *                          └──► transact ─► others (ShardAccess): read, prepare, finish
 *
 * The course of a transaction is in @cfs/namespace (transaction/transact.ts); here it gets answers.
 */
import { assert, CfsError, errnoByCode } from "@cfs/core";
import type { ClientId, Clock, Logger, Random } from "@cfs/core";
import {
  complete,
  confirmEntries,
  copyRecord,
  isRecordLocked,
  isSameTransaction,
  ownerOf,
  rulesOfSeries,
  settle,
  transact,
  transactionText,
  transactSeries,
} from "@cfs/namespace";
import type {
  Answer,
  Ask,
  Command,
  Course,
  Decision,
  Entry,
  Fate,
  Missing,
  Outcome,
  RecordCopy,
  SentCommand,
  Transacted,
  TransactionId,
  TransactParts,
} from "@cfs/namespace";
import { Chains } from "./chains.ts";
import { HeldCommands } from "./held-commands.ts";
import type { Committed, Proposal, Shard } from "./shard.ts";

const { AGAIN: againErrno, TIMED_OUT: timedOutErrno } = errnoByCode;

/** A shard as others reach it: its leader, on this node or on another one. */
export interface ShardAccess {
  /** The record as it is now; waits while a transaction has it locked. */
  read(wanted: Missing): Promise<RecordCopy>;
  /** For a plan: the counts of a shared directory may lag. It needs `rulesWithChains`. */
  readAll(wanted: readonly Missing[]): Promise<readonly RecordCopy[]>;
  /** Rejects with AGAIN when it was not taken; after any other error it may still take effect. */
  run(command: Command): Promise<Outcome>;
  /** What became of a transaction that this shard decides. AGAIN: another node leads it. */
  fateOf(id: TransactionId): Promise<Fate>;
  /** Resolves when it was the leader of the shard that has answered until now. */
  confirm(): Promise<void>;
}

export interface TransactionsParts {
  readonly shard: Shard;
  /** Those of another view of the shard. Neither may take an open one of the other for aborted. */
  readonly beside?: Transactions;
  /** The other shards of the file system, by number. */
  readonly access: (shard: number) => ShardAccess;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface TransactionsOptions {
  /**
   * Who was hindered tries again after a random part of this, milliseconds; twice as long each
   * time, up to `pauseMaxMs`.
   */
  readonly pauseMs: number;
  readonly pauseMaxMs: number;
  /**
   * How often the shard looks for transactions that nobody ends, while it has any, milliseconds.
   */
  readonly settleMs: number;
}

export const transactionsDefaults: TransactionsOptions = { pauseMs: 2, pauseMaxMs: 200, settleMs: 1_000 };

/** The part of `settleMs` for which a prepared transaction is left to its home shard. */
const freshPart = 0.9;

/** One for each time that the node begins to serve the shard. */
export class Transactions implements ShardAccess {
  readonly chains: Chains;
  readonly #parts: TransactionsParts;
  readonly #options: TransactionsOptions;
  readonly #shard: Shard;
  /** Transactions of this shard that are being worked on here. */
  readonly #inWork: Set<string>;
  readonly #held: Map<ClientId, HeldCommands> = new Map();
  /** Courses that go on without anybody waiting for them. */
  readonly #background: Set<Promise<void>> = new Set();
  readonly #pauses: Set<() => void> = new Set();
  /** When this leader has prepared transactions, up to the next look or the one after it. */
  readonly #preparedMs: Map<string, number> = new Map();

  #cancelSettle: (() => void) | null = null;
  /** Commands of clients that have ended without an outcome. */
  #lostCount = 0;
  #isClosed = false;

  constructor(parts: TransactionsParts, options: TransactionsOptions = transactionsDefaults) {
    this.#parts = parts;
    this.#options = options;
    this.#shard = parts.shard;
    this.#inWork = parts.beside === undefined ? new Set() : parts.beside.#inWork;
    this.chains = new Chains({
      ...parts,
      inWork: this.#inWork,
      place: () => this.#place,
      readAll: async (shard, wanted) => this.#accessTo(shard).readAll(wanted),
      follow: (course) => this.#follow(course),
      inBackground: (work) => this.#inBackground(work),
      settleLater: () => this.#settleLater(),
    });
    this.#settleLater();
  }

  get #place(): { readonly shard: number; readonly shardCount: number } {
    const superblock = this.#shard.state.superblock();
    assert(superblock !== null, "a shard that takes commands has a superblock");
    return superblock;
  }

  /**
   * As Shard.propose, for any command: one that needs locked records waits for them, and one that
   * needs other shards becomes a transaction. Those of one client are carried out in the order of
   * their numbers.
   */
  async propose(proposal: Proposal): Promise<Committed> {
    const { clientId } = proposal;
    if (clientId === null) return this.#carryOut(proposal);
    const held = this.#held.get(clientId);
    if (held !== undefined) return this.#heldOf(clientId).add(proposal);
    const lostCount = this.#lostCount;
    try {
      const committed = await (this.chains.of(clientId)?.decide(proposal) ?? this.#shard.propose(proposal));
      const { errno, postponed } = committed.outcome;
      // Behind a lost command it would wait forever, so the client must send it again.
      const isBehindOthers = errno === againErrno && this.#held.has(clientId) && lostCount === this.#lostCount;
      return postponed === undefined && !isBehindOthers ? committed : await this.#heldOf(clientId).add(proposal);
    } catch (reason) {
      this.#lostCount++;
      this.#held.get(clientId)?.fail(reason);
      throw reason;
    }
  }

  /**
   * As `propose`, for consecutive commands of one client of which the first may need other shards.
   * They share one transaction where that is possible. `mayJoinSeries` is true for them, and all
   * earlier commands of the client are applied.
   */
  proposeCrossing(proposals: readonly Proposal[]): Promise<Committed>[] {
    const together = this.#transactSeries(proposals);
    let last: Promise<unknown> = together;
    return proposals.map((proposal) => {
      const committed = last.then(async () => {
        const { outcome } = (await together) ?? (await this.transact(proposal));
        return { index: this.#shard.appliedIndex, outcome };
      });
      return (last = committed);
    });
  }

  async #transactSeries(proposals: readonly Proposal[]): Promise<Transacted | null> {
    if (proposals.length < 2) return null;
    const { clientId, seq, command: last } = proposals.at(-1) as Proposal;
    if ((this.#shard.state.superblock()?.rulesVersion ?? 1) < rulesOfSeries(last)) return null;
    const seqCount = proposals.reduce((sum, proposal) => sum + proposal.seqCount, 0);
    const commands = proposals.map(({ command }) => command);
    return this.#decide((parts) => transactSeries({ shard: this.#place.shard, clientId, seq, seqCount, commands }, parts));
  }

  #heldOf(clientId: ClientId): HeldCommands {
    // Who waits must hold no locks. The rest of the chain is carried out one by one.
    this.chains.of(clientId)?.end();
    let held = this.#held.get(clientId);
    if (held === undefined) {
      held = new HeldCommands({
        lastSeq: () => this.#shard.state.session(clientId)?.seq ?? Infinity,
        carryOut: (proposal) => this.#carryOut(proposal),
        onEmpty: () => this.#held.delete(clientId),
      });
      this.#held.set(clientId, held);
    }
    return held;
  }

  async #carryOut(proposal: Proposal): Promise<Committed> {
    for (let attempt = 0; ; attempt++) {
      const committed = await this.#shard.propose(proposal);
      const { postponed } = committed.outcome;
      if (postponed === undefined) return committed;
      if (postponed === "elsewhere") return { index: committed.index, outcome: (await this.transact(proposal)).outcome };
      await this.#shard.whenReleased(attempt);
      this.#mustBeOpen();
    }
  }

  /**
   * Carries out a command over all shards that it needs, and resolves when it is durable, with the
   * records that it changed. The shard must be the one that `homeShardOf` says.
   *
   * The caller sees to it that all earlier commands of the client are applied, in every shard that
   * this one may need.
   */
  transact({ clientId, seq, seqCount, command }: SentCommand): Promise<Transacted> {
    return this.#decide((parts) => transact({ shard: this.#place.shard, clientId, seq, seqCount, command }, parts));
  }

  /** Follows a course up to its decision, and completes that in the background. */
  async #decide<Result extends Transacted | null>(begin: (parts: TransactParts) => Course<Result>): Promise<Result> {
    const { shard, shardCount } = this.#place;
    const own: TransactionId[] = [];
    let attempt = 0;
    const nextId = (): TransactionId => {
      const id = { shard, term: this.#shard.term, number: ++this.#shard.machine.transactionCount };
      this.#inWork.add(transactionText(id));
      own.push(id);
      return id;
    };
    // A shard that has missed the abort of an attempt asks for its fate. Until it hears "aborted",
    // its locks block all later attempts.
    const endAttempt = (): void => {
      for (const id of own.splice(0)) this.#inWork.delete(transactionText(id));
      this.#shard.mustHaveHope(attempt++);
    };
    let transacted: Result | undefined;
    try {
      transacted = await this.#follow(begin({ shardCount, nextId }), endAttempt);
    } finally {
      const decided = transacted?.decision?.id;
      for (const id of own) if (id !== decided) this.#inWork.delete(transactionText(id));
    }
    if (transacted === null) return transacted;
    const { decision, outcome } = transacted;
    if (decision !== null) this.#inBackground(this.#complete(decision));
    if (outcome.errno === timedOutErrno)
      throw new CfsError("TIMED_OUT", `leadership was lost before a transaction of shard ${shard} was decided: it may still take effect`);
    return transacted;
  }

  /** Goes on until all shards have finished. */
  async #complete(decision: Decision): Promise<void> {
    const name = transactionText(decision.id);
    this.#inWork.add(name);
    try {
      await this.#follow(complete(decision.id.shard, decision));
    } finally {
      this.#inWork.delete(name);
    }
  }

  /** The transaction may remove a directory that counts as empty. */
  #confirmEmpty(wanted: Missing): Promise<void> | null {
    return wanted.kind === "inode" && this.#shard.state.inode(wanted.ino)?.entryCount === 0
      ? confirmEntries(this.#shard, wanted.ino)
      : null;
  }

  async read(wanted: Missing): Promise<RecordCopy> {
    for (;;) {
      const unlocked = this.#shard.whenUnlocked(ownerOf(wanted));
      if (unlocked !== null) {
        this.#shard.mustNotBeStranded(ownerOf(wanted));
        this.#settleLater();
      }
      // The transaction that has the lock may take the last counted entry.
      const wait = unlocked ?? this.#confirmEmpty(wanted);
      if (wait === null) return copyRecord(this.#shard.state, wanted);
      await wait;
      this.#mustBeOpen();
    }
  }

  readAll(wanted: readonly Missing[]): Promise<readonly RecordCopy[]> {
    const { state, machine } = this.#shard;
    // Chains that overlap would keep a shared directory from those who need all of it.
    const mustWait = (one: Missing): boolean => machine.awaited.has(ownerOf(one)) || isRecordLocked(state.transactions(), one);
    const read = async (one: Missing): Promise<RecordCopy> => {
      const confirming = mustWait(one) ? null : this.#confirmEmpty(one);
      if (confirming !== null) await confirming;
      return mustWait(one) ? this.read(one) : copyRecord(state, one);
    };
    return Promise.all(wanted.map(read));
  }

  async run(command: Command): Promise<Outcome> {
    this.#settleLater();
    const propose = (own: Command): Promise<Committed> =>
      this.#shard.propose({ clientId: null, seq: 0, seqCount: 0, command: own, payload: null });
    // Without a session here, a file that loses its last name would go although it is open.
    const clientId = command.type === "prepare" ? command.crossing.clientId : null;
    if (clientId !== null && this.#shard.state.session(clientId) === null) await propose({ type: "openSession", clientId });
    if (command.type === "prepare") {
      const nowMs = this.#parts.clock.monotonicMs();
      for (const { id } of [command.crossing, ...(command.chained ?? [])]) this.#preparedMs.set(transactionText(id), nowMs);
    }
    const { outcome } = await propose(command);
    return outcome;
  }

  /**
   * A leader that is confirmed has applied what earlier terms have decided. A transaction of an
   * earlier term that is not among it never will be; one of this term is known here.
   */
  async fateOf(id: TransactionId): Promise<Fate> {
    await this.#shard.confirm();
    this.#shard.mustLead();
    const isDecided = this.#shard.state.transactions().decisions.some((decision) => isSameTransaction(decision.id, id));
    if (isDecided) return "committed";
    return this.#shard.term === id.term && this.#inWork.has(transactionText(id)) ? "open" : "aborted";
  }

  confirm(): Promise<void> {
    return this.#shard.confirm();
  }

  /** A transaction pauses only after an attempt that it has given up. */
  async #follow<Result>(course: Course<Result>, onPause?: () => void): Promise<Result> {
    let pauseMs = this.#options.pauseMs;
    for (let next = course.next([]); ;) {
      if (next.done === true) return next.value;
      this.#mustBeOpen();
      if (next.value[0]?.kind === "pause") onPause?.();
      const answers = await Promise.all(next.value.map((ask) => this.#answer(ask, pauseMs)));
      if (next.value[0]?.kind === "pause") pauseMs = Math.min(2 * pauseMs, this.#options.pauseMaxMs);
      next = course.next(answers);
    }
  }

  #answer(ask: Ask, pauseMs: number): Promise<Answer> {
    switch (ask.kind) {
      case "read":
        return this.#accessTo(ask.shard).read(ask.wanted);
      case "propose":
        return this.#proposeTo(ask.shard, ask.entry);
      case "fate":
        return this.#accessTo(ask.id.shard)
          .fateOf(ask.id)
          .catch((): Fate => "open");
      case "confirm":
        return this.#accessTo(ask.shard)
          .confirm()
          .then(() => null);
      case "pause":
        return this.#pause(pauseMs * this.#parts.random.next());
    }
  }

  #accessTo(shard: number): ShardAccess {
    return shard === this.#place.shard ? this : this.#parts.access(shard);
  }

  async #proposeTo(shard: number, entry: Entry): Promise<Outcome> {
    try {
      if (entry.clientId === null) return await this.#accessTo(shard).run(entry.command);
      return (await this.#shard.propose({ ...entry, payload: null })).outcome;
    } catch (reason) {
      return { errno: CfsError.from(reason).code === "AGAIN" ? againErrno : timedOutErrno };
    }
  }

  async #pause(delayMs: number): Promise<null> {
    await new Promise<void>((resolve) => {
      const end = (): void => {
        this.#pauses.delete(end);
        cancel();
        resolve();
      };
      const cancel = this.#parts.clock.after(delayMs, end);
      this.#pauses.add(end);
    });
    return null;
  }

  #inBackground(work: Promise<void>): void {
    const heard = work
      .catch((reason: unknown) => {
        if (!this.#isClosed) this.#parts.logger.warn("a transaction will be finished later", { reason: CfsError.from(reason).message });
        this.#settleLater();
      })
      .finally(() => this.#background.delete(heard));
    this.#background.add(heard);
  }

  /**
   * Looks after a while whether a transaction has nobody who ends it. It passes over fresh ones:
   * a busy shard always has some, and each would cost a question and a log entry of its own.
   */
  #settleLater(): void {
    if (this.#isClosed) return;
    this.#cancelSettle ??= this.#parts.clock.after(this.#options.settleMs, () => {
      this.#cancelSettle = null;
      const freshSinceMs = this.#parts.clock.monotonicMs() - freshPart * this.#options.settleMs;
      for (const [name, atMs] of this.#preparedMs) if (atMs <= freshSinceMs) this.#preparedMs.delete(name);
      const { prepared, decisions } = this.#shard.state.transactions();
      if (prepared.length + decisions.length + this.#preparedMs.size === 0) return;
      this.#inBackground(this.settle((id) => !this.#preparedMs.has(transactionText(id))));
      this.#settleLater();
    });
  }

  /** Ends transactions that nobody works on. At a start: when all shards of the node are there. */
  async settle(isDue: (prepared: TransactionId) => boolean = () => true): Promise<void> {
    const { prepared, decisions } = this.#shard.state.transactions();
    // A decision stays until its dark shards are back. The other shards ask for it by themselves.
    const left = decisions.filter(
      ({ id, participants }) => !this.#inWork.has(transactionText(id)) && !participants.some((one) => this.#shard.isDark(one)),
    );
    // Each by itself: one may have to wait for a shard that is away.
    await Promise.all([
      ...prepared.filter(({ id }) => isDue(id)).map(({ id }) => this.#follow(settle(this.#place.shard, id))),
      ...left.map((decision) => this.#complete(decision)),
    ]);
  }

  #mustBeOpen(): void {
    this.#shard.mustLead();
    if (this.#isClosed) throw new CfsError("IO", "the server is closing");
  }

  /** Before the shards: what is under way ends, and is settled after the next start. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelSettle?.();
    this.chains.close();
    for (const end of this.#pauses) end();
    this.#shard.machine.wake();
    await Promise.all(this.#background);
  }
}
