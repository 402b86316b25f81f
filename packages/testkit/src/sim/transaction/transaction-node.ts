/**
 * A simulated machine with replicas of all shards of one file system: the real driver, group log,
 * namespace and transactions. For each shard that it leads it takes commands.
 */
import { CfsError, silentLogger } from "@cfs/core";
import type { Outcome } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { FileGroupLog, MultiRaft, NamespaceMachine, ProposalWindow, Shard, Transactions } from "@cfs/replication";
import type { AppliedCommand, PeerItem, ShardAccess, StateMachine } from "@cfs/replication";

import { SimClock } from "../engine/sim-clock.ts";
import { SimDisk } from "../engine/sim-disk.ts";
import type { SimNetwork } from "../engine/sim-network.ts";
import { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SimStore } from "../mount/sim-store.ts";
import type { Machine } from "../nemesis.ts";

export type Batch = readonly PeerItem[];

/** Wrong ways, to prove that the simulator notices. */
export const transactionBugs = [
  /** A replica that starts has forgotten what it had prepared, and its locks. */
  "forgetPrepared",
  /** A shard says that it has finished its part, and has not. */
  "loseFinish",
  /** The other shards hear only of the first command of a series. */
  "prepareFirstOnly",
  /** The other shards also carry out the part of a chain that was not decided. */
  "finishWholeChain",
] as const;
export type TransactionBug = (typeof transactionBugs)[number];

const caches = { inodes: 50, dirents: 100, regions: 10, segments: 10, xattrs: 10, others: 100 };
const fileBytes = 1 << 20;

export interface TransactionNodeParts {
  readonly sim: Simulation;
  readonly network: SimNetwork<Batch>;
  readonly random: SimRandom;
  readonly nodeCount: number;
  readonly shardCount: number;
  readonly compactEntries: number;
  readonly planted: TransactionBug | null;
  /** Another shard, as this node reaches it. */
  readonly access: (node: TransactionNode, shard: number) => ShardAccess;
  /** A replica has applied entries of a shard. */
  readonly onApplied: (node: TransactionNode, shard: number, commands: readonly AppliedCommand[], outcomes: readonly Outcome[]) => void;
}

/** A shard that this node leads. */
export interface Led {
  readonly shard: Shard;
  readonly transactions: Transactions;
}

export class TransactionNode implements Machine {
  readonly id: number;
  readonly process: SimProcess;
  readonly machines: Map<number, NamespaceMachine> = new Map();
  readonly led: Map<number, Led> = new Map();
  readonly #parts: TransactionNodeParts;
  readonly #disk: SimDisk;
  readonly #store: SimStore;
  #driver: MultiRaft<Outcome> | null = null;
  #clock: SimClock;

