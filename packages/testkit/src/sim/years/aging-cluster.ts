/**
 * A cluster of one to five servers with unequal drives, and what its operator can do to it.
 *
 * Nobody can simulate each heartbeat of a year. So months pass as a step of all clocks, and the
 * cluster runs for some seconds between the steps.
 */
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isPassing, segmentWorkOf } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { PathShell } from "../mount/path-shell.ts";
import type { ServerNode, ServerNodeParts, SimService } from "../mount/server-node.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

export const dayMs = 86_400_000;
const attemptsMax = 20;

export class AgingCluster extends SimCluster {
  readonly random: SimRandom;
  /** What the steps of the calendar add up to. */
  ageMs = 0;

  constructor(parts: Pick<ServerNodeParts, "sim" | "rules">) {
    const random = parts.sim.random.fork("aging cluster");
    const serverCount = random.pick([1, 3, 3, 4, 5]);
    const shape = { serverCount, placement: { shardCount: 3, isScattered: true }, sessionKeepMs: undefined, defragments: false };
    const sizes = { logFileBytes: 1 << 20, logChunkBytes: 512 << 10, recordBytes: 128 << 10, packedRecordsMin: random.below(2) };
    super({ ...parts, plan: { ...drawMountPlan(random), ...shape, ...sizes } });
    this.random = random;
    for (const { bays } of this.servers.list)
      for (let count = serverCount === 1 ? random.between(6, 7) : 2; count > 0; count--) bays.insert(this.drawDriveBytes());
  }

  drawDriveBytes(): number {
    return this.random.pick([3, 4, 6, 10]) << 20;
  }

  get engine(): OpenEngine {
    assert(this.servers.engine !== undefined, "a server coordinates");
    return this.servers.engine;
  }

  sleep(seconds: number): Promise<void> {
    return this.sim.run(this.sim.nowUs + seconds * 1e6);
  }

  /** Runs on the coordinator, and again if its roster ends. */
  async admin<Result>(what: string, work: (service: SimService, server: ServerNode) => Promise<Result> | Result): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      await this.until(() => (this.servers.engine?.shards.team.isOver === false ? null : "no server coordinates"));
      const server = this.servers.list.find(({ service }) => service?.engine === this.engine);
      assert(server !== undefined && server.service !== null, "the coordinator serves");
      const { service } = server;
      try {
        return await this.finish(what, Promise.resolve(work(service, server)));
      } catch (reason) {
        const mayPass = isPassing(reason) || (reason instanceof CfsError && service.engine.shards.team.isOver);
        if (!mayPass || attempt === attemptsMax) throw reason;
        await this.sleep(0.5);
      }
    }
  }

  /** A mount with a right clock, for the time of `work`. */
  async withMount<Result>(what: string, work: (mounted: Mounted) => Promise<Result>): Promise<Result> {
    const mounting = this.mount();
    for (const { process } of this.mounts) process.drift.wallOffsetMs = this.ageMs;
    const mounted = await this.finish("a mount waits", mounting);
    const result = await this.finish(what, work(mounted));
    await this.finish(
      "an unmount waits",
      Promise.resolve(mounted.vfs.syncAll()).then(() => mounted.session.close()),
    );
    mounted.node.crash();
    return result;
  }

  makeDirectory(name: string): Promise<InodeNumber> {
    return this.withMount("a directory waits", async ({ vfs }) => {
      const shell = new PathShell(vfs);
      await shell.mkdir(name);
      return (await shell.stat(name)).ino;
    });
  }

  /** Sets all clocks right, so many days later. */
  passDays(days: number): void {
    this.ageMs += days * dayMs;
    for (const { process } of this.servers.list) process.drift.wallOffsetMs = this.ageMs;
  }

  /** `meanwhile` runs while these servers have no power. */
  async restart(servers: readonly ServerNode[], meanwhile: () => void): Promise<void> {
    for (const server of servers) server.crash("power");
    meanwhile();
    for (const server of servers) server.start();
    await this.sleep(1);
    await this.settle(() => this.#unknownPart);
  }

  /** Runs until the cluster is calm, and nothing is `missing`. No write rests in the log first. */
  settle(missing: () => string | null = () => null): Promise<void> {
    for (const { service } of this.servers.list) if (service !== null) segmentWorkOf(service.engine).packer.hurry();
    return this.until(() => this.servers.unsettled ?? missing());
  }

  get #unknownPart(): string | null {
    const { table, segments } = this.engine;
    for (const { address, bays, process } of this.servers.list) {
      if (table.nodes[process.id - 1]?.address !== address) return `the table lacks the address ${address}`;
      const absent = bays.list.find(({ driveId }) => !table.records.some(({ id, index }) => id === driveId && segments.isHere(index)));
      if (absent !== undefined) return `drive ${absent.path} of server ${process.id} is not in service`;
    }
    return null;
  }

  /** As `df` shows it. */
  availableBytes(): Promise<number> {
    return this.admin("the drives are to be measured", async ({ engine: { capacity } }) => {
      await capacity.refresh();
      return capacity.report.availableBytes;
    });
  }
}
