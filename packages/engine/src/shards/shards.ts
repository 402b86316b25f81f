/**
 * The shards that this node serves in an epoch: what sessions and background
 * work use.
 *
 * They are handed out when this node has applied everything that was committed before: what clients
 * see then is what was acknowledged. When the epoch is over, nothing is taken any more.
 */
import { assert, CfsError } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Logger, Random, SegmentId } from "@cfs/core";
import { ProposalBarrier, ProposalWindow, Shard, Transactions } from "@cfs/replication";
import { decodeCommand, encodeCommand, listSessions, shardOf, shardOfSegment } from "@cfs/namespace";
import type { Command, Fate, KvState, Missing, Outcome, RecordCopy, Segment, Superblock, TransactionId, Usage } from "@cfs/namespace";
import type { ShardAccess } from "@cfs/replication";
import type { ShardLog, ShardLogs } from "@cfs/session/server";
import { segmentPages } from "../walk/pages.ts";
import type { Replicas } from "./replicas.ts";
import type { Called, Team } from "./team.ts";
import { TransactionGate } from "./transaction-gate.ts";

export interface ShardsParts {
  readonly replicas: Replicas;
  readonly team: Team;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface ShardsOptions {
  /** For tests: every new directory goes to another shard than its parent. Default: false. */
  readonly isScattered?: boolean;
}

const segmentsPerPage = 512;

/** What the transactions of other nodes ask of a shard. */
interface TransactionCalls {
  read(shard: number, wanted: Missing): Promise<RecordCopy>;
  run(shard: number, command: Uint8Array): Promise<Outcome>;
  fateOf(id: TransactionId): Promise<Fate>;
  confirm(shard: number): Promise<void>;
}

export class Shards {
  /** In ascending order. */
  readonly list: readonly Shard[];
  readonly team: Team;
  /** By shard: the Raft term in which this node leads it. */
  readonly terms: ReadonlyMap<number, number>;
  readonly gate: TransactionGate;
  readonly barrier: ProposalBarrier = new ProposalBarrier();
  readonly #replicas: Replicas;
  /** By number; null for those of other nodes. */
  readonly #all: readonly ({ readonly shard: Shard; readonly transactions: Transactions } | null)[];
  readonly #callsOf: (node: number) => Called<TransactionCalls>;
  readonly #isScattered: boolean;

