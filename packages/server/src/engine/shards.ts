/**
 * The shards of a file system, on the node that leads all of them: what sessions and background
 * work use.
 *
 * They are handed out when this node has applied everything that was committed before: what clients
 * see then is what was acknowledged. When the leadership is over, nothing is taken any more.
 */
import { assert, CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Random, SegmentId } from "@cfs/core";
import { Shard, Transactions } from "@cfs/replication";
import { listSegments, shardOf, shardOfSegment } from "@cfs/namespace";
import type { Command, KvSnapshot, Segment, Usage } from "@cfs/namespace";
import type { ShardAccess } from "@cfs/replication";
import type { ShardLog, ShardLogs } from "@cfs/session/server";
import type { Leadership, Replicas } from "./replicas.ts";
import { TransactionGate } from "./transaction-gate.ts";

export interface ShardsParts {
  readonly replicas: Replicas;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface ShardsOptions {
  /** For tests: every new directory goes to another shard than its parent. Default: false. */
  readonly isScattered?: boolean;
}

const segmentsPerPage = 512;

export class Shards {
  /** By number. */
  readonly list: readonly Shard[];
  /** Of each shard: what takes part in commands that need several. */
  readonly transactions: readonly Transactions[];
  readonly leadership: Leadership;
  readonly #gate: TransactionGate;
  readonly #isScattered: boolean;

  private constructor(
    leadership: Leadership,
    list: readonly Shard[],
    { clock, random, logger }: ShardsParts,
    { isScattered = false }: ShardsOptions,
  ) {
    this.leadership = leadership;
    this.#gate = new TransactionGate({ shards: list, clock });
    this.#isScattered = isScattered;
    this.list = list;
    const access = (shard: number): ShardAccess => {
      const transactions = this.transactions[shard];
      assert(transactions !== undefined, "all shards are on this node");
      return this.#gate.through(transactions);
    };
    this.transactions = list.map((shard) => new Transactions({ shard, access, clock, random, logger }));
  }

  /** Takes over the leadership of all shards. AGAIN when another node leads the first one. */
  static async open(parts: ShardsParts, options: ShardsOptions = {}): Promise<Shards> {
    const { replicas, clock } = parts;
    const leadership = await replicas.lead();
    const { driver } = replicas;
    const list = replicas.groups.map((id) => new Shard(id, { driver, clock, leadership, machine: replicas.machine(id) }));
    const shards = new Shards(leadership, list, parts, options);
    try {
      await Promise.all(shards.transactions.map((transactions) => transactions.settle()));
      return shards;
    } catch (reason) {
      await shards.close();
      throw reason;
    }
  }

  /** Has the root directory, and the table of drives. */
  get first(): Shard {
    return this.#at(0);
  }

  ofInode(ino: InodeNumber): Shard {
    return this.#at(shardOf(ino, this.list.length));
  }

  ofSegment(id: SegmentId): Shard {
    return this.#at(shardOfSegment(id));
  }

  #at(number: number): Shard {
    const shard = this.list[number];
    assert(shard !== undefined, "a file system has all its shards");
    return shard;
  }

  /** The record of a segment as it is now. */
  segment(id: SegmentId): Segment | null {
    return this.ofSegment(id).state.segment(id);
  }

  /** All segments, page by page, for whoever walks them. */
  async *segments(): AsyncGenerator<Segment> {
    for (const { state } of this.list) {
      for (let after: SegmentId | 0 = 0; ;) {
        const page: readonly Segment[] = await listSegments(state, after, segmentsPerPage);
        yield* page;
        const last: Segment | undefined = page.at(-1);
        if (page.length < segmentsPerPage || last === undefined) break;
        after = last.id;
      }
    }
  }

  /** The sums over all shards. */
  usage(): Readonly<Usage> {
    const [first, ...others] = this.list.map(({ state }) => state.usage());
    assert(first !== undefined, "a file system has a shard");
    if (others.length === 0) return first;
    const sums = { ...first };
    for (const usage of others) for (const name of Object.keys(sums) as (keyof Usage)[]) sums[name] += usage[name];
    return sums;
  }

  /** As sessions use them. */
  get logs(): ShardLogs {
    const placement = { shardCount: this.list.length, isScattered: this.#isScattered };
    return { placement, list: this.list.length === 1 ? this.list : this.list.map((shard, number) => this.#withOthers(shard, number)) };
  }

  /** A command of the server's own that may need other shards too, and must succeed. */
  async commit(shard: number, command: Command, refusal: string): Promise<void> {
    const transactions = this.transactions[shard];
    assert(transactions !== undefined, "a file system has all its shards");
    const { outcome } = await transactions.propose({ clientId: null, seq: 0, seqCount: 0, command, payload: null });
    if (outcome.errno !== 0) throw CfsError.fromErrno(outcome.errno, refusal);
  }

  /**
   * The states of all shards at one moment at which no transaction is open: as `checkState` wants
   * them. To be closed before the shards.
   */
  snapshots(): Promise<readonly KvSnapshot[]> {
    return this.#gate.snapshots();
  }

  /** Commands of clients may need other shards too. */
  #withOthers(shard: Shard, number: number): ShardLog {
    const transactions = this.transactions[number];
    assert(transactions !== undefined, "each shard takes part in transactions");
    return {
      get state() {
        return shard.state;
      },
      propose: (proposal) => transactions.propose(proposal),
      run: (command) => shard.run(command),
      commit: (command, refusal) => shard.commit(command, refusal),
      whenRoom: (payloadBytes) => shard.whenRoom(payloadBytes),
      whenUnlocked: (ino) => shard.whenUnlocked(ino),
    };
  }

  /** The replicas stay. */
  async close(): Promise<void> {
    await Promise.all(this.transactions.map((transactions) => transactions.close()));
    await Promise.all(this.list.map((shard) => shard.close()));
  }
}
