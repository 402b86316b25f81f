/**
 * A calm cluster with default settings, and mounts with kernels. It counts what calls wait for.
 * Each link has a round trip of 1 ms, and computing takes no time.
 */
import { assert } from "@cfs/core";
import type { Io } from "@cfs/storage";

import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { CauseChains } from "./cause-chains.ts";
import type { Cause } from "./cause-chains.ts";
import { SimKernel } from "./sim-kernel.ts";

export interface WaitBedOptions {
  /** Default: 4. */
  readonly mountCount?: number;
  /** At least 3, because commits show as messages. Default: 3. */
  readonly serverCount?: number;
  /** Default: four for each server. */
  readonly shardCount?: number;
  /** False: a mount may be suspended. */
  readonly keepsSessions?: boolean;
  /** As in `MountPlan`. Default: false. */
  readonly hasSendWindow?: boolean;
  /** As in `MountPlan`. Default: drives never fill. */
  readonly driveBytes?: number;
  /** A planted bug. */
  readonly bug?: Partial<MountRules>;
}

/** Averages of one call. The first five lie on its critical path. */
export interface Waits {
  /** Messages of servers to its own mount. */
  readonly roundTrips: number;
  /** Messages of other mounts. */
  readonly recalls: number;
  /** Those of them with a release or a command. The rest are requests that came before its own. */
  readonly releases: number;
  /** Round trips of Raft. */
  readonly commits: number;
  readonly timers: number;
  readonly simulatedMs: number;
  /** Requests of the kernels. */
  readonly requests: number;
  /** What all servers have written to journals and fragments. Each has one copy of its journal. */
  readonly writtenBytes: number;
  /** Frames by type, whether or not a call has waited for them. */
  readonly sent: Readonly<Record<string, number>>;
  /** The critical paths in words, with the number of calls. The most frequent comes first. */
  readonly paths: readonly (readonly [string, number])[];
}

/** Adds the waits of the work, which stands for `callCount` calls. Default: 1. */
export type Counted = <Result>(kernel: SimKernel, work: () => Promise<Result>, callCount?: number) => Promise<Result>;

const oneWayUs = 500;

export class WaitBed {
  readonly cluster: SimCluster;
  readonly kernels: SimKernel[] = [];
  readonly #chains: CauseChains;
  #writtenBytes = 0;

  private constructor({
    serverCount = 3,
    shardCount = 4 * serverCount,
    keepsSessions = true,
    hasSendWindow = false,
    driveBytes,
    bug,
  }: WaitBedOptions) {
    assert(serverCount >= 3, "commits need messages");
    const sim = new Simulation({ seed: 1 });
    const plan: MountPlan = {
      ...drawMountPlan(sim.random),
      ...{ serverCount, placement: { shardCount, isScattered: false }, keepsSessions, defragments: false, hasUsualSizes: true },
      ...{ logFileBytes: 8 << 20, logChunkBytes: 2 << 20, compactBytes: 16 << 20, runsMax: 256, hasSendWindow },
      ...(driveBytes !== undefined && { driveBytes }),
    };
    this.cluster = new SimCluster({ sim, plan, rules: { ...standardMountRules, ...bug }, filterIo: (io) => this.#countWrites(io) });
    this.cluster.wires.delayUs = () => oneWayUs;
    this.#chains = new CauseChains(this.cluster);
  }

  static async open(options: WaitBedOptions = {}): Promise<WaitBed> {
    const bed = new WaitBed(options);
    const { cluster } = bed;
    await cluster.start();
    const mounting = Array.from({ length: options.mountCount ?? 4 }, () => cluster.mount());
    for (const { process } of cluster.mounts) bed.#chains.watchTimers(process);
    for (const mounted of await cluster.finish("mounts wait", Promise.all(mounting))) bed.kernels.push(new SimKernel(cluster.sim, mounted));
    return bed;
  }

  /** Ranks go round, also below 0. */
  kernel(rank: number): SimKernel {
    return this.kernels.at(rank % this.kernels.length) as SimKernel;
  }

  /** No simulated time passes after the work, so the next one finds all as it was left. */
  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    const { sim } = this.cluster;
    let isDone = false;
    const end = (): void => void (isDone = true);
    const running = work();
    running.then(end, end);
    await sim.run(sim.nowUs + 120e6, () => isDone);
    assert(isDone, "the work ends within two minutes");
    return running;
  }

  async measure(work: (counted: Counted) => Promise<unknown>): Promise<Waits> {
    const { sim, servers } = this.cluster;
    const sums = { roundTrips: 0, recalls: 0, releases: 0, commits: 0, timers: 0, simulatedMs: 0 };
    const [paths, requestCount] = [new Map<string, number>(), this.#requestCount];
    let count = 0;
    this.#chains.sent.clear();
    this.#writtenBytes = 0;
    const counted: Counted = async ({ mounted }, call, callCount = 1) => {
      const [beginUs, own] = [sim.nowUs, mounted.node.process.id];
      const result = await call();
      const causes = this.#chains.since(beginUs);
      const messages = causes.filter((cause) => cause.kind !== "timer");
      const foreign = messages.filter(({ from }) => from !== own && from > servers.list.length);
      count += callCount;
      sums.roundTrips += messages.filter(({ to }) => to === own).length;
      sums.recalls += foreign.length;
      sums.releases += foreign.filter(({ types }) => types.includes("release") || types.includes("command")).length;
      sums.commits += Math.ceil(messages.filter(({ kind }) => kind === "Raft").length / 2);
      sums.timers += causes.length - messages.length;
      sums.simulatedMs += (sim.nowUs - beginUs) / 1000;
      const path = causes.map((cause) => this.#describe(cause, own)).join(" ");
      paths.set(path, (paths.get(path) ?? 0) + 1);
      return result;
    };
    await this.run(() => work(counted));
    const averages = <Sums extends Record<string, number>>(all: Sums): Sums =>
      Object.fromEntries(Object.entries(all).map(([name, sum]) => [name, sum / count])) as Sums;
    return {
      ...averages({ ...sums, requests: this.#requestCount - requestCount, writtenBytes: this.#writtenBytes }),
      sent: averages(Object.fromEntries(this.#chains.sent)),
      paths: [...paths].sort((one, other) => other[1] - one[1]),
    };
  }

  get #requestCount(): number {
    return this.kernels.reduce((sum, { caches }) => sum + caches.link.session.statistics().requests, 0);
  }

  #describe(cause: Cause, own: number): string {
    const nameOf = (id: number): string => (id === own ? "own" : id > this.cluster.servers.list.length ? "other" : "server");
    if (cause.kind === "timer") return `timer(${nameOf(cause.at)},${Math.round(cause.delayUs / 1000)}ms)`;
    const [from, to, types] = [nameOf(cause.from), nameOf(cause.to), [...new Set(cause.types)].join("+")];
    return from === to ? types : from === "server" ? `${to}<${types}` : `${from}>${types}`;
  }

  #countWrites(io: Io): Io {
    const write = io.write.bind(io);
    io.write = (file, views, ...rest) => {
      for (const { length } of views) this.#writtenBytes += length;
      return write(file, views, ...rest);
    };
    return io;
  }
}
