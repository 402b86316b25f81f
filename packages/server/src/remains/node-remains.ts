/** The replicas that the drives of one node still have, with their journal applied in memory. */
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import { KeySpace, OverlayKv, payloadKey, shardCountMax } from "@cfs/namespace";
import type { KvReader } from "@cfs/namespace";
import { decodeHead, GroupRemains, NamespaceMachine, readStateHead, statePrefix } from "@cfs/replication";
import type { LogPosition } from "@cfs/replication";
import { JournalRemains, StateRemains } from "@cfs/storage/remains";
import type { DriveRemains } from "@cfs/storage/remains";
import { smallCaches } from "@cfs/tier/recovery";
import { pastDamagedKeys, unlessDamaged } from "./past-damage.ts";
import type { KeyGap } from "./past-damage.ts";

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

/** The superblock and the heads and settings of all features have keys of these forms. */
const headKeys = Array.from({ length: 58 }, (_, at) => String.fromCharCode(65 + at)).flatMap((letter) =>
  ["", "\0", "\x01", "\x02", "\x03", "\x04", "c", "s"].map((rest) => letter + rest),
);

export class NodeRemains {
  /** Both by shard. */
  readonly replicas: Map<number, RemainingReplica> = new Map();
  readonly logs: Map<number, GroupRemains> = new Map();
  /** The node has forgotten something that it has acknowledged. */
  hasLoss = false;
  readonly #journal: JournalRemains;
  readonly #state: StateRemains;
  readonly #kv: OverlayKv;

  private constructor(journal: JournalRemains, state: StateRemains) {
    this.#journal = journal;
    this.#state = state;
    this.#kv = new OverlayKv(state);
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
    for (let shard = 0; shard < (node.shardCount || shardCountMax); shard++) {
      await node
        .#replay(shard, (text) => onNote(`shard ${shard} on ${names} ${text}`))
        .catch((reason: unknown) => {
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

  async #replay(shard: number, onNote: (text: string) => void): Promise<void> {
    const log = this.logs.get(shard) ?? new GroupRemains();
    const parts = { kv: this.#kv, clock: systemClock(), logger: silentLogger, caches: smallCaches, keepsFormerStates: true };
    const open = (): Promise<NamespaceMachine> => NamespaceMachine.open(parts, shard + 1, log.snapshot?.index ?? -1);
    let machine = await open();
    let position = await unlessDamaged(() => log.replay(machine));
    if (position === null) {
      // The entry is half applied, and later ones may depend on it.
      const { appliedIndex } = machine;
      position = log.replay((machine = await open()), appliedIndex);
      onNote(`lacks its last ${log.lastIndex - appliedIndex} entries, because the first of them needs a damaged record`);
      this.hasLoss = true;
    }
    const { index, term } = position;
    this.hasLoss ||= index < (log.snapshot?.index ?? 0);
    if (machine.state.superblock() === null) return;
    const voters = [log.configuration?.voters ?? [], log.configuration?.votersOutgoing ?? []].filter(({ length }) => length > 0);
    this.replicas.set(shard, { machine, facts: { shard, index, term, termMax: Math.max(term, log.term), voters } });
  }

  /** The records of a replica, whose scans pass what is damaged in all copies. */
  soundRecords(shard: number, onGap: (gap: KeyGap) => void): KvReader {
    const prefix = statePrefix(shard + 1, readStateHead(this.#kv, shard + 1).generation);
    const below = pastDamagedKeys(
      this.#state,
      headKeys.map((key) => prefix + key),
      ({ begin, end }) => onGap({ begin: begin.slice(prefix.length), end: end.slice(prefix.length) }),
    );
    return new KeySpace(this.#kv.over(below), prefix);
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
