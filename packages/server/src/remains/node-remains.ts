/** The replicas that the drives of one node still have, with their journal applied in memory. */
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import { OverlayKv, payloadKey, shardCountMax } from "@cfs/namespace";
import { decodeHead, GroupRemains, NamespaceMachine } from "@cfs/replication";
import type { LogPosition } from "@cfs/replication";
import { JournalRemains, StateRemains } from "@cfs/storage/remains";
import type { DriveRemains } from "@cfs/storage/remains";
import { smallCaches } from "@cfs/tier/recovery";

/** The position is that of the last entry in its state. */
export interface ReplicaFacts extends LogPosition {
  readonly shard: number;
  /** The highest term that it has heard of. */
  readonly termMax: number;
  /** It needs a majority of each list. */
  readonly voters: readonly (readonly number[])[];
}

export interface RemainingReplica {
  readonly facts: ReplicaFacts;
  readonly machine: NamespaceMachine;
}

/** Sorts the replica first that Raft would elect. It has all that the others know as committed. */
export function newestFirst({ facts: one }: { readonly facts: LogPosition }, { facts: other }: { readonly facts: LogPosition }): number {
  // A state without its journal may not know its term.
  return (one.term > 0 && other.term > 0 ? other.term - one.term : 0) || other.index - one.index;
}

export class NodeRemains {
  /** Both by shard. */
  readonly replicas: Map<number, RemainingReplica> = new Map();
  readonly logs: Map<number, GroupRemains> = new Map();
  /** The node has forgotten something that it has acknowledged. */
  hasLoss = false;
  readonly #journal: JournalRemains;
  readonly #state: StateRemains;

  private constructor(journal: JournalRemains, state: StateRemains) {
    this.#journal = journal;
    this.#state = state;
  }

  static async open(drives: readonly DriveRemains[], scratch: string, onNote: (text: string) => void): Promise<NodeRemains> {
    const journal = await JournalRemains.open(drives);
    await using stack = new AsyncDisposableStack();
    const node = stack.use(new NodeRemains(journal, await StateRemains.open(drives, scratch, onNote)));
    await journal.replay((head, place) => decodeHead(head, (record) => node.#logOf(record.group - 1).take(record, place)));
    const names = drives.map(({ path }) => path).join(", ");
    if (node.#state.isEmpty) onNote(`there is no copy of the state on ${names}`);
    if (journal.isEmpty || journal.hasLoss) onNote(`the journal on ${names} is ${journal.isEmpty ? "missing" : "damaged"}`);
    node.hasLoss = journal.hasLoss || (journal.isEmpty && !node.#state.isEmpty);
    const kv = new OverlayKv(node.#state);
    for (let shard = 0; shard < (node.shardCount || shardCountMax); shard++) {
      await node.#replay(kv, shard).catch((reason: unknown) => {
        const { code, text } = CfsError.from(reason);
        if (code !== "CORRUPT") throw reason;
        if (node.logs.has(shard)) onNote(`shard ${shard} on ${names} cannot be used: ${text}`);
        node.hasLoss = true;
      });
    }
    stack.move();
    return node;
  }

  #logOf(shard: number): GroupRemains {
    const log = this.logs.get(shard) ?? new GroupRemains();
    this.logs.set(shard, log);
    return log;
  }

  async #replay(kv: OverlayKv, shard: number): Promise<void> {
    const log = this.logs.get(shard) ?? new GroupRemains();
    const parts = { kv, clock: systemClock(), logger: silentLogger, caches: smallCaches, keepsFormerStates: true };
    const machine = await NamespaceMachine.open(parts, shard + 1, log.snapshot?.index ?? -1);
    const { index, term } = log.replay(machine);
    this.hasLoss ||= index < (log.snapshot?.index ?? 0);
    if (machine.state.superblock() === null) return;
    const voters = [log.configuration?.voters ?? [], log.configuration?.votersOutgoing ?? []].filter(({ length }) => length > 0);
    this.replicas.set(shard, { machine, facts: { shard, index, term, termMax: Math.max(term, log.term), voters } });
  }

  /** 0 without any replica. */
  get shardCount(): number {
    return this.replicas.values().next().value?.machine.state.superblock()?.shardCount ?? 0;
  }

  get hasDamagedState(): boolean {
    return this.#state.hasDamage;
  }

  get hasState(): boolean {
    return !this.#state.isEmpty;
  }

  /** Null if the node does not have it. Term 0 accepts any, as in the log of a server. */
  async readPayload(shard: number, { index, term }: LogPosition): Promise<Uint8Array | null> {
    const place = this.logs.get(shard)?.payloads.get(index) ?? null;
    const logged = place !== null && (term === 0 || place.term === term) ? await this.#journal.readPayload(place) : null;
    return logged ?? this.replicas.get(shard)?.machine.space.get(payloadKey(index)) ?? null;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#state[Symbol.asyncDispose]();
  }
}
