/**
 * The shards that this node serves, as background work and admin calls use them
 * (docs/internals/workers.md). They are handed out when this node has applied everything that was
 * committed before.
 *
 *   pinned    those of one roster; they take no proposal when it is over
 *   present   those of the newest roster, for the parts of the engine, which outlive it
 *   tenured   as `present`, but each takes proposals for as long as its tenure lasts
 *
 * Invariant: a call, or a commit in pinned or present shards, returns only under the roster in
 * which it began. Work that waits for anything else can find another roster afterwards.
 */
import { assert, CfsError } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Logger, Random, SegmentId } from "@cfs/core";
import { Transactions } from "@cfs/replication";
import { emptyUsage, listSessions, shardOf, shardOfSegment } from "@cfs/namespace";
import type { Command, KvState, Placement, Segment, Session, Superblock, Usage } from "@cfs/namespace";
import type { NamespaceMachine, ProposalBarrier, Shard, ShardAccess } from "@cfs/replication";
import { Offers } from "./offers.ts";
import { firstGroup } from "./replicas.ts";
import { pagesOf, segmentPages } from "./walk/pages.ts";
import type { Replicas } from "./replicas.ts";
import type { CallsOf, Team } from "./team.ts";
import type { Tenure, Tenures } from "./tenures.ts";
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

/** By number; null for those of other nodes. */
type OwnShards = readonly (Pick<Tenure, "shard" | "transactions"> | null)[];

export interface RosterChange {
  /** The tenure of the first shard on this node goes on, so nobody else has changed its records. */
  readonly hasKeptFirst: boolean;
}

export class Shards {
  readonly tenures: Tenures;
  readonly gate: TransactionGate;
  readonly barrier: ProposalBarrier;
  readonly placement: Placement;
  readonly #parts: ShardsParts;
  readonly #kind: "pinned" | "present" | "tenured";
  readonly #offers = new Offers();
  readonly #listeners: ((change: RosterChange) => void)[] = [];
  #pinned: Shards = this;
  #all: OwnShards = [];
  #list: readonly Shard[] = [];
  #firstTenure: Tenure | undefined;

  private constructor(parts: ShardsParts, placement: Placement, kind: "pinned" | "present" | "tenured") {
    this.#parts = parts;
    this.#kind = kind;
    this.tenures = parts.tenures;
    this.gate = parts.tenures.gate;
    this.barrier = parts.tenures.barrier;
    this.placement = placement;
  }

