/**
 * One to four servers whose drives fill within seconds, with two programs and faults of servers.
 *
 * Other files take most of each drive. So reserve, ballast and log files have their true
 * proportions, and a run moves few bytes.
 */
import { assert } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";

import type { SimRandom } from "../engine/sim-random.ts";
import { noteViolation, outcomeOf } from "../family.ts";
import type { RunOutcome } from "../family.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { makeDirectories } from "../mount/saved-files.ts";
import type { ServerNode, ServerNodeParts } from "../mount/server-node.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { Filler } from "./filler.ts";

const driveBytes = 160 << 20;
const logFileBytes = 4 << 20;
/** What cfs may use of a drive: the reserve of 16 MiB, two to five log files, and data. */
export const ownBytes: number = 40 << 20;

/** Causes a fault, and returns what ends it. */
export type Fault = (server: ServerNode) => (() => void) | null;

export class SmallCluster extends SimCluster {
  readonly random: SimRandom;
  readonly fillers: Filler[] = [];
  checkCount = 0;
  #faultCount = 0;

  constructor(parts: Pick<ServerNodeParts, "sim" | "rules" | "openTier">) {
    const random = parts.sim.random.fork("small cluster");
    const shape = { serverCount: random.pick([1, 3, 3, 4]), placement: { shardCount: 3, isScattered: true } };
    const sizes = { driveBytes, logFileBytes, logChunkBytes: 2 << 20, recordBytes: 512 << 10, packedRecordsMin: random.below(2) };
    super({ ...parts, plan: { ...drawMountPlan(random), ...shape, ...sizes, sessionKeepMs: undefined } });
    this.random = random;
    for (const { disk } of this.servers.list) disk.limit(ownBytes);
  }

  get engine(): OpenEngine {
    assert(this.servers.engine !== undefined, "a server coordinates");
    return this.servers.engine;
  }

  /** Starts the servers and the mounts, and runs the script. */
  async tell(script: () => Promise<void>): Promise<RunOutcome> {
    const { sim } = this;
    let violation: Error | null = null;
    try {
      await this.start();
      await this.finish("the mounts wait", this.#addFillers());
      await script();
    } catch (reason) {
      violation = noteViolation(sim, reason);
    }
    const operationCount = this.fillers.reduce((sum, { callCount }) => sum + callCount, 0);
    sim.note(0, "end", sim.queue.runCount);
    return outcomeOf(sim, { checkCount: this.checkCount, operationCount, faultCount: this.#faultCount, violation });
  }

  async #addFillers(): Promise<void> {
    const first = await this.mount();
    for (const [at, directory] of (await makeDirectories(first, 2)).entries())
      this.fillers.push(new Filler(this.sim, at === 0 ? first : await this.mount(), directory));
  }

  async each(what: string, work: (filler: Filler, at: number) => Promise<unknown>): Promise<void> {
    await this.finish(what, Promise.all(this.fillers.map(work)));
  }

  /** The programs work while these faults and those of servers come and go. All end in time. */
  async trouble(durationUs: number, more: Readonly<Record<string, Fault>>): Promise<void> {
    const { sim, random, wires, servers } = this;
    const crash = (server: ServerNode, kind: "kill" | "power"): ReturnType<Fault> => {
      if (!server.process.isUp) return null;
      server.crash(kind);
      return () => server.start();
    };
    const faults = Object.entries<Fault>({
      kill: (server) => crash(server, "kill"),
      losePower: (server) => crash(server, "power"),
      break: ({ process }) => (wires.break(process), null),
      ...more,
    });
    const [endUs, meanUs] = [sim.nowUs + durationUs, random.pick([1e6, 2e6, 4e6])];
    for (let atUs = random.exponential(meanUs); atUs < durationUs; atUs += random.exponential(meanUs)) {
      const [[name, cause], server] = [random.pick(faults), random.pick(servers.list)];
      sim.queue.schedule(atUs, () => {
        this.#faultCount++;
        sim.note(0, "trouble", name, server.process.id);
        const end = cause(server);
        if (end !== null) sim.queue.schedule(Math.min(endUs - sim.nowUs, random.exponential(random.pick([0.3e6, 3e6]))), end);
      });
    }
    await this.each("the programs wait", (filler) => filler.work(endUs));
    sim.note(0, "calm");
    await this.until(() => (servers.list.every(({ serving }) => serving !== null) ? null : "a server does not start"));
  }

  /** All servers lose power. Each program reads the files of the other, and deletes its own. */
  async readAndRemoveAll(): Promise<void> {
    this.sim.note(0, "all servers lose power");
    for (const server of this.servers.list) {
      server.crash("power");
      server.start();
    }
    await this.each("reads wait", async (filler, at) => {
      for (const file of (this.fillers.at(at - 1) as Filler).files) {
        await filler.check(file);
        this.checkCount++;
      }
    });
    await this.each("deletes wait", async (filler) => {
      for (const file of filler.files) await filler.remove(file);
    });
    // A deleted file can stay until a session ends: see "Unlinked files" in the known gaps.
    await this.until(() => this.servers.unsettled);
    await this.each("new mounts wait", (filler) =>
      filler.remount(async ({ node, session }) => {
        node.crash();
        await this.servers.engine?.sessions.evict(session.clientId, "it is unmounted");
        return this.mount();
      }),
    );
  }

  async checkState(): Promise<void> {
    await this.until(() => this.servers.unsettled);
    await this.finish("the state is to be checked", this.servers.check());
  }
}
