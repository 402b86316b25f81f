/** The servers and mounts of the family "writers", and what goes wrong with them. */
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { shardOf } from "@cfs/namespace";
import { decodeClientMessage, decodeServerMessage } from "@cfs/session";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Mounted, MountNode } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { SimKernel } from "../together/sim-kernel.ts";

/** These cost no mount its session. */
export const mildFaults = ["no fault", "killServer", "losePower", "pauseServer", "maintain", "reconnect"] as const;
export const victimFaults = ["outage", "outage", "pauseMount", "killMount", "break"] as const;
export type Fault = (typeof mildFaults | typeof victimFaults)[number];

export class WritersSite {
  readonly cluster: SimCluster;
  readonly covered: Set<string> = new Set();
  readonly #random: SimRandom;
  readonly #rules: MountRules;
  readonly #kernels = new WeakMap<Mounted, SimKernel>();
  #openFaultCount = 0;

  constructor(sim: Simulation, rules: MountRules) {
    const random = (this.#random = sim.random.fork("site"));
    const serverCount = random.pick([1, 3, 3]);
    const plan: MountPlan = {
      ...drawMountPlan(random),
      ...{ serverCount, placement: { shardCount: random.between(serverCount, 4), isScattered: random.chance(0.5) } },
      ...{ sessionKeepMs: undefined, hasUsualSizes: true, logFileBytes: 4 << 20, logChunkBytes: 2 << 20, compactBytes: 1 << 20 },
    };
    this.#rules = rules;
    this.cluster = new SimCluster({ sim, plan, rules });
    this.cluster.wires.delayMeanUs = random.pick([50, 300, 1_000]);
    this.cluster.wires.onMessage = (from, _to, frames, service) => {
      for (const { head } of service === "Session" ? frames : []) {
        const message = (from > serverCount ? decodeClientMessage : decodeServerMessage)(head);
        if (message.type === "request") this.covered.add(`request ${message.request.kind}`);
        if (message.type === "reply") for (const { mode } of message.leases) this.covered.add(`lease ${mode}`);
      }
    };
  }

  async start(): Promise<void> {
    const { cluster } = this;
    await cluster.start();
    const mounting = Array.from({ length: this.#random.between(3, 5) }, () => cluster.mount());
    for (const node of cluster.mounts) node.keepsChanges = this.#random.chance(0.3);
    this.#random.pick(cluster.mounts).sharesWork = this.#random.chance(0.75);
    await cluster.finish("mounts wait", Promise.all(mounting));
  }

  get engine(): OpenEngine {
    const { engine } = this.cluster.servers;
    if (engine === undefined) throw new CfsError("AGAIN", "no server coordinates");
    return engine;
  }

  kernel(rank: number): SimKernel {
    const mounted = this.cluster.mounts[rank]?.mounted ?? null;
    assert(mounted !== null, "the mount is there");
    if (!this.#kernels.has(mounted)) {
      this.#kernels.set(mounted, new SimKernel(this.cluster.sim, mounted));
      const [tell, hidden] = [mounted.vfs.onInvalidate, this.#rules.hiddenFromKernel];
      if (hidden !== undefined) mounted.vfs.onInvalidate = (what, done) => (hidden.includes(what.kind) ? done?.() : tell?.(what, done));
    }
    return this.#kernels.get(mounted) as SimKernel;
  }

  /** A fault of a server mostly meets the one that serves the inode. Each fault ends by itself. */
  disturb(fault: Fault, mount: MountNode, ino: InodeNumber): void {
    const [{ sim, servers, wires }, random] = [this.cluster, this.#random];
    const shards = random.chance(0.7) ? servers.engine?.shards : undefined;
    const server = servers.list[(shards?.team.owners[shardOf(ino, shards.count)] ?? 0) - 1] ?? random.pick(servers.list);
    sim.note(0, "trouble", fault, server.process.id, mount.process.id);
    switch (fault) {
      case "no fault":
        return;
      case "killServer":
      case "losePower":
        server.crash(fault === "killServer" ? "kill" : "power");
        return this.#undo([50_000, 4e6], () => server.start());
      case "pauseServer":
      case "pauseMount": {
        const { process } = fault === "pauseMount" ? mount : server;
        process.pause();
        return this.#undo([300_000, 5e6, 5e6], () => process.resume());
      }
      case "maintain":
        return servers.list.length > 1 ? servers.maintain(server.process.id, 2) : undefined;
      case "reconnect":
        return mount.reconnect();
      case "break":
        return wires.break(mount.process);
      case "outage":
        wires.partition((one, other) => one === mount.process.id || other === mount.process.id);
        return this.#undo([1e6, 5e6, 8e6], () => wires.partition(() => false));
      case "killMount":
        mount.crash();
        return this.#undo([50_000, 5e6], () => mount.start());
    }
  }

  /** All mounts end before. Afterwards there is one new mount. */
  async losePower(): Promise<void> {
    const { mounts, servers } = this.cluster;
    const leaving = mounts.map(async ({ mounted }) => {
      await mounted?.vfs.close();
      await mounted?.session.close();
    });
    await this.cluster.finish("mounts do not end", Promise.all(leaving));
    for (const node of mounts.splice(0)) node.crash();
    for (const server of servers.list) server.crash("power");
    for (const server of servers.list) server.start();
    await this.cluster.finish("a new mount waits", this.cluster.mount());
  }

  calm(): Promise<void> {
    const { mounts, servers } = this.cluster;
    return this.cluster.until(() => {
      if (this.#openFaultCount > 0 || servers.list.some(({ serving }) => serving === null)) return "a fault goes on";
      if (servers.engine?.shards.team.isWhole !== true) return "some shards are not served";
      return mounts.every(({ mounted }) => mounted?.session.state.kind === "connected") ? null : "a mount is not back";
    });
  }

  #undo(delaysUs: readonly number[], work: () => void): void {
    this.#openFaultCount++;
    this.cluster.sim.queue.schedule(this.#random.pick(delaysUs), () => {
      this.#openFaultCount--;
      work();
    });
  }
}
