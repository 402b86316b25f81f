/**
 * A client of a file system with several shards. It sends one command or one series at a time, and
 * sends it again until it has an answer.
 */
import { CfsError, errnoByCode, inodeNumber } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { homeShardOf, rulesVersionMax } from "@cfs/namespace";
import type { ClientCommand, Command, Outcome } from "@cfs/namespace";
import type { Proposal } from "@cfs/replication";

import type { Simulation } from "../engine/simulation.ts";
import type { TransactionCluster } from "./transaction-cluster.ts";
import { startTime } from "./transaction-cluster.ts";

const againUs = 30_000;
const grantCount = 20_000;

async function untilAnswered<T>(sim: Simulation, ask: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      await new Promise<void>((resolve) => void sim.queue.schedule(againUs, resolve));
    }
  }
}

export class TransactionClient {
  readonly id: ClientId;
  readonly #sim: Simulation;
  readonly #cluster: TransactionCluster;
  readonly #shardCount: number;
  readonly #seqs: number[];
  readonly #counts: number[] = [];

  constructor(sim: Simulation, cluster: TransactionCluster, id: ClientId, shardCount: number) {
    this.id = id;
    this.#sim = sim;
    this.#cluster = cluster;
    this.#shardCount = shardCount;
    this.#seqs = new Array<number>(shardCount).fill(0);
  }

  /** Opens a session in every shard. Before any trouble: it does not ask again. */
  async open(): Promise<void> {
    for (let shard = 0; shard < this.#shardCount; shard++) {
      await serverCommand(this.#sim, this.#cluster, shard, { type: "openSession", clientId: this.id });
      const grant = { type: "grantInodes", clientId: this.id, count: grantCount } as const;
      const { granted } = await serverCommand(this.#sim, this.#cluster, shard, grant);
      this.#counts.push(granted?.begin ?? 0);
    }
  }

  newInode(slot: number): InodeNumber {
    const shard = slot % this.#shardCount;
    const count = this.#counts[shard] ?? 0;
    this.#counts[shard] = count + 1;
    return inodeNumber(count, slot);
  }

  run(command: ClientCommand): Promise<Outcome> {
    return untilAnswered(this.#sim, this.#asking(command));
  }

  /** As a session does with commands that may share a transaction. It sends them all again. */
  runSeries(commands: readonly ClientCommand[]): Promise<readonly Outcome[]> {
    const home = homeShardOf(commands[0] as ClientCommand, this.#shardCount);
    const proposals = commands.map((command) => this.#numbered(home, command));
    return untilAnswered(this.#sim, () =>
      this.#cluster.call(home, async ({ shard, transactions }) => {
        const appliedSeq = shard.state.session(this.id)?.seq ?? 0;
        const committed = [];
        for (const proposal of proposals.filter(({ seq }) => seq <= appliedSeq)) committed.push(await transactions.propose(proposal));
        committed.push(...(await Promise.all(transactions.proposeCrossing(proposals.slice(committed.length)))));
        return committed.map(({ outcome }) => outcome);
      }),
    );
  }

  /** As a session does with any commands of one home, which need not be their usual one. */
  runChain(home: number, commands: readonly ClientCommand[]): Promise<readonly Outcome[]> {
    const proposals = commands.map((command) => this.#numbered(home, command));
    return untilAnswered(this.#sim, () =>
      this.#cluster.call(home, async ({ shard, transactions }) => {
        const open = proposals.filter(({ seq }) => seq > (shard.state.session(this.id)?.seq ?? 0));
        const plan = await transactions.chains.plan(this.id, commands.slice(commands.length - open.length));
        const steps = open.flatMap(({ seq }, at) => (plan[at] ? [{ ...plan[at], seq }] : []));
        if (steps.length > 0) await transactions.chains.begin(this.id, steps).prepared;
        const outcomes = await Promise.all(proposals.map(async (proposal) => (await transactions.propose(proposal)).outcome));
        if (outcomes.some(({ errno }) => errno === errnoByCode.AGAIN)) throw new CfsError("AGAIN", "the log has not taken a command");
        return outcomes;
      }),
    );
  }

  #numbered(shard: number, command: ClientCommand): Proposal {
    const seq = (this.#seqs[shard] ?? 0) + 1;
    this.#seqs[shard] = seq;
    return { clientId: this.id, seq, seqCount: 1, command, payload: null };
  }

  /** Null when it gets no answer. */
  async tryOnce(command: ClientCommand): Promise<Outcome | null> {
    try {
      return await this.#asking(command)();
    } catch (reason) {
      if (reason instanceof CfsError) return null;
      throw reason;
    }
  }

  /** All at once, one behind the other, to one shard. */
  runAll(shard: number, commands: readonly ClientCommand[]): Promise<readonly Outcome[]> {
    const proposals = commands.map((command) => this.#numbered(shard, command));
    return this.#cluster.call(shard, async ({ transactions }) => {
      const committed = await Promise.all(proposals.map((proposal) => transactions.propose(proposal)));
      return committed.map(({ outcome }) => outcome);
    });
  }

  #asking(command: ClientCommand): () => Promise<Outcome> {
    const shard = homeShardOf(command, this.#shardCount);
    const proposal = this.#numbered(shard, command);
    return async () => (await this.#cluster.call(shard, ({ transactions }) => transactions.propose(proposal))).outcome;
  }
}

export function serverCommand(sim: Simulation, cluster: TransactionCluster, shard: number, command: Command): Promise<Outcome> {
  return untilAnswered(sim, () => cluster.call(shard, ({ transactions }) => transactions.run(command)));
}

/** Makes the file system. */
export async function formatShards(sim: Simulation, cluster: TransactionCluster, shardCount: number): Promise<void> {
  for (let shard = 0; shard < shardCount; shard++) {
    await serverCommand(sim, cluster, shard, {
      type: "format",
      clusterId: "sim",
      shard,
      shardCount,
      drives: [],
      uid: 0,
      gid: 0,
      time: startTime,
    });
    await serverCommand(sim, cluster, shard, { type: "raiseRules", version: rulesVersionMax });
  }
}
