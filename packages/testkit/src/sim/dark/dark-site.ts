/**
 * Four mounts, and by default 10 to 12 simulated servers in two groups of five voters. The second
 * group can lose its majority while the first shard keeps its own.
 */
import { isDeepStrictEqual } from "node:util";
import { assert } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { shardOf } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";

import type { Simulation } from "../engine/simulation.ts";
import { LeaseWatch } from "../mount/lease-watch.ts";
import { MountNode } from "../mount/mount-node.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import { ServerGroup } from "../mount/server-group.ts";
import type { ServerNode } from "../mount/server-node.ts";
import { SimWires } from "../mount/sim-connection.ts";
import { SafetyViolation } from "../violation.ts";

const nothing = (): void => undefined;
/** The coordinator has ended the epoch by then, if it wants other leaders. */
const steadyUs = 2.5e6;
const stepUs = 50_000;

export class DarkSite {
  readonly sim: Simulation;
  readonly servers: ServerGroup;
  readonly wires: SimWires;
  checkCount = 0;
  operationCount = 0;
  faultCount = 0;
  /** A replica has applied a committed entry. */
  onApplied: (shard: number, command: Command) => void = nothing;
  readonly #mounts: readonly MountNode[];
  #nameCount = 0;

  constructor(sim: Simulation, rules: MountRules, serverCount?: number, more: Partial<MountPlan> = {}) {
    const { random } = (this.sim = sim);
    const placement = { shardCount: 8, isScattered: false };
    const plan = {
      ...drawMountPlan(random),
      serverCount: serverCount ?? Math.min(12, random.between(10, 15)),
      placement,
      sessionKeepMs: 86_400_000,
      ...more,
    };
    const wires = (this.wires = new SimWires(sim, random.fork("wires"), null));
    wires.delayMeanUs = random.pick([100, 1_000]);
    const logger = sim.logger.bind(sim);
    const [parts, history] = [
      { sim, wires, rules, logger, plan },
      { submitted: nothing, promised: nothing },
    ];
    const leases = new LeaseWatch(wires);
    this.servers = new ServerGroup({
      ...parts,
      onApplied: (shard, { command }) => {
        if (shard === 0 && command.type === "closeSession") leases.ended.add(command.clientId);
        this.onApplied(shard, command);
      },
      observe: (shards, sharing) => leases.observe(shards, sharing),
    });
    const onMounted = (mount: Mounted): void => leases.watch(mount);
    this.#mounts = [21, 22, 23, 24].map((id) => new MountNode({ ...parts, random: random.fork(`${id}`), history, onMounted }, id));
  }

  /** Most servers join a cluster of five. So the first shard keeps its voters, and others move. */
  async start(): Promise<void> {
    const { list } = this.servers;
    for (const server of list.slice(0, 5)) server.start();
    await this.until("five servers vote", () => list[0]?.replicas?.voters.length === Math.min(5, list.length));
    for (const node of [...list.slice(5), ...this.#mounts]) node.start();
    await this.settled();
  }

  get engine(): OpenEngine {
    const { engine } = this.servers;
    assert(engine !== undefined, "a server coordinates");
    return engine;
  }

  get mounts(): readonly [Mounted, Mounted, Mounted, Mounted] {
    return this.#mounts.map(({ mounted }) => mounted) as [Mounted, Mounted, Mounted, Mounted];
  }

  server(number: number): ServerNode {
    return this.servers.list[number - 1] as ServerNode;
  }

  votersOf(shard: number): readonly number[] {
    return this.server(this.engine.shards.team.self).serving?.coordinator.overview?.shards[shard]?.voters ?? [];
  }

  pass(seconds: number): Promise<unknown> {
    return this.sim.run(this.sim.nowUs + seconds * 1e6);
  }

  async until(what: string, isTrue: () => boolean, seconds = 90): Promise<void> {
    for (const endUs = this.sim.nowUs + seconds * 1e6; !isTrue() && this.sim.nowUs < endUs;) await this.sim.run(this.sim.nowUs + stepUs);
    if (!isTrue()) throw new SafetyViolation("progress", `not true after ${seconds} s: ${what}`);
  }

  async settled(): Promise<void> {
    const areBack = (): boolean =>
      this.#mounts.every(({ process, mounted }) => !process.isUp || mounted?.session.state.kind === "connected");
    let sinceUs = this.sim.nowUs;
    await this.until("servers and mounts have settled", () => {
      if (this.servers.unsettled !== null || !areBack()) sinceUs = this.sim.nowUs;
      return this.sim.nowUs - sinceUs > steadyUs;
    });
  }

  async finish<Result>(what: string, work: Promise<Result>, seconds?: number): Promise<Result> {
    await this.until(what, hasEnded(work), seconds);
    return work;
  }

  /** Begins the work of a program. */
  begin<Result>({ vfs, session }: Mounted, work: (shell: PathShell) => Promise<Result>): Promise<Result> {
    this.operationCount++;
    session.checkLeases();
    return work(new PathShell(vfs));
  }

  /** Runs until the work is done and durable. */
  on<Result>(mount: Mounted, what: string, work: (shell: PathShell) => Promise<Result>, seconds?: number): Promise<Result> {
    return this.finish(
      what,
      this.begin(mount, work).then(async (result) => (await mount.vfs.syncAll(), result)),
      seconds,
    );
  }

  /** Makes a directory in the root that lies in this shard, and returns its name. */
  directoryIn(shard: number): Promise<string> {
    const name = `d${++this.#nameCount}`;
    return this.on(this.mounts[0], "a directory is made", async (shell) => {
      for (; ; await shell.remove(name)) {
        await shell.mkdir(name);
        if (shardOf((await shell.stat(name)).ino, this.engine.shards.count) === shard) return name;
      }
    });
  }

  check(rule: string, found: unknown, wanted: unknown): void {
    this.checkCount++;
    if (!isDeepStrictEqual(found, wanted)) throw new SafetyViolation(rule, `found ${JSON.stringify(found)?.slice(0, 300)}`);
  }
}

export function hasEnded(work: Promise<unknown>): () => boolean {
  let isOver = false;
  const end = (): void => void (isOver = true);
  work.then(end, end);
  return () => isOver;
}