  private constructor({ replicas, team, clock, random, logger }: ShardsParts, { isScattered = false }: ShardsOptions) {
    const access = (shard: number): ShardAccess => this.gate.through(this.access(shard));
    const window = new ProposalWindow();
    const { barrier } = this;
    const open = (): void => barrier.open();
    team.over.then(open, open);
    this.team = team;
    this.#replicas = replicas;
    this.#isScattered = isScattered;
    this.#all = replicas.groups.map((id) => {
      if (!team.isOwn(id - 1)) return null;
      const shard = new Shard(id, { driver: replicas.driver, clock, window, barrier, leadership: team, machine: replicas.machine(id) });
      return { shard, transactions: new Transactions({ shard, access, clock, random, logger }) };
    });
    this.list = this.#all.flatMap((own) => own?.shard ?? []);
    this.terms = new Map(this.list.map(({ id, term }) => [id - 1, term]));
    this.gate = new TransactionGate({ shards: this.list, clock });
    this.#callsOf = team.offer<TransactionCalls>(
      {
        read: (shard, wanted) => this.transactionsOf(shard).read(wanted),
        run: (shard, command) => this.transactionsOf(shard).run(decodeCommand(command)),
        fateOf: (id) => this.transactionsOf(id.shard).fateOf(id),
        confirm: (shard) => this.transactionsOf(shard).confirm(),
      },
      ["run", "fateOf"],
    );
  }

  /** Takes over the leadership of the shards. AGAIN when the epoch is over. */
  static async open(parts: ShardsParts, options: ShardsOptions = {}): Promise<Shards> {
    await parts.replicas.lead(parts.team);
    return new Shards(parts, options);
  }

  /** Ends the transactions of earlier epochs, once all nodes have their shards. */
  async settle(): Promise<void> {
    await Promise.all(this.list.map(({ id }) => this.transactionsOf(id - 1).settle()));
  }

  /** Any shard of the file system, as transactions reach it. */
  access(shard: number): ShardAccess {
    if (this.#all[shard] !== null) return this.transactionsOf(shard);
    // Each call to a dark shard rejects.
    const calls = (): Called<TransactionCalls> => this.#callsOf(this.team.ownerOf(shard));
    return {
      read: async (wanted) => calls().read(shard, wanted),
      run: async (command) => calls().run(shard, encodeCommand(command)),
      fateOf: async (id) => calls().fateOf(id),
      confirm: async () => calls().confirm(shard),
    };
  }

  transactionsOf(number: number): Transactions {
    const transactions = this.#all[number]?.transactions;
    assert(transactions !== undefined, "this node serves the shard");
    return transactions;
  }

  /** Of the whole file system. */
  get count(): number {
    return this.#all.length;
  }

  /** The tables of nodes and drives, which every node has. */
  get map(): Superblock | null {
    return this.#replicas.map;
  }

  /** Has the root directory and the tables. Only the coordinator serves it. */
  get first(): Shard {
    return this.at(0);
  }

  ofInode(ino: InodeNumber): Shard {
    return this.at(shardOf(ino, this.count));
  }

  ofSegment(id: SegmentId): Shard {
    return this.at(shardOfSegment(id));
  }

  at(number: number): Shard {
    const shard = this.#all[number]?.shard;
    assert(shard !== undefined, "this node serves the shard");
    return shard;
  }

  /** The record of a segment as it is now. */
  segment(id: SegmentId): Segment | null {
    return this.ofSegment(id).state.segment(id);
  }

  /** All segments, page by page, for whoever walks them. */
  async *segments(): AsyncGenerator<Segment> {
    for (const { state } of this.list) for await (const { items } of segmentPages(state, segmentsPerPage)) yield* items;
  }

  /** The sums over the shards of this node. */
  usage(): Readonly<Usage> {
    return sumOf(this.list.map(({ state }) => state.usage()));
  }

  /** As sessions use them. */
  get logs(): ShardLogs {
    const placement = { shardCount: this.count, isScattered: this.#isScattered };
    return { placement, list: this.count === 1 ? this.list : this.#all.map((own) => own && this.#withOthers(own.shard, own.transactions)) };
  }

  /** A command of the server's own that may need other shards too, and must succeed. */
  async commit(shard: number, command: Command, refusal: string): Promise<void> {
    const { outcome } = await this.transactionsOf(shard).propose({ clientId: null, seq: 0, seqCount: 0, command, payload: null });
    if (outcome.errno !== 0) throw CfsError.fromErrno(outcome.errno, refusal);
  }

  /** Commands of clients may need other shards too. */
  #withOthers(shard: Shard, transactions: Transactions): ShardLog {
    return {
      get state() {
        return shard.state;
      },
      propose: (proposal) => transactions.propose(proposal),
      proposeCrossing: (proposals) => transactions.proposeCrossing(proposals),
      run: (command) => shard.run(command),
      commit: (command, refusal) => shard.commit(command, refusal),
      whenRoom: (payloadBytes) => shard.whenRoom(payloadBytes),
      whenUnlocked: (ino) => shard.whenUnlocked(ino),
      mustNotBeStranded: (ino) => shard.mustNotBeStranded(ino),
    };
  }

  /** The replicas stay. */
  async close(): Promise<void> {
    this.team.end();
    this.gate.open();
    await Promise.all(this.list.map(({ id }) => this.transactionsOf(id - 1).close()));
    await Promise.all(this.list.map((shard) => shard.close()));
  }
}

/** Adds up records of numbers, field by field. */
export function sumOf<Sums extends { [Name in keyof Sums]: number }>([first, ...others]: readonly Sums[]): Sums {
  assert(first !== undefined, "there is something to add up");
  const sums: Record<keyof Sums, number> = { ...first };
  for (const other of others) for (const name of Object.keys(sums) as (keyof Sums)[]) sums[name] += other[name];
  return sums as Sums;
}

/** The clients that have a session in a shard. A server admits far fewer than one page holds. */
export async function clientsOf(state: KvState): Promise<readonly ClientId[]> {
  return (await listSessions(state, null, 5_000)).map(({ clientId }) => clientId);
}
