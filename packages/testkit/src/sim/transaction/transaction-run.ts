/**
 * One seed of a file system with several shards on three machines: clients change one tree while
 * machines and links fail; then all is calm, and the tree must be what the commands give one after
 * the other.
 */
import { assert, rootInode, shardKeyOf } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { homeShardOf, mayJoinSeries, shardOfNewDirectory } from "@cfs/namespace";
import type { FileKind, Outcome } from "@cfs/namespace";
import { DrawnCommands } from "@cfs/namespace/testing";
import type { DrawnCommand } from "@cfs/namespace/testing";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { noteViolation, outcomeOf, simulationOf } from "../family.ts";
import type { RunOptions, RunOutcome } from "../family.ts";
import { drawMeans, Nemesis } from "../nemesis.ts";
import { SafetyViolation } from "../violation.ts";
import { until, within } from "../waits.ts";
import { formatShards, TransactionClient } from "./transaction-client.ts";
import { startTime, TransactionCluster } from "./transaction-cluster.ts";
import { transactionBugs } from "./transaction-node.ts";
import type { TransactionBug } from "./transaction-node.ts";

const troubles = ["kill", "power", "pause", "isolate", "split", "oneWay", "flap", "slowDisk", "networkChange"];
const troubleUs = 6e6;
const calmUs = 40e6;

export async function runTransactions(seed: number, options: RunOptions): Promise<RunOutcome> {
  const sim = simulationOf(seed, options);
  const run = new TransactionRun(sim, transactionBugs.find((bug) => bug === options.planted) ?? null);
  let violation: Error | null = null;
  try {
    await run.tell();
  } catch (reason) {
    violation = noteViolation(sim, reason);
  }
  sim.note(0, "end", sim.queue.runCount);
  const { cluster, faultCount, answeredCount } = run;
  return outcomeOf(sim, { checkCount: cluster.committed.length, operationCount: answeredCount, faultCount, violation });
}

