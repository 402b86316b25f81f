/** Leads a run to the rare paths of fail-over by shard, and notes which ones it has reached. */
import type { Command } from "@cfs/namespace";
import type { Sharing } from "@cfs/session/server";

import type { SimRandom } from "../engine/sim-random.ts";
import { MountNode } from "./mount-node.ts";
import type { Mounted, MountNodeParts } from "./mount-node.ts";
import type { MountTrouble } from "./mount-plan.ts";
import type { MountUser } from "./mount-user.ts";
import type { ServerGroup } from "./server-group.ts";
import type { ServerNode } from "./server-node.ts";

type MovesParts = Pick<MountNodeParts, "sim" | "wires" | "rules" | "plan" | "logger">;

const nothing = (): void => undefined;
const visitorId = 99;
/** A lane closes after 10 idle seconds. */
const lullUs = 14e6;

export class Moves {
  readonly covered: Set<string> = new Set();
  isLull = false;
  readonly #parts: MovesParts;
  readonly #servers: ServerGroup;
  readonly #random: SimRandom;
  #losesAnswer = false;

  constructor(parts: MovesParts, servers: ServerGroup) {
    this.#parts = parts;
    this.#servers = servers;
    this.#random = parts.sim.random.fork("moves");
  }

  /** A mount of 0.2.0 comes, and goes at once. */
  #visit(): void {
    const history = { submitted: nothing, promised: nothing };
    const onMounted = ({ session, node }: Mounted): void => void session.close().then(() => node.process.after(0, () => node.crash()));
    const visitor = new MountNode({ ...this.#parts, random: this.#random.fork("visitor"), history, onMounted }, visitorId);
    visitor.isEarlier = true;
    visitor.start();
  }

  /** Runs for the time of the trouble. */
  async pass(users: ReadonlyMap<MountNode, MountUser>): Promise<void> {
    const { sim, plan } = this.#parts;
    await sim.run(sim.nowUs + plan.troubleUs / 2);
    if (plan.olderMount === "during") this.#visit();
    if (plan.hasLull === true) await this.#lull(users);
    await sim.run(sim.nowUs + plan.troubleUs / 2);
    for (const server of this.#servers.list) server.openDelayUs = 0;
    this.#losesAnswer = false;
  }

  /** The mounts wake up one by one, so the first needs the leases of idle ones. */
  async #lull(users: ReadonlyMap<MountNode, MountUser>): Promise<void> {
    const { sim } = this.#parts;
    const laneCount = (): number =>
      [...users.keys()].flatMap(({ mounted }) => (mounted ? this.#servers.lanesOf(mounted.session.clientId) : [])).length;
    this.isLull = true;
    for (const user of users.values()) user.restsUntilUs = sim.nowUs + lullUs + this.#random.below(3e6);
    await sim.run(sim.nowUs + lullUs / 2);
    const before = laneCount();
    await sim.run(sim.nowUs + lullUs / 2);
    if (laneCount() < before) this.covered.add("idle lanes close");
    this.isLull = false;
  }

  disturb(kind: MountTrouble, server: ServerNode, mount: MountNode): void {
    if (kind === "maintain") this.#servers.maintain(server.process.id, this.#random.between(1, 4));
    else if (kind === "slowEngine") server.openDelayUs = this.#random.pick([0, 50_000, 500_000]);
    else if (kind === "loseAnswer") this.#losesAnswer = true;
    else if (kind === "halfDead") this.#cripple(server);
    else if (kind === "reconnect" && mount.process.isUp) mount.reconnect();
    else if (kind === "resign" && server.process.isUp) {
      const shards = server.service?.engine.shards.list ?? [];
      if (shards.length > 0) server.replicas?.driver.steer(this.#random.pick(shards).id, (raft) => raft.resign());
    }
  }

  /** For some seconds its disk hangs, or it loses large packets of other servers. */
  #cripple({ disk, process }: ServerNode): void {
    const { sim, wires, plan } = this.#parts;
    if (process.id !== (plan.victim ?? process.id)) return;
    const forUs = this.#random.between(1e6, 5e6);
    if (this.#random.chance(0.6)) return void sim.queue.schedule(forUs, disk.hang());
    wires.bytesMax = (...ends) => (ends.includes(process.id) && Math.max(...ends) <= plan.serverCount ? 1_500 : Infinity);
    sim.queue.schedule(forUs, () => (wires.bytesMax = null));
  }

  /** The shard has decided a transaction. Returns the server that is to die before it answers. */
  victimOf(shard: number, commands: readonly Command[]): ServerNode | undefined {
    if (!this.#losesAnswer || !commands.some(({ type }) => type === "rename")) return undefined;
    const leader = this.#servers.list.find(({ service, process }) => process.isUp && service?.engine.shards.team.isOwn(shard));
    if (leader === undefined || leader.process.id !== (this.#parts.plan.victim ?? leader.process.id)) return undefined;
    this.#losesAnswer = false;
    this.covered.add("a rename loses its answer");
    return leader;
  }

  /** Once for each front. */
  observe(sharing: Sharing, isTrouble: () => boolean): void {
    const note = (word: string): void => void (isTrouble() && this.covered.add(word));
    const [take, needed] = [sharing.takeShard.bind(sharing), sharing.needed.bind(sharing)];
    sharing.takeShard = (shard, recorded, holdings, ...rest) => {
      note(holdings === null ? "a shard waits for claims" : "a shard moves with its table");
      take(shard, recorded, holdings, ...rest);
    };
    sharing.needed = function* () {
      for (const [client, shard] of needed()) {
        if (!sharing.hears(client, shard) && !sharing.isExpected(client, shard)) note("a holder is summoned");
        yield [client, shard];
      }
    };
  }
}
