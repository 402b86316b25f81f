/**
 * Several shards in memory, and a log of each: courses of transactions run on them step by step, in
 * any order, and end at any point.
 *
 * Commands and the records of transactions go through their binary forms. Everything that is
 * committed is replicated, so a shard that restarts has its whole state.
 */
import { inodeNumber, shardKeyCount } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { applyEntry } from "../apply-entry.ts";
import type { Entry } from "../apply-entry.ts";
import type { Command, Moment } from "../commands.ts";
import { decodeCommand, decodeCommands, encodeCommand } from "../format/command-format.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { shardOf } from "../names/placement.ts";
import { KvState } from "../state/kv-state.ts";
import type { Outcome } from "../state/state.ts";
import { copyRecord, ownerOf } from "../transaction/record-copy.ts";
import { transactSeries } from "../transaction/series.ts";
import type { SeriesRequest } from "../transaction/series.ts";
import type { Answer, Ask, Course, Fate, Transacted, TransactParts, TransactRequest } from "../transaction/transact.ts";
import { complete, settle, transact } from "../transaction/transact.ts";
import { isLocked, isSameTransaction, transactionText } from "../transaction/transactions.ts";
import type { TransactionId } from "../transaction/transactions.ts";
import { treeRecords } from "./tree-records.ts";
import { tinyCaches } from "./world.ts";

/** Wrong ways, to see that the tests notice. */
export interface ShardedBugs {
  /** A shard that restarts has forgotten what it had prepared. */
  readonly losesLocks?: boolean;
  /** A decision counts in any term. */
  readonly ignoresTerm?: boolean;
  /** Some commands that finish a transaction are lost, though they were answered. */
  readonly losesFinish?: boolean;
  /** What the check for loops relied on is not locked: the places of the directories above. */
  readonly forgetsPlaces?: boolean;
}

export interface TestShard {
  readonly kv: MemoryKv;
  state: KvState;
  index: number;
  term: number;
  /** Of transactions in this term. */
  number: number;
  /** Transactions that somebody works on. */
  readonly inWork: Set<string>;
  /** The next inode count of each client. */
  readonly counts: Map<ClientId, number>;
}

const grantCount = 20_000;

export class ShardedWorld {
  readonly shards: readonly TestShard[];
  readonly #bugs: ShardedBugs;
  readonly #isTiny: boolean;
  /** Client commands in the order in which they took effect, and which one of whom each is. */
  readonly committed: { readonly name: string; readonly command: Command; readonly clientId: ClientId }[] = [];

  constructor(shardCount: number, clients: readonly ClientId[], time: Moment, options: { isTiny?: boolean; bugs?: ShardedBugs } = {}) {
    this.#bugs = options.bugs ?? {};
    this.#isTiny = options.isTiny ?? false;
    this.shards = Array.from({ length: shardCount }, () => {
      const kv = new MemoryKv();
      return { kv, state: this.#open(kv), index: 0, term: 1, number: 0, inWork: new Set<string>(), counts: new Map<ClientId, number>() };
    });
    for (const [shard, { counts }] of this.shards.entries()) {
      this.#must(shard, { type: "format", clusterId: "test", shard, shardCount, drives: [], uid: 0, gid: 0, time });
      for (const clientId of clients) {
        this.#must(shard, { type: "openSession", clientId });
        const { granted } = this.#must(shard, { type: "grantInodes", clientId, count: grantCount });
        counts.set(clientId, granted?.begin ?? 0);
      }
    }
  }

  #open(kv: MemoryKv): KvState {
    return new KvState(kv, this.#isTiny ? tinyCaches : {});
  }

  #must(shard: number, command: Command): Outcome {
    const outcome = this.#propose(shard, { clientId: null, seq: 0, seqCount: 0, command });
    if (outcome.errno !== 0) throw new Error(`${command.type} failed with errno ${outcome.errno}`);
    return outcome;
  }