class TransactionRun {
  readonly cluster: TransactionCluster;
  answeredCount = 0;
  readonly #sim: Simulation;
  readonly #random: SimRandom;
  readonly #shardCount: number;
  readonly #clients: readonly TransactionClient[];
  readonly #drawn: DrawnCommands;
  readonly #drawnFrom: ConstructorParameters<typeof DrawnCommands>[0] = {
    time: () => ({ sec: ++this.#now, nsec: 0 }),
    newInode: (kind, parent, name) => this.#newInode(kind, parent, name),
  };
  #drawing: TransactionClient | null = null;
  #nemesis: Nemesis | null = null;
  #now = startTime.sec;
  #followed = 0;
  #isCalm = false;

  constructor(sim: Simulation, planted: TransactionBug | null) {
    this.#sim = sim;
    this.#random = sim.random.fork("run");
    this.#shardCount = this.#random.between(3, 5);
    const compactEntries = this.#random.pick([20, 10_000]);
    const unansweredRate = this.#random.pick([0, 0.3]);
    this.cluster = new TransactionCluster(sim, { shardCount: this.#shardCount, compactEntries, unansweredRate, planted });
    this.#clients = ["a", "b", "c"].map(
      (digit) => new TransactionClient(sim, this.cluster, digit.repeat(32) as ClientId, this.#shardCount),
    );
    this.#drawn = new DrawnCommands(this.#drawnFrom, startTime);
  }

  get faultCount(): number {
    return [...(this.#nemesis?.counts.values() ?? [])].reduce((sum, count) => sum + count, 0);
  }

  #newInode(kind: FileKind, parent: InodeNumber, name: Name | null): InodeNumber {
    assert(this.#drawing !== null, "a client draws");
    const slot = shardKeyOf(parent);
    if (kind !== "directory" || name === null) return this.#drawing.newInode(slot);
    const placement = { shardCount: this.#shardCount, isScattered: true };
    const shard = shardOfNewDirectory({ ino: parent, parent: rootInode }, name, placement);
    return this.#drawing.newInode(shard + this.#shardCount * this.#random.below(50));
  }

  async tell(): Promise<void> {
    const sim = this.#sim;
    await within(sim, 20e6, "the file system is to be made", this.#begin());
    const plan = this.#random.fork("plan");
    this.#nemesis = new Nemesis(sim, this.#random.fork("nemesis"), this.cluster, {
      skewMax: 0,
      meanUsBetween: drawMeans(plan, troubles, 1e6 * 4 ** plan.next()),
      network: {
        lossRate: plan.pick([0, 0.02]),
        duplicateRate: 0.01,
        delayMinUs: 50,
        delayMeanUs: plan.pick([200, 3_000]),
        lateRate: 0.02,
        lateMaxUs: 50_000,
      },
    });
    const working = Promise.all(this.#clients.map((client) => this.#work(client)));
    await sim.run(sim.nowUs + troubleUs);
    this.#isCalm = true;
    this.#nemesis.calm();
    await within(sim, calmUs, "clients wait", working);
    await until(sim, calmUs, () => this.cluster.unrest());
    await within(sim, calmUs, "the state is to be checked", this.cluster.judge(this.#clients.map(({ id }) => id)));
  }

  async #begin(): Promise<void> {
    await formatShards(this.#sim, this.cluster, this.#shardCount);
    for (const client of this.#clients) await client.open();
    await this.#clients[0]?.run(this.#drawn.openRoot());
  }

  async #work(client: TransactionClient): Promise<void> {
    while (!this.#isCalm) {
      // The other seeds keep their meaning, because some of them have found bugs.
      const isChain = this.#sim.seed % 3 === 0 && this.#random.chance(0.5);
      const commands = this.#drawSeries(client, isChain);
      this.#checkAnswers(client, commands, await this.#send(client, commands, isChain));
      this.answeredCount += commands.length;
      await new Promise<void>((resolve) => void this.#sim.queue.schedule(this.#random.exponential(20_000), resolve));
    }
  }

  async #send(client: TransactionClient, commands: readonly DrawnCommand[], isChain: boolean): Promise<readonly Outcome[]> {
    const [first] = commands;
    if (first === undefined) return [];
    if (isChain) return client.runChain(homeShardOf(first, this.#shardCount), commands);
    return commands.length > 1 ? client.runSeries(commands) : [await client.run(first)];
  }

  /** Each command has a time of its own. */
  #checkAnswers({ id }: TransactionClient, commands: readonly DrawnCommand[], outcomes: readonly Outcome[]): void {
    for (const [at, command] of commands.entries()) {
      if (command.type === "reap") continue;
      const errno = outcomes[at]?.errno;
      const count = this.cluster.committed.filter((one) => "time" in one.command && one.command.time.sec === command.time.sec).length;
      if (count !== (errno === 0 ? 1 : 0))
        throw new SafetyViolation("true answers", `client ${id} got errno ${errno} for a ${command.type} that took effect ${count} times`);
    }
  }

  /**
   * Most series are to succeed, so their commands come from a copy of the tree that follows them.
   */
  #drawSeries(client: TransactionClient, isChain: boolean): readonly DrawnCommand[] {
    const first = this.#draw(client);
    if (first === null) return [];
    if (!isChain && (!mayJoinSeries(first, first) || this.#random.chance(0.3))) return [first];
    const trial = new DrawnCommands(this.#drawnFrom, startTime);
    for (const { command } of this.cluster.committed) trial.follow(command as DrawnCommand);
    const home = homeShardOf(first, this.#shardCount);
    const series: DrawnCommand[] = [];
    for (let count = 0; count < 200 && series.length < (isChain ? 8 : 4); count++) {
      const next = count === 0 ? first : this.#drawFrom(trial);
      if (next === null || !(isChain || mayJoinSeries(first, next))) continue;
      const mayChooseHome = isChain && (next.type === "link" || next.type === "unlink" || next.type === "rename");
      if (!mayChooseHome && homeShardOf(next, this.#shardCount) !== home) continue;
      if (trial.follow(next) === 0 || this.#random.chance(0.02)) series.push(next);
    }
    return series;
  }

  /** From the tree as it is. */
  #draw(client: TransactionClient): DrawnCommand | null {
    const { committed } = this.cluster;
    for (; this.#followed < committed.length; this.#followed++) this.#drawn.follow(committed[this.#followed]?.command as DrawnCommand);
    this.#drawing = client;
    return this.#drawFrom(this.#drawn);
  }

  #drawFrom(drawn: DrawnCommands): DrawnCommand | null {
    const number = (): number => this.#random.below(0x1_0000);
    return drawn.draw([number(), number(), number(), number(), number(), number()]);
  }
}
