/** Servers and mounts for the runs that follow a script, and keep no history of calls. */

import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import { MountNode } from "./mount-node.ts";
import type { Mounted, MountNodeParts } from "./mount-node.ts";
import { ServerGroup } from "./server-group.ts";
import type { ServerNodeParts } from "./server-node.ts";
import { SimWires } from "./sim-connection.ts";

const nothing = (): void => undefined;
const stepUs = 100_000;
const patienceUs = 120e6;

export class SimCluster {
  readonly sim: Simulation;
  readonly wires: SimWires;
  readonly servers: ServerGroup;
  readonly mounts: MountNode[] = [];
  readonly #parts: Omit<MountNodeParts, "random" | "onMounted">;

  constructor(parts: Pick<ServerNodeParts, "sim" | "plan" | "rules" | "openTier" | "onApplied" | "filterIo">) {
    const { sim } = parts;
    const logger = sim.logger.bind(sim);
    this.sim = sim;
    this.wires = new SimWires(sim, sim.random.fork("wires"), null);
    this.#parts = { ...parts, wires: this.wires, logger, history: { submitted: nothing, promised: nothing } };
    this.servers = new ServerGroup({ ...parts, wires: this.wires, logger, observe: nothing });
  }

  async start(): Promise<void> {
    for (const server of this.servers.list) server.start();
    await this.until(() => this.servers.unsettled);
  }

  /** Resolves when one more mount is connected. */
  mount(): Promise<Mounted> {
    return new Promise((onMounted) => {
      const id = this.servers.list.length + this.mounts.length + 1;
      const node = new MountNode({ ...this.#parts, random: this.sim.random.fork(`mount ${id}`), onMounted }, id);
      this.mounts.push(node);
      node.start();
    });
  }

  /** Runs until nothing is missing; `missing` says what. */
  async until(missing: () => string | null): Promise<void> {
    const endUs = this.sim.nowUs + patienceUs;
    for (let left = missing(); left !== null; left = missing()) {
      if (this.sim.nowUs >= endUs) throw new SafetyViolation("progress", `after ${patienceUs / 1e6} s: ${left}`);
      await this.sim.run(this.sim.nowUs + stepUs);
    }
  }

  /** Runs until the work is done. */
  async finish<Result>(what: string, work: Promise<Result>): Promise<Result> {
    let isDone = false;
    const end = (): void => void (isDone = true);
    work.then(end, end);
    await this.until(() => (isDone ? null : what));
    return work;
  }
}
