/** Simulated servers with three mounts, on each of which several programs can run. */
import { rootInode, shardKeyOf, silentLogger } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { PeerIdentity } from "@cfs/rpc";

import { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import { CrowdProgram, plainFile } from "./crowd-program.ts";
import { MountNode } from "./mount-node.ts";
import type { Mounted } from "./mount-node.ts";
import { drawMountPlan } from "./mount-plan.ts";
import { standardMountRules } from "./mount-rules.ts";
import type { MountRules } from "./mount-rules.ts";
import { superuser } from "./mount-user.ts";
import { ServerGroup } from "./server-group.ts";
import { SimWires } from "./sim-connection.ts";

const nothing = (): void => undefined;

export class Crowd {
  readonly sim: Simulation;
  readonly servers: ServerGroup;
  readonly wires: SimWires;
  readonly programs: CrowdProgram[] = [];
  isStopped = false;
  readonly #readRate: number;
  readonly #mounts: MountNode[];
  readonly #newMount: (id: number) => MountNode;

  constructor(seed: number, keepsSessions = true, serverCounts: readonly number[] = [1, 3], rules: MountRules = standardMountRules) {
    const sim = (this.sim = new Simulation({ seed }));
    const { random } = sim;
    const serverCount = random.pick(serverCounts);
    const placement = { shardCount: random.between(serverCount, 4), isScattered: true };
    const plan = { ...drawMountPlan(random), serverCount, placement, keepsSessions, sessionKeepMs: undefined };
    this.#readRate = random.pick([0, 0, 0.8]);
    const wires = (this.wires = new SimWires(sim, random, null));
    wires.delayMeanUs = random.pick([3_000, 20_000]);
    const parts = { sim, wires, rules, logger: () => silentLogger, plan };
    const history = { submitted: nothing, promised: nothing };
    this.servers = new ServerGroup({ ...parts, onApplied: nothing, observe: nothing });
    this.#newMount = (id) => new MountNode({ ...parts, random: random.fork(`${id}`), history, onMounted: nothing }, id);
    this.#mounts = [4, 5, 6].map(this.#newMount);
  }

  /** Runs until `look` finds nothing, for a simulated minute at most. */
  async untilNone(look: () => readonly string[]): Promise<void> {
    for (let step = 0; step < 240 && look().length > 0; step++) await this.sim.run(this.sim.nowUs + 250_000);
    if (look().length > 0) throw new SafetyViolation("progress", `still waiting for: ${look().join(", ")}`);
  }

  async finish<T>(work: T | Promise<T>): Promise<T> {
    const open = ["a call has not returned"];
    const end = (): unknown => open.pop();
    Promise.resolve(work).then(end, end);
    await this.untilNone(() => open);
    return work;
  }

  get mounted(): Mounted[] {
    return this.#mounts.flatMap(({ mounted }) => mounted ?? []);
  }

  settled(): Promise<void> {
    return this.untilNone(() => [this.servers.unsettled ?? []].flat());
  }

  /** Cuts the network of one mount, or with null lets all have theirs. */
  cutOff(mount: Mounted | null): void {
    const id = mount?.node.process.id;
    this.wires.partition((one, other) => one === id || other === id);
  }

  async start(settings: Partial<Pick<MountNode, "keepsChanges" | "ids">> = {}): Promise<void> {
    for (const mount of this.#mounts) Object.assign(mount, settings);
    for (const server of this.servers.list) server.start();
    await this.settled();
    for (const mount of this.#mounts) mount.start();
    await this.untilNone(() => this.#mounts.filter(({ mounted }) => mounted === null).map(() => "a mount"));
  }

  /** One more mount, which shows this certificate. */
  async addMount(identity: PeerIdentity): Promise<Mounted> {
    const node = this.#newMount(4 + this.#mounts.length);
    this.wires.identities.set(node.process.id, identity);
    this.#mounts.push(node);
    node.start();
    await this.untilNone(() => (node.mounted === null ? ["a mount"] : []));
    return node.mounted as Mounted;
  }

  async runPrograms(): Promise<void> {
    const { sim } = this;
    const shared: InodeNumber[] = [];
    for (const mount of this.mounted.slice(sim.random.below(3))) shared.push(await this.#newDirectory(mount, "shared"));
    for (const mount of this.mounted) {
      // The commands of a program that works alone are on their way when the server fails.
      const own = [await this.#newDirectory(mount, "own")];
      for (const directories of [own, ...Array.from({ length: sim.random.between(1, 5) }, () => shared)])
        this.runProgram(mount, directories);
    }
  }

  runProgram(mount: Mounted, directories: readonly InodeNumber[]): void {
    this.#work(mount, directories).catch((reason: unknown) => this.sim.fail(reason));
  }

  async #newDirectory({ vfs, node }: Mounted, name: string): Promise<InodeNumber> {
    const made = vfs.makeNode(rootInode, `${name}${node.process.id}` as Name, { ...plainFile, kind: "directory" }, superuser);
    return (await this.finish(made)).attributes.ino;
  }

  async #work(mount: Mounted, directories: readonly InodeNumber[]): Promise<void> {
    const { vfs, session, node } = mount;
    const random = this.sim.random.fork(`program ${this.programs.length}`);
    const program = new CrowdProgram(vfs, random, directories, () => mount.suspensionCount > 0);
    this.programs.push(program);
    while (!this.isStopped) {
      session.checkLeases();
      await program.step(this.#readRate);
      // As mounts of session version 12 do for everything.
      if (random.chance(0.02)) {
        program.call = "a request for a whole slot";
        await session.takeLeases([{ key: shardKeyOf(random.pick(directories)), mode: random.pick(["read", "write"] as const) }]);
        program.call = null;
      }
      await new Promise<void>((resolve) => node.process.after(random.exponential(random.pick([5_000, 100_000])), resolve));
    }
  }

  async disturb(): Promise<void> {
    const { sim } = this;
    const server = sim.random.pick(this.servers.list);
    const trouble = sim.random.pick(["kill", "kill", "pause"]);
    if (trouble === "kill") server.crash("kill");
    else server.process.pause();
    await sim.run(sim.nowUs + sim.random.pick([100_000, 4e6]));
    if (trouble === "kill") server.start();
    else server.process.resume();
  }
}
