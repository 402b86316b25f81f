/**
 * The shards that this node serves under one roster, as background work and admin calls use them.
 *
 * They are handed out when this node has applied everything that was committed before: what clients
 * see then is what was acknowledged. When the roster is over, nothing is taken any more.
 */
import { assert, CfsError } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Logger, Random, SegmentId } from "@cfs/core";
import { Transactions } from "@cfs/replication";
import { listSessions, shardOf, shardOfSegment } from "@cfs/namespace";
import type { Command, KvState, Placement, Segment, Session, Superblock, Usage } from "@cfs/namespace";
import type { ProposalBarrier, Shard, ShardAccess } from "@cfs/replication";
import { pagesOf, segmentPages } from "./walk/pages.ts";
import type { Replicas } from "./replicas.ts";
import type { Team } from "./team.ts";
import type { Tenures } from "./tenures.ts";
import type { TransactionGate } from "./transaction-gate.ts";

export interface ShardsParts {
  readonly replicas: Replicas;
  readonly team: Team;
  readonly tenures: Tenures;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface ShardsOptions {
  /** For tests: every new directory goes to another shard than its parent. Default: false. */
  readonly isScattered?: boolean;
}

const segmentsPerPage = 512;
const sessionsPerPage = 2_048;

export class Shards {
  /** In ascending order. */
  readonly list: readonly Shard[];
  readonly team: Team;
  readonly tenures: Tenures;
  readonly gate: TransactionGate;
  readonly barrier: ProposalBarrier;
  readonly placement: Placement;
  readonly #replicas: Replicas;
  /** By number; null for those of other nodes. */
  readonly #all: readonly ({ readonly shard: Shard; readonly transactions: Transactions } | null)[];

  private constructor({ replicas, team, clock, random, logger }: ShardsParts, tenures: Tenures, { isScattered = false }: ShardsOptions) {
    const access = (shard: number): ShardAccess => this.gate.through(this.access(shard));
    this.team = team;
    this.tenures = tenures;
    this.gate = tenures.gate;
    this.barrier = tenures.barrier;
    this.placement = { shardCount: replicas.groups.length, isScattered };
    this.#replicas = replicas;
    this.#all = replicas.groups.map((id) => {
      const tenure = tenures.at(id - 1) ?? null;
      if (tenure === null) return null;
      const shard = tenure.shard.during(team);
      return { shard, transactions: new Transactions({ shard, beside: tenure.transactions, access, clock, random, logger }) };
    });
    this.list = this.#all.flatMap((own) => own?.shard ?? []);
  }

  /** Takes over the leadership of the shards. AGAIN when the roster is over. */
  static async open(parts: ShardsParts, options: ShardsOptions = {}): Promise<Shards> {
    const { team, tenures } = parts;
    await tenures.take(team);
    return new Shards(parts, tenures, options);
  }

  /** Ends the transactions of earlier epochs, once all nodes have their shards. */
  async settle(): Promise<void> {
    await Promise.all(this.list.map(({ id }) => this.transactionsOf(id - 1).settle()));
  }

  /** Any shard of the file system, as transactions reach it. */
  access(shard: number): ShardAccess {
    return this.#all[shard]?.transactions ?? this.tenures.access(shard, this.team);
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

  /** A command of the server's own that may need other shards too, and must succeed. */
  async commit(shard: number, command: Command, refusal: string): Promise<void> {
    const { outcome } = await this.transactionsOf(shard).propose({ clientId: null, seq: 0, seqCount: 0, command, payload: null });
    if (outcome.errno !== 0) throw CfsError.fromErrno(outcome.errno, refusal);
  }

  /** The replicas stay. */
  async close(): Promise<void> {
    this.team.end();
    this.tenures.calls.review();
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

/** The clients that have a session in a shard.  */
export async function clientsOf(state: KvState): Promise<readonly ClientId[]> {
  const found: ClientId[] = [];
  for await (const { items } of pagesOf<Session>(sessionsPerPage, (last) => listSessions(state, last?.clientId ?? null, sessionsPerPage)))
    found.push(...items.map(({ clientId }) => clientId));
  return found;
}
