/**
 * Servers whose drives have the journal, with what a service manager and report-damage.ts do for
 * one that cannot start.
 */
import { assert, CfsError } from "@cfs/core";
import type { GroupStatus } from "@cfs/replication";
import { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import type { ServerNode } from "../mount/server-node.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { SafetyViolation } from "../violation.ts";
import { JournalEnds } from "./journal-ends.ts";
import type { Damage } from "./journal-ends.ts";

/** As long as a server listens to tell the others. */
const reportUs = 30e6;

/** Three seeds in ten aim at a case that chance rarely brings. */
const aims = [undefined, "found and unnoticed damage", "one server", "absence"] as const;

export class PowerSite {
  readonly aim: (typeof aims)[number];
  readonly cluster: SimCluster;
  readonly servers: readonly ServerNode[];
  readonly random: SimRandom;
  readonly driveCount: number;
  readonly shardCount: number;
  /** All of their drives were damaged, so they may refuse to start. */
  readonly wiped: Set<ServerNode> = new Set();
  /** They have refused, and stay off. */
  readonly refused: Set<ServerNode> = new Set();
  /** Nobody has heard that yet. */
  readonly unheard: Set<ServerNode> = new Set();
  readonly #ends: readonly JournalEnds[];
  readonly #surgeon: SimProcess;

  constructor(sim: Simulation, rules: MountRules) {
    const random = (this.random = sim.random.fork("power"));
    const aim = (this.aim = aims[sim.seed % 10]);
    const serverCount = aim === "found and unnoticed damage" ? 6 : random.pick(aim === undefined ? [1, 3, 3, 3, 6, 6] : [3, 3, 3, 6]);
    const driveCount = (this.driveCount = aim === "found and unnoticed damage" ? 1 : random.pick([1, 1, 2, 2, 3]));
    const placement = { shardCount: random.between(2, serverCount === 6 ? 7 : 3), isScattered: true };
    this.shardCount = placement.shardCount;
    const sizes = { compactBytes: random.pick([16 << 10, 1 << 20]), logFileBytes: random.pick([256 << 10, 1 << 20]) };
    const plan = {
      ...drawMountPlan(sim.random.fork("plan")),
      ...sizes,
      serverCount,
      driveCount,
      isLogMirrored: true,
      placement,
      sessionKeepMs: undefined,
    };
    this.#ends = Array.from({ length: serverCount }, () => new JournalEnds());
    this.cluster = new SimCluster({ sim, plan, rules, filterIo: (io, id) => this.#ends[Number(id) - 1]?.watch(io) ?? io });
    this.servers = this.cluster.servers.list;
    this.#surgeon = new SimProcess(0, sim.queue, random.fork("surgeon"));
    this.#surgeon.start();
    for (const server of this.servers) server.onFailed = server.onFailedStart = (reason) => this.#refuse(server, reason);
  }

  /** As the status says it of a healthy cluster. */
  get drivesThatMayFail(): number {
    const { length } = this.servers;
    return Math.min(2, Math.ceil(Math.min(length, 5) / 2) * this.driveCount - 1);
  }

  #refuse(server: ServerNode, reason: unknown): void {
    const { sim } = this.cluster;
    if (!(reason instanceof CfsError && reason.code === "CORRUPT" && this.wiped.has(server))) return sim.fail(reason);
    sim.note(server.process.id, "has found damage", reason.message);
    this.refused.add(server);
    this.unheard.add(server);
    const endUs = sim.nowUs + reportUs;
    const report = (): void => {
      const hearers = this.servers.filter(({ serving }) => serving !== null);
      for (const { neighbours } of hearers) neighbours?.failed.declare(server.process.id, "has found damage");
      if (hearers.length > 0) this.unheard.delete(server);
      else if (sim.nowUs < endUs) sim.queue.schedule(1e6, report);
    };
    sim.queue.schedule(0, () => {
      this.switchOff([server]);
      report();
    });
  }

  /** Of each shard, at its leader. */
  get commits(): ReadonlyMap<number, GroupStatus> {
    const all = this.servers.flatMap(
      ({ replicas }) => replicas?.groups.map((group) => [group, replicas.driver.status(group)] as const) ?? [],
    );
    return new Map(all.filter(([, { role }]) => role === "leader"));
  }

  /** The servers that the commits since then have not waited for. */
  sparesOfWritesSince(before: ReadonlyMap<number, GroupStatus>): ServerNode[] {
    const busy = [...this.commits].findLast(([group, { commit }]) => commit > (before.get(group)?.commit ?? 0))?.[1];
    return this.servers.filter(({ process: { id } }) => busy !== undefined && id !== busy.id && !busy.mates.includes(id));
  }

  switchOff(servers: readonly ServerNode[]): void {
    for (const server of servers) {
      if (server.process.state === "down") continue;
      // A state that is ahead of its journal shows the damage, which is the easier case.
      if (this.random.chance(0.7)) server.store.loseUnflushed();
      server.crash("power");
    }
  }

  async damage(server: ServerNode, driveCount: number, how: Damage, writeCount: number): Promise<void> {
    const { cluster, random } = this;
    const ends = this.#ends[server.process.id - 1] as JournalEnds;
    assert(ends.drives.length === this.driveCount, "each drive has had writes of the journal");
    if (driveCount === this.driveCount) this.wiped.add(server);
    cluster.sim.note(server.process.id, "is damaged", driveCount, how, writeCount);
    await cluster.sim.run(cluster.sim.nowUs + 2_000);
    for (const drive of random.shuffled(ends.drives).slice(0, driveCount))
      await cluster.finish("the damage waits", ends.damage(server.disk.mount(this.#surgeon), drive, how, writeCount, random));
  }

  /** Null when the status would let drives fail as in a healthy cluster. */
  get unwell(): string | null {
    const overview = this.servers.find(({ service }) => service?.book)?.serving?.coordinator.overview;
    if (!overview || overview.dark.shards.length > 0) return "some shards do not work";
    return this.servers.length > 1 && (overview.hasExposedPayloads || overview.lagging.length > 0) ? "the status warns" : null;
  }

  mustNotHaveHalted(): void {
    const halted = this.servers.find(({ serving, replicas }) => serving !== null && replicas?.driver.standings.halted.size !== 0);
    if (halted !== undefined) throw new SafetyViolation("no contradiction", `server ${halted.process.id} has halted a shard`);
  }
}