  constructor(parts: TransactionNodeParts, id: number) {
    const { sim, random, network } = parts;
    this.id = id;
    this.#parts = parts;
    this.process = new SimProcess(id, sim.queue, random.fork("pauses"));
    this.#clock = new SimClock(this.process, sim.queue);
    this.#disk = new SimDisk({ queue: sim.queue, random: random.fork("disk") }, { poolBytes: 8 << 20 });
    this.#store = new SimStore(random.fork("store"));
    network.attach(this.process, (from, batch) => this.#driver?.receive(from, batch));
  }

  start(): void {
    this.process.start();
    this.#clock = new SimClock(this.process, this.#parts.sim.queue);
    this.#awaitDisk();
  }

  crash(kind: "kill" | "power"): void {
    this.process.crash();
    this.#driver = null;
    this.machines.clear();
    this.led.clear();
    this.#store.crash();
    if (kind === "power") this.#disk.losePower();
  }

  setClockRate(rate: number): void {
    this.#clock.setRate(rate);
  }

  setDiskSlowness(factor: number): void {
    this.#disk.slowness = factor;
  }

  /** The family of shards does that. */
  setDiskFull(): void {}

  /** What the process before began is over first, as when a kernel ends a process. */
  #awaitDisk(): void {
    this.process.after(5_000, () => {
      if (!this.#disk.isIdle) return this.#awaitDisk();
      this.#boot().catch((reason: unknown) => this.#parts.sim.fail(reason));
    });
  }

  async #boot(): Promise<void> {
    const { random, network, nodeCount, shardCount, compactEntries, planted, sim } = this.#parts;
    const own = random.fork(`life ${this.process.life}`);
    const clock = this.#clock;
    const io = this.#disk.mount(this.process);
    await io.makeDirectory("/drive");
    await io.syncDirectory("/");
    const log = await FileGroupLog.open(
      { io, crc32c, clock, random: own, logger: silentLogger },
      {
        drives: [{ driveId: "d".repeat(32), path: "/drive" }],
        clusterId: "c0".repeat(16),
        nodeId: String(this.id).padStart(32, "0"),
        fileBytes,
        chunkBytes: 64 << 10,
        cacheBytes: 256 << 10,
        reclaimBytes: 4 * fileBytes,
      },
    );
    const kv = this.#store.open(this.process);
    const driver = await MultiRaft.open<Outcome>(
      {
        log,
        clock,
        random: own,
        logger: silentLogger,
        crc32c,
        peers: { send: (to, batch) => network.send(this.id, to, batch) },
        placement: { self: () => this.id, peerOf: (_group, replica) => replica },
        openMachine: async (group, snapshotIndex) => {
          const machine = await NamespaceMachine.open({ kv, clock, logger: silentLogger, caches }, group, snapshotIndex);
          if (planted === "forgetPrepared") machine.state.setTransactions({ ...machine.state.transactions(), prepared: [] });
          this.machines.set(group - 1, machine);
          return this.#watched(machine, group - 1);
        },
      },
      { tickMs: 20, compactEntries, quiesceTicks: 0 },
      {
        onRole: (group, { role, term }) => this.#onRole(group - 1, role, term),
        onBroken: (reason) => sim.fail(reason.cause ?? reason),
      },
    );
    const voters = Array.from({ length: nodeCount }, (_, index) => index + 1);
    const configuration = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    for (let group = 1; group <= shardCount; group++) {
      if (!driver.groups.includes(group)) await driver.createGroup(group, configuration);
      // Each node leads some, if it can.
      driver.steer(group, (raft) => raft.setRank((this.id + group) % nodeCount));
    }
    this.#driver = driver;
    sim.note(this.id, "is up");
  }

  #watched(machine: NamespaceMachine, shard: number): StateMachine<Outcome> {
    return {
      get appliedIndex() {
        return machine.appliedIndex;
      },
      apply: (commands, appliedIndex) => {
        const outcomes = machine.apply(commands, appliedIndex);
        this.#parts.onApplied(this, shard, commands, outcomes);
        return outcomes;
      },
      checkpoint: () => machine.checkpoint(),
      openSnapshot: () => machine.openSnapshot(),
      receiveSnapshot: (index) => machine.receiveSnapshot(index),
      isPayloadInUse: (index) => machine.isPayloadInUse(index),
      close: () => machine.close(),
    };
  }

  #onRole(shard: number, role: string, term: number): void {
    this.#parts.sim.note(this.id, role, shard, term);
    const before = this.led.get(shard);
    this.led.delete(shard);
    before?.transactions.close().catch((reason: unknown) => this.#parts.sim.fail(reason));
    if (role !== "leader") return;
    const { life } = this.process;
    // Not from within the driver's turn.
    this.process.after(0, () => {
      this.#lead(shard, life).catch((reason: unknown) => {
        if (!(reason instanceof CfsError)) this.#parts.sim.fail(reason);
      });
    });
  }

  /** Takes commands when everything that was committed before is applied. */
  async #lead(id: number, life: number): Promise<void> {
    const driver = this.#driver;
    const machine = this.machines.get(id);
    if (driver === null || machine === undefined) {
      // Elected while it starts.
      this.process.after(1_000, () => void this.#lead(id, life));
      return;
    }
    const clock = this.#clock;
    const shard = new Shard(id + 1, { driver, machine, clock, window: new ProposalWindow() });
    await shard.confirm();
    if (this.process.life !== life || driver.status(id + 1).role !== "leader" || this.led.has(id)) return;
    const access = (other: number): ShardAccess => this.#parts.access(this, other);
    const transactions = new Transactions({ shard, access, clock, random: this.#parts.random, logger: silentLogger });
    this.led.set(id, { shard, transactions });
    await transactions.settle();
  }
}