  /** A number for an inode in `shard`; `slot`: any, or that of the directory. */
  newInode(clientId: ClientId, shard: number, slot: number): InodeNumber {
    const { counts } = this.shards[shard] as TestShard;
    const count = counts.get(clientId) ?? 0;
    counts.set(clientId, count + 1);
    return inodeNumber(count, slot % shardKeyCount);
  }

  shardOf(ino: InodeNumber): TestShard {
    return this.shards[shardOf(ino, this.shards.length)] as TestShard;
  }

  /** The next number of the client's commands in this shard. */
  nextSeq(clientId: ClientId, shard: number): number {
    return ((this.shards[shard] as TestShard).state.session(clientId)?.seq ?? 0) + 1;
  }

  begin(request: TransactRequest): Work {
    return this.#begin(request.shard, (parts) => transact(request, parts));
  }

  /** Its result is null when the commands have to run one by one. */
  beginSeries(request: SeriesRequest): Work {
    return this.#begin(request.shard, (parts) => transactSeries(request, parts));
  }

  #begin(home: number, decide: (parts: TransactParts) => Course<Transacted | null>): Work {
    const own: TransactionId[] = [];
    const shard = this.shards[home] as TestShard;
    const nextId = (): TransactionId => {
      const id = { shard: home, term: shard.term, number: ++shard.number };
      shard.inWork.add(transactionText(id));
      own.push(id);
      return id;
    };
    return new Work(this, home, this.#course(home, decide({ shardCount: this.shards.length, nextId })), () => {
      for (const id of own) shard.inWork.delete(transactionText(id));
    });
  }

  *#course(home: number, deciding: Course<Transacted | null>): Course<Outcome | null> {
    const transacted = yield* deciding;
    if (transacted === null) return null;
    if (transacted.decision !== null) yield* complete(home, transacted.decision);
    return transacted.outcome;
  }

  /** Ends what others left behind in one shard. */
  beginSettling(shard: number): Work {
    return new Work(this, shard, this.#settling(shard), () => undefined);
  }

  *#settling(shard: number): Course<void> {
    const { state, inWork } = this.shards[shard] as TestShard;
    const { prepared, decisions } = state.transactions();
    for (const { id } of [...prepared]) yield* settle(shard, id);
    for (const decision of [...decisions]) if (!inWork.has(transactionText(decision.id))) yield* complete(shard, decision);
  }

  /** Another leader, who may be the one before: transactions that are not decided are not to be. */
  newTerm(shard: number): void {
    const one = this.shards[shard] as TestShard;
    one.term++;
    one.number = 0;
  }

  /** Everything that this shard's process had in memory is gone. */
  restart(shard: number): void {
    const one = this.shards[shard] as TestShard;
    if (this.#bugs.losesLocks === true) one.state.setTransactions({ ...one.state.transactions(), prepared: [] });
    one.kv.write(one.state.encodeDirty());
    one.state = this.#open(one.kv);
    one.inWork.clear();
    this.newTerm(shard);
  }

  /** Undefined: the answer has to wait. */
  answer(ask: Ask): Answer | undefined {
    switch (ask.kind) {
      case "read": {
        const { state } = this.shards[ask.shard] as TestShard;
        return isLocked(state.transactions(), ownerOf(ask.wanted)) ? undefined : copyRecord(state, ask.wanted);
      }
      case "propose":
        return this.#propose(ask.shard, ask.entry);
      case "fate":
        return this.#fate(ask.id);
      case "confirm":
      case "pause":
        return null;
    }
  }

  #fate(id: TransactionId): Fate {
    const { state, term, inWork } = this.shards[id.shard] as TestShard;
    if (state.transactions().decisions.some((decision) => isSameTransaction(decision.id, id))) return "committed";
    return term === id.term && inWork.has(transactionText(id)) ? "open" : "aborted";
  }

  #propose(at: number, entry: Entry): Outcome {
    const shard = this.shards[at] as TestShard;
    const { clientId } = entry;
    const command = this.#broken(decodeCommand(encodeCommand(entry.command)));
    if (command === null) return { errno: 0 };
    const before = clientId === null ? 0 : shard.state.session(clientId)?.seq;
    const term = this.#bugs.ignoresTerm === true && command.type === "decide" ? command.crossing.id.term : shard.term;
    shard.index++;
    const outcome = applyEntry(shard.state, { ...entry, command }, { index: shard.index, term });
    if (this.#bugs.forgetsPlaces === true && command.type === "prepare") unlockPlaces(shard.state);
    const isNew = clientId !== null && shard.state.session(clientId)?.seq !== before;
    if (clientId !== null && isNew && outcome.errno === 0) {
      const all = command.type === "decide" ? decodeCommands(command.crossing.commands) : [command];
      for (const [index, one] of all.entries())
        this.committed.push({ name: nameOf({ clientId, shard: at, seq: entry.seq - all.length + 1 + index }), command: one, clientId });
    }
    return outcome;
  }

  #broken(command: Command): Command | null {
    const isLost = this.#bugs.losesFinish === true && command.type === "finish" && command.isCommitted && command.id.number % 2 === 0;
    return isLost ? null : command;
  }

  /** Names, inodes, attributes and orphans of all shards, for a comparison. */
  async records(): Promise<ReadonlyMap<string, string>> {
    const all = new Map<string, string>();
    for (const { kv, state } of this.shards) {
      kv.write(state.encodeDirty());
      for (const [key, value] of await treeRecords(kv)) all.set(key, value);
    }
    return all;
  }

  usedInodes(): number {
    return this.shards.reduce((sum, { state }) => sum + state.usage().inodes, 0);
  }
}