  /** Takes over the leadership of the shards. AGAIN when the roster is over. */
  static async open(parts: ShardsParts, { isScattered = false }: ShardsOptions = {}): Promise<Shards> {
    const { team, tenures, replicas, clock, random, logger } = parts;
    await tenures.take(team);
    const shards = new Shards(parts, { shardCount: replicas.groups.length, isScattered }, "pinned");
    const access = (shard: number): ShardAccess => tenures.gate.through(shards.access(shard));
    shards.#offers.follow(team);
    shards.#set(
      replicas.groups.map((id) => {
        const tenure = tenures.at(id - 1);
        if (tenure === undefined) return null;
        const shard = tenure.shard.during(team);
        return { shard, transactions: new Transactions({ shard, beside: tenure.transactions, access, clock, random, logger }) };
      }),
    );
    return shards;
  }

  /** They have no shard, and answer no call, before their first `follow`. */
  lasting(kind: "present" | "tenured"): Shards {
    const shards = new Shards(this.#parts, this.placement, kind);
    shards.#pinned = this.#pinned;
    return shards;
  }

  /** All nodes have settled the proposals of the rosters before that of `next`. */
  follow(next: Shards): void {
    assert(this.#kind !== "pinned" && next.#kind === "pinned", "lasting shards follow those of one roster");
    assert(!next.team.isOver && (next === this.#pinned || this.team.isOver), "a roster begins after the end of the last one");
    const first = this.tenures.at(0);
    const hasKeptFirst = first !== undefined && first === this.#firstTenure;
    this.#firstTenure = first;
    this.#pinned = next;
    this.#set(this.#kind === "present" ? next.#all : next.#all.map((_, number) => this.tenures.at(number) ?? null));
    assert(this.#list.length === next.team.shardCountOf(next.team.self), "this node leads all that the roster gives to it");
    this.#offers.follow(next.team);
    for (const listener of this.#listeners) listener({ hasKeptFirst });
  }

  /** For the tenured ones, in the turn in which tenures end. */
  dropEnded(): void {
    this.#set(this.#all.map((own) => (own?.shard.isLed === true ? own : null)));
  }

  #set(all: OwnShards): void {
    this.#all = all;
    this.#list = all.flatMap((own) => own?.shard ?? []);
  }

  /** In ascending order. */
  get list(): readonly Shard[] {
    return this.#list;
  }

  /** Between two rosters it is that of the last one, and over. */
  get team(): Team {
    return this.#pinned.#parts.team;
  }

  get pinned(): Shards {
    return this.#pinned;
  }

  /** The listener runs when a roster begins, before this node answers a call under it. */
  onRoster(listener: (change: RosterChange) => void): void {
    this.#listeners.push(listener);
  }

  /** As `Team.offer`, for all rosters that these shards follow. */
  offer<Calls extends object>(calls: Calls, once: readonly (keyof Calls)[] = []): CallsOf<Calls> {
    return this.#offers.add(calls, once);
  }

  /** What is known of the shards of the last roster, for those that are still here. */
  carry<Value>(known: ReadonlyMap<Shard, Value>): Map<Shard, Value> {
    return new Map([...known].filter(([{ id }]) => this.has(id - 1)).map(([{ id }, value]) => [this.at(id - 1), value]));
  }

  /** Ends the transactions of earlier leaders, once all nodes have their shards. */
  async settle(): Promise<void> {
    await Promise.all(this.list.map(({ id }) => this.transactionsOf(id - 1).settle()));
  }

  /** Any shard of the file system, as transactions reach it. */
  access(shard: number): ShardAccess {
    return this.#all[shard]?.transactions ?? this.tenures.access(shard, this.team);
  }

  transactionsOf(number: number): Transactions {
    return this.#own(number).transactions;
  }

  #own(number: number): NonNullable<OwnShards[number]> {
    const own = this.#all[number];
    if (own) return own;
    assert(this.#kind !== "pinned", "this node serves the shard");
    throw new CfsError("AGAIN", `shard ${number} has left server ${this.team.self}`, { details: { next: "try again" } });
  }

  has(number: number): boolean {
    return (this.#all[number] ?? null) !== null;
  }

  hasInode(ino: InodeNumber): boolean {
    return this.has(shardOf(ino, this.count));
  }

  hasSegment(id: SegmentId): boolean {
    return this.has(shardOfSegment(id));
  }

  /** Every node has it, and it can be behind. */
  get firstReplica(): Pick<Shard, "state" | "appliedIndex"> {
    return this.#parts.replicas.machine(firstGroup);
  }

  /** Also of a shard that another node serves. It can be behind, or empty. */
  replicaOf(number: number): NamespaceMachine {
    return this.#parts.replicas.machine(number + 1);
  }

  /** Of the whole file system. */
  get count(): number {
    return this.placement.shardCount;
  }

  /** The tables of nodes and drives, which every node has. */
  get map(): Superblock | null {
    return this.#parts.replicas.map;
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
    return this.#own(number).shard;
  }

  /** The record of a segment as it is now. */
  segment(id: SegmentId): Segment | null {
    return this.ofSegment(id).state.segment(id);
  }

  /**
   * All segments, page by page. Over tenured shards the walk leaves out the rest of a shard that
   * goes, and takes in those that come. Any other walk fails with its roster.
   */
  async *segments(onDamaged?: (shard: Shard) => void): AsyncGenerator<Segment> {
    const { team } = this;
    const seen = new Set<Shard>();
    for (let shard; (shard = this.#list.find((one) => !seen.has(one))) !== undefined; seen.add(shard)) {
      yield* segmentsWhileLed(shard, onDamaged);
      if (this.#kind !== "tenured") team.mustLast();
    }
  }

  /** The sums over the shards of this node. */
  usage(): Readonly<Usage> {
    return sumOf([emptyUsage(), ...this.list.map(({ state }) => state.usage())]);
  }

  /** A command of the server's own that may need other shards too, and must succeed. */
  async commit(shard: number, command: Command, refusal: string): Promise<void> {
    const { team } = this;
    const { outcome } = await this.transactionsOf(shard).propose({ clientId: null, seq: 0, seqCount: 0, command, payload: null });
    if (team !== this.team) throw new CfsError("TIMED_OUT", "the shards have got other leaders during a change");
    if (outcome.errno !== 0) throw CfsError.fromErrno(outcome.errno, refusal);
  }

  /** Ends the roster. The tenures stay. */
  async close(): Promise<void> {
    assert(this.#kind === "pinned", "a roster closes its own shards");
    this.team.end();
    this.tenures.calls.review();
    await Promise.all(this.list.map(({ id }) => this.transactionsOf(id - 1).close()));
    await Promise.all(this.list.map((shard) => shard.close()));
  }
}

async function* segmentsWhileLed(shard: Shard, onDamaged?: (shard: Shard) => void): AsyncGenerator<Segment> {
  for await (const { items } of segmentPages(shard.state, segmentsPerPage, onDamaged && (() => onDamaged(shard)))) {
    for (const segment of items) if (shard.isLed) yield segment;
    if (!shard.isLed) return;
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
