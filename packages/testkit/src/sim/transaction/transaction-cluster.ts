/**
 * Three machines with the shards of one file system, and how they and clients reach the leader of
 * each. It notes which commands took effect, in which order.
 */
import { CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { checkState, decodeCommands, encodeCommands, rulesVersionMax } from "@cfs/namespace";
import type { Command, Outcome } from "@cfs/namespace";
import { firstDifference, OneState, treeRecords } from "@cfs/namespace/testing";
import { decodeEntries, outcomesOf } from "@cfs/replication";
import type { AppliedCommand, ShardAccess } from "@cfs/replication";

import { SimNetwork } from "../engine/sim-network.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Machine, Patient } from "../nemesis.ts";
import { throughCodec } from "../shard/shard-cluster.ts";
import { SafetyViolation } from "../violation.ts";
import { TransactionNode } from "./transaction-node.ts";
import type { Batch, Led, TransactionBug } from "./transaction-node.ts";

const nodeCount = 3;
const callTimeoutUs = 1_500_000;

export const startTime = { sec: 1000, nsec: 0 };

export interface ClusterOptions {
  readonly shardCount: number;
  readonly compactEntries: number;
  /** 0 to 1: commands between shards that get no answer. Half of them never arrive. Default 0. */
  readonly unansweredRate?: number;
  readonly planted?: TransactionBug | null;
  /** An entry was applied for the first time. */
  readonly onEntry?: (node: TransactionNode, shard: number, command: Command) => void;
}

interface Committed {
  readonly clientId: ClientId;
  readonly command: Command;
}

export class TransactionCluster implements Patient {
  readonly links: SimNetwork<Batch>;
  readonly nodes: readonly TransactionNode[];
  readonly committed: Committed[] = [];
  readonly #sim: Simulation;
  readonly #random: SimRandom;
  readonly #options: ClusterOptions;
  /** Of each shard, the index of the last entry that anybody has applied. */
  readonly #seen: number[];
  /** A leader goes on with a call after its caller has given up. Each says whether it still can. */
  readonly #calls: Set<() => boolean> = new Set();
  /** Of each shard, the number of each client's last command. */
  readonly #seqs: readonly Map<ClientId, number>[];

  constructor(sim: Simulation, options: ClusterOptions) {
    this.#sim = sim;
    this.#random = sim.random.fork("cluster");
    this.#options = options;
    this.#seen = new Array<number>(options.shardCount).fill(0);
    this.#seqs = this.#seen.map(() => new Map<ClientId, number>());
    this.links = new SimNetwork<Batch>({ queue: sim.queue, random: sim.random.fork("links"), wire: throughCodec });
    this.nodes = Array.from(
      { length: nodeCount },
      (_, index) =>
        new TransactionNode(
          {
            sim,
            network: this.links,
            random: sim.random.fork(`node ${index}`),
            nodeCount,
            shardCount: options.shardCount,
            compactEntries: options.compactEntries,
            planted: options.planted ?? null,
            access: (node, shard) => this.#accessFrom(node, shard),
            onApplied: (node, shard, commands, outcomes) => this.#onApplied(node, shard, commands, outcomes),
          },
          index + 1,
        ),
    );
    for (const node of this.nodes) node.start();
  }

  machines(): readonly Machine[] {
    return this.nodes;
  }

  favourite(): Machine | null {
    return this.leaderOf(this.#random.below(this.#options.shardCount));
  }

  act(): void {}

  leaderOf(shard: number): TransactionNode | null {
    return this.nodes.find(({ process, led }) => process.state !== "down" && led.has(shard)) ?? null;
  }

  #onApplied(node: TransactionNode, shard: number, commands: readonly AppliedCommand[], outcomes: readonly Outcome[]): void {
    for (const [at, { index, command: bytes }] of commands.entries()) {
      if (index <= (this.#seen[shard] as number)) continue;
      this.#seen[shard] = index;
      const each = outcomesOf(outcomes[at] as Outcome);
      for (const [place, { clientId, seq, seqCount, command }] of decodeEntries(bytes).entries()) {
        const { errno, postponed } = each[place] as Outcome;
        const seqs = this.#seqs[shard] as Map<ClientId, number>;
        if (clientId !== null && postponed === undefined && seq - seqCount === (seqs.get(clientId) ?? 0)) {
          seqs.set(clientId, seq);
          const carriedOut = command.type === "decide" ? decodeCommands(command.crossing.commands) : [command];
          if (errno === 0) this.committed.push(...carriedOut.map((one) => ({ clientId, command: one })));
        }
        this.#options.onEntry?.(node, shard, command);
      }
    }
  }

  /**
   * A client, or another node, asks whoever leads the shard. Rejects with TIMED_OUT when it hears
   * nothing.
   */
  call<T>(shard: number, work: (led: Led) => Promise<T>, from: TransactionNode | null = null): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const { queue } = this.#sim;
    const life = from?.process.life;
    const delayUs = (): number => 50 + this.#random.exponential(300);
    const back = (to: TransactionNode, settle: () => void): void => {
      if (from !== null && this.links.isCut(to.id, from.id)) return;
      queue.schedule(delayUs(), () => (from === null ? settle() : from.process.arriveIn(life as number, settle)));
    };
    queue.schedule(callTimeoutUs, () => {
      const late = (): void => reject(new CfsError("TIMED_OUT", `the leader of shard ${shard} does not answer`));
      if (from === null) late();
      else from.process.arriveIn(life as number, late);
    });
    const to = this.leaderOf(shard);
    if (to === null) {
      queue.schedule(delayUs(), () => reject(new CfsError("AGAIN", `shard ${shard} has no leader`)));
      return promise;
    }
    if (from !== null && this.links.isCut(from.id, to.id)) return promise;
    queue.schedule(delayUs(), () =>
      to.process.arrive(() => {
        const led = to.led.get(shard);
        if (led === undefined) return back(to, () => reject(new CfsError("AGAIN", `node ${to.id} does not lead shard ${shard}`)));
        const { life: ownLife } = to.process;
        const isRunning = (): boolean => to.process.life === ownLife && to.led.get(shard) === led;
        this.#calls.add(isRunning);
        const working = work(led);
        const forget = (): boolean => this.#calls.delete(isRunning);
        working.then(forget, forget);
        working.then(
          (value) => back(to, () => resolve(value)),
          (reason: unknown) => {
            if (!(reason instanceof CfsError)) this.#sim.fail(reason);
            back(to, () => reject(reason));
          },
        );
        return undefined;
      }),
    );
    return promise;
  }

  #accessFrom(from: TransactionNode, shard: number): ShardAccess {
    const isLost = (command: Command): boolean =>
      this.#options.planted === "loseFinish" && command.type === "finish" && command.isCommitted && this.#random.chance(0.1);
    const sent = (command: Command): Command => {
      if (this.#options.planted === "finishWholeChain" && command.type === "finish" && command.count !== undefined)
        return { ...command, isCommitted: true };
      if (this.#options.planted !== "prepareFirstOnly" || command.type !== "prepare") return command;
      const { crossing } = command;
      return { ...command, crossing: { ...crossing, commands: encodeCommands(decodeCommands(crossing.commands).slice(0, 1)) } };
    };
    const run = async (command: Command): Promise<Outcome> => {
      const send = (): Promise<Outcome> => this.call(shard, ({ transactions }) => transactions.run(sent(command)), from);
      const { unansweredRate = 0 } = this.#options;
      if (unansweredRate === 0 || !this.#random.chance(unansweredRate)) return send();
      if (this.#random.chance(0.5)) await send();
      throw new CfsError("TIMED_OUT", `the leader of shard ${shard} does not answer`);
    };
    return {
      read: (wanted) => this.call(shard, ({ transactions }) => transactions.read(wanted), from),
      readAll: (wanted) => this.call(shard, ({ transactions }) => transactions.readAll(wanted), from),
      run: (command) => (isLost(command) ? Promise.resolve({ errno: 0 }) : run(command)),
      fateOf: (id) => this.call(shard, ({ transactions }) => transactions.fateOf(id), from),
      confirm: () => this.call(shard, ({ transactions }) => transactions.confirm(), from),
    };
  }

  /** What keeps the cluster from being at rest; null: nothing. */
  unrest(): string | null {
    if ([...this.#calls].some((isRunning) => isRunning())) return "a leader still works on a call";
    for (const [shard, seen] of this.#seen.entries()) {
      const led = this.leaderOf(shard)?.led.get(shard);
      if (led === undefined) return `shard ${shard} has no leader`;
      const { prepared, decisions } = led.shard.state.transactions();
      if (prepared.length + decisions.length > 0) return `shard ${shard} has open transactions`;
      if (led.shard.appliedIndex < seen) return `the leader of shard ${shard} is behind`;
    }
    return null;
  }

  /**
   * At rest: the tree is what the commands give one after the other, and all shards fit together.
   */
  async judge(clients: readonly ClientId[]): Promise<void> {
    const readers = [];
    const records = new Map<string, string>();
    for (const shard of this.#seen.keys()) {
      const machine = this.leaderOf(shard)?.machines.get(shard);
      if (machine === undefined) throw new SafetyViolation("progress", `shard ${shard} has no leader`);
      await machine.checkpoint();
      readers.push(machine.space);
      for (const [key, value] of await treeRecords(machine.space)) records.set(key, value);
    }
    const [problem] = await checkState(readers);
    if (problem !== undefined)
      throw new SafetyViolation("sound state", `shard ${problem.shard}, ${problem.what} ${problem.id}: ${problem.message}`);
    const one = new OneState(clients, startTime);
    one.run({ type: "raiseRules", version: rulesVersionMax });
    for (const { clientId, command } of this.committed) {
      const errno = one.run(command, clientId);
      if (errno !== 0)
        throw new SafetyViolation("one order", `a command took effect that fails with errno ${errno}: ${JSON.stringify(command)}`);
    }
    const difference = firstDifference(await one.records(), records);
    if (difference !== null) throw new SafetyViolation("one order", difference);
  }
}
