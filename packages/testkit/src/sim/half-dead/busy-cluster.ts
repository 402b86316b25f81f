/** Simulated servers, and programs that write and sync in many shards. It measures their stalls. */
import { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import type { ServerNode } from "../mount/server-node.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

export interface BusyShape {
  readonly serverCount?: number;
  readonly shardCount?: number;
  readonly fileBytes?: number;
  readonly mountCount?: number;
  readonly seed?: number;
}

const folderCount = 6;

export class BusyCluster extends SimCluster {
  /** By mount: when its present call began. */
  readonly #beganUs = new Map<Mounted, number>();
  #longestUs = 0;

  static async open({
    serverCount = 3,
    shardCount = 6,
    fileBytes = 8_000,
    mountCount = 1,
    seed = 1,
  }: BusyShape = {}): Promise<BusyCluster> {
    const sim = new Simulation({ seed });
    const log = { logFileBytes: 8 << 20, logChunkBytes: 2 << 20, compactBytes: 1 << 20 };
    const plan = {
      ...drawMountPlan(sim.random),
      ...log,
      serverCount,
      placement: { shardCount, isScattered: true },
      sessionKeepMs: undefined,
    };
    const cluster = new BusyCluster({ sim, plan, rules: standardMountRules });
    await cluster.start();
    for (let count = 0; count < mountCount; count++)
      cluster.#work(await cluster.finish("a mount", cluster.mount()), "x".repeat(fileBytes)).catch((reason: unknown) => sim.fail(reason));
    await cluster.stallMsIn(2);
    return cluster;
  }

  async #work(mount: Mounted, text: string): Promise<void> {
    const { vfs, session, node } = mount;
    const shell = new PathShell(vfs);
    if (node === this.mounts[0]) for (let at = 0; at < folderCount; at++) await shell.mkdir(`d${at}`);
    for (let count = 0; ; count++) {
      const [folder, beganUs] = [`d${count % folderCount}`, this.sim.nowUs];
      this.#beganUs.set(mount, beganUs);
      session.checkLeases();
      await shell.write(`${folder}/file`, text);
      await vfs.syncAll();
      this.#beganUs.delete(mount);
      this.#longestUs = Math.max(this.#longestUs, this.sim.nowUs - beganUs);
      await new Promise<void>((resolve) => node.process.after(Math.max(100_000, text.length / 4), resolve));
    }
  }

  /** Runs for this time, and returns the longest wait of a program. */
  async stallMsIn(seconds: number): Promise<number> {
    this.#longestUs = 0;
    await this.sim.run(this.sim.nowUs + seconds * 1e6);
    return Math.max(this.#longestUs, ...[...this.#beganUs.values()].map((beganUs) => this.sim.nowUs - beganUs)) / 1000;
  }

  server(number: number): ServerNode {
    return this.servers.list[number - 1] as ServerNode;
  }

  /** Undefined between two rosters. */
  get coordinator(): ServerNode["serving"] | undefined {
    return this.servers.list.find(({ process, service }) => process.isUp && service?.book)?.serving;
  }

  get epoch(): number | undefined {
    return this.servers.engine?.shards.team.epoch;
  }
}
