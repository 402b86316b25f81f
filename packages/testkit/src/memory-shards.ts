/**
 * The states of all shards of a memory server, which apply commands in one order. A command that
 * needs several shards becomes a transaction at once: nobody else is there to hinder it.
 */
import { assert } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { applyEntry, complete, copyRecord, KvState, MemoryKv, shardOf, transact } from "@cfs/namespace";
import type { Answer, Ask, Command, Course, Outcome, Placement } from "@cfs/namespace";

export interface ShardEntry {
  /** Where it goes. */
  readonly shard: number;
  readonly command: Command;
  readonly clientId: ClientId | null;
  /** Of all commands of the client, whatever the shard. */
  readonly seq: number;
  /** Of the payload. */
  readonly index: number;
}

export class MemoryShards {
  readonly #kvs: readonly MemoryKv[];
  #states: readonly KvState[];
  #transactionCount = 0;

  constructor({ shardCount }: Placement, kvs: readonly MemoryKv[] = Array.from({ length: shardCount }, () => new MemoryKv())) {
    this.#kvs = kvs;
    this.#states = this.#kvs.map((kv) => new KvState(kv));
  }

  get states(): readonly KvState[] {
    return this.#states;
  }

  stateOf(ino: InodeNumber): KvState {
    return this.#of(shardOf(ino, this.#states.length));
  }

  #of(shard: number): KvState {
    const state = this.#states[shard];
    assert(state !== undefined, "the shard exists");
    return state;
  }

  /** The last command of the client that any shard has; null without a session. */
  lastSeq(clientId: ClientId): number | null {
    if (this.#of(0).session(clientId) === null) return null;
    return Math.max(...this.#states.map((state) => state.session(clientId)?.seq ?? 0));
  }

  /** The states go to their stores. */
  store(): void {
    this.#states.forEach((state, shard) => this.#kvs[shard]?.write(state.encodeDirty()));
  }

  /** Only the stores are left. */
  restart(): void {
    this.#states = this.#kvs.map((kv) => new KvState(kv));
  }

  apply({ shard, command, clientId, seq, index }: ShardEntry): Outcome {
    const state = this.#of(shard);
    // Commands in between went to other shards.
    const seqCount = clientId === null ? 0 : seq - (state.session(clientId)?.seq ?? 0);
    const outcome = applyEntry(state, { clientId, seq, seqCount, command }, { index, term: 1 });
    if (outcome.postponed === undefined) return outcome;
    const nextId = () => ({ shard, term: 1, number: ++this.#transactionCount });
    const course = transact({ shard, clientId, seq, seqCount, command }, { shardCount: this.#states.length, nextId });
    const { outcome: transacted, decision } = this.#follow(course, index);
    if (decision !== null) this.#follow(complete(shard, decision), index);
    return transacted;
  }

  #follow<Result>(course: Course<Result>, index: number): Result {
    for (let next = course.next([]); ; next = course.next(next.value.map((ask) => this.#answer(ask, index))))
      if (next.done === true) return next.value;
  }

  #answer(ask: Ask, index: number): Answer {
    switch (ask.kind) {
      case "read":
        return copyRecord(this.#of(ask.shard), ask.wanted);
      case "propose":
        return applyEntry(this.#of(ask.shard), ask.entry, { index, term: 1 });
      case "confirm":
        return null;
      default:
        throw new Error("a transaction was hindered, though it is alone");
    }
  }
}
