/** All servers of a run: what an operator does to them, and what must hold of them at the end. */
import { assert } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { checkShards } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SegmentStore } from "@cfs/storage";
import { wallStartMs } from "../engine/sim-clock.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import { checkEqualCopies } from "./equal-copies.ts";
import { ServerNode } from "./server-node.ts";
import type { ServerNodeParts } from "./server-node.ts";

export class ServerGroup {
  readonly list: readonly ServerNode[];
  readonly #sim: Simulation;

  constructor(parts: Omit<ServerNodeParts, "servers" | "random">) {
    const { sim, plan } = parts;
    const servers: ServerNode[] = [];
    for (let number = 1; number <= plan.serverCount; number++)
      servers.push(new ServerNode({ ...parts, servers, random: sim.random.fork(`server ${number}`) }, number));
    this.list = servers;
    this.#sim = sim;
  }

  get #coordinator(): ServerNode | undefined {
    return this.list.find(({ process, service }) => process.isUp && service?.book);
  }

  /** That of the coordinator. */
  get engine(): OpenEngine | undefined {
    return this.#coordinator?.service?.engine;
  }

  /** Those that are served now. */
  get shards(): Shard[] {
    return this.list.flatMap(({ service }) => service?.engine.shards.list ?? []);
  }

  /** As the coordinator knows them. */
  get shardVoters(): (readonly number[])[] {
    return this.#coordinator?.serving?.coordinator.overview?.shards.map(({ voters }) => voters) ?? [];
  }

  /** The servers to which the client is connected. */
  lanesOf(clientId: ClientId): number[] {
    const has = ({ service }: ServerNode): boolean => service?.engine.sessions.watched.some((one) => one.clientId === clientId) === true;
    return this.list.filter(has).map(({ process }) => process.id);
  }

  /** The server hands its shards over, and gets some again after this time. */
  maintain(number: number, seconds: number): void {
    const untilSec = Math.ceil(wallStartMs / 1e3 + this.#sim.nowUs / 1e6) + seconds;
    if (this.#coordinator?.replicas?.inMaintenance.length !== 0) return;
    this.#coordinator.service?.book
      ?.changeMaintenance(number, () => untilSec)
      .catch((reason: unknown) => this.#sim.note(0, "no maintenance", String(reason)));
  }

  /** Drains a server, or ends the drain that is under way. */
  toggleDrain(number: number): void {
    const { book, engine } = this.#coordinator?.service ?? {};
    const nodes = engine?.table.nodes ?? [];
    if (nodes.length < Math.max(4, number)) return;
    const draining = nodes.find(({ state }) => state === "draining");
    book
      ?.setNodeState(draining?.number ?? number, draining === undefined ? "draining" : "ok")
      .catch((reason: unknown) => this.#sim.note(0, "no drain", String(reason)));
  }

  /** Null when replicas and leaders are where they belong, and all file data is in its segments. */
  get unsettled(): string | null {
    const { engine } = this;
    const overview = this.#coordinator?.serving?.coordinator.overview;
    if (engine === undefined || !overview) return "no server coordinates";
    if (this.list.length === 1) return null;
    if (!engine.shards.team.isWhole) return "some shards are dark";
    const { nodes } = engine.table;
    if (nodes.length < this.list.length || overview.areOthersMoving || overview.shards[0]?.isMoving === true) return "replicas move";
    const fitCount = nodes.filter(({ state }) => state === "ok").length;
    const { owners } = engine.shards.team;
    const loadOf = (node: number | undefined): number => owners.filter((owner) => owner === node).length;
    const countMax = this.#coordinator?.serving?.coordinator.voterCountMax ?? 5;
    for (const { shard, voters } of overview.shards) {
      if (voters.length !== (fitCount < 5 ? 3 : fitCount < 7 ? 5 : countMax) || voters.some((node) => nodes[node - 1]?.state !== "ok"))
        return `shard ${shard} has the voters ${voters.join()}`;
      if (shard > 0 && voters.some((node) => loadOf(node) + 1 < loadOf(owners[shard]))) return `the leaders are ${owners.join()}`;
    }
    if (engine.overview.usage.journalLiveBytes > 0) return "file data is not packed";
    const { shares } = overview;
    const hoarder = this.list.find(({ process, replicas }) => replicas?.heldGroups.length !== shares[process.id]?.replicas);
    return hoarder === undefined ? null : `server ${hoarder.process.id} keeps former replicas`;
  }

  /** Recounts the whole state, and reads every fragment that a file needs. */
  async check(): Promise<void> {
    const { engine } = this;
    assert(engine !== undefined, "a server coordinates");
    const [problem] = await engine.inspection.with(new AbortController().signal, checkShards);
    if (problem !== undefined) throw new SafetyViolation("sound state", `${problem.what} ${problem.id}: ${problem.message}`);
    await checkEqualCopies(this.list);
    for await (const segment of engine.allShards.segments()) {
      for (const [fragment, { container }] of segment.liveBytes > 0 ? segment.places.entries() : []) {
        if (container === 0) continue;
        await engine.segments.checkFragment(segment, fragment).catch((reason: unknown) => {
          throw new SafetyViolation("live data stays", `fragment ${fragment} of segment ${segment.id}: ${String(reason)}`);
        });
      }
      // A segment that only the S3 tier has is without places.
      const isWhole = segment.places.length > 0 && segment.places.every(({ container }) => container !== 0);
      if (segment.liveBytes > 0 && isWhole) await checkParity(engine.segments, segment);
    }
  }
}

/** The data must come out the same without its first m fragments. */
async function checkParity(store: SegmentStore, segment: Segment): Promise<void> {
  const read = async (places: Segment["places"]): Promise<Buffer> => {
    const range = await store.read({ ...segment, places }, 0, segment.segmentBytes);
    const bytes = Buffer.concat(range.parts);
    range.release();
    return bytes;
  };
  store.onDamage = null;
  const fewer = segment.places.map((place, index) => (index < segment.m ? { ...place, drive: -1 } : place));
  if (!(await read(segment.places)).equals(await read(fewer)))
    throw new SafetyViolation("parity is right", `segment ${segment.id} is rebuilt to other bytes`);
}