function unlockPlaces(state: KvState): void {
  const book = state.transactions();
  state.setTransactions(book);
  book.prepared = book.prepared.map((one) => ({ ...one, locks: one.locks.filter(({ mode }) => mode !== "place") }));
}

/** Says which command of which client it is. */
export function nameOf({ clientId, shard, seq }: Pick<TransactRequest, "clientId" | "shard" | "seq">): string {
  return `command ${seq} of client ${clientId?.slice(0, 4)} in shard ${shard}`;
}

/** One course on its way. */
export class Work {
  /** Whose leader does it. */
  readonly shard: number;
  readonly #world: ShardedWorld;
  readonly #course: Course<unknown>;
  readonly #onEnd: () => void;
  #asks: readonly Ask[] = [];
  #answers: (Answer | undefined)[] = [];
  result: unknown = null;
  isDone = false;

  constructor(world: ShardedWorld, shard: number, course: Course<unknown>, onEnd: () => void) {
    this.#world = world;
    this.shard = shard;
    this.#course = course;
    this.#onEnd = onEnd;
    this.#go([]);
  }

  #go(answers: readonly Answer[]): void {
    const next = this.#course.next(answers);
    if (next.done === true) {
      this.result = next.value;
      this.isDone = true;
      this.#onEnd();
      return;
    }
    this.#asks = next.value;
    this.#answers = this.#asks.map(() => undefined);
  }

  /** Answers one of the open questions; false when all of them have to wait. */
  step(draw: number): boolean {
    const open = this.#asks.flatMap((_, index) => (this.#answers[index] === undefined ? [index] : []));
    for (let tried = 0; tried < open.length; tried++) {
      const index = open[(draw + tried) % open.length] as number;
      const answer = this.#world.answer(this.#asks[index] as Ask);
      if (answer === undefined) continue;
      this.#answers[index] = answer;
      if (open.length === 1) this.#go(this.#answers as Answer[]);
      return true;
    }
    return false;
  }

  /** To its end, without anybody else. */
  finish(): unknown {
    for (let steps = 0; !this.isDone; steps++) if (steps > 10_000 || !this.step(0)) throw new Error("a transaction does not go on");
    return this.result;
  }
}
