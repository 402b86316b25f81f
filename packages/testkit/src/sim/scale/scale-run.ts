/**
 * A large cluster loses a node and then its coordinator. When both are back, it loses a rack.
 *
 * Promises: no program gets an error; no session is suspended or lost; after the losses every mount
 * syncs a new file; at the end another mount reads every synced file, while the rack is
 * still away.
 */
import { assert } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Team } from "@cfs/engine";

import type { Simulation } from "../engine/simulation.ts";
import { checkFile, saveFile } from "../mount/saved-files.ts";
import type { SimCluster } from "../mount/sim-cluster.ts";
import { measureCosts } from "./cost-meter.ts";
import type { Costs } from "./cost-meter.ts";
import { largeCluster, mountUsers, rackCount } from "./large-cluster.ts";
import type { ClusterSize, User } from "./large-cluster.ts";
import { countMessages, surplusOf } from "./message-counts.ts";
import type { MessageCounts } from "./message-counts.ts";

export interface Phase {
  readonly name: "join" | "mount" | "work" | "quiet" | "lost node" | "lost coordinator" | "lost rack" | "read";
  /** Simulated. For the rack it is the longest stall of a program. */
  readonly durationUs: number;
  readonly costs?: Costs;
  /** For a loss: those beyond the messages of the same time before it. */
  readonly messages?: MessageCounts;
}

/** Idle nodes ask each other at least so often, and idle lanes close after this time. */
const windowUs = 10e6;
/** Each of them takes a MiB for its writes. The files of further mounts fit into their inodes. */
const segmentWritersMax = 512;

async function save({ mounted, directory, files }: User, at: number, afterUs = 0): Promise<void> {
  await new Promise<void>((resolve) => mounted.node.process.after(afterUs, resolve));
  const file = { directory, name: `f${files.length}` as Name, sizeBytes: at < segmentWritersMax ? 8_192 : 100 };
  await saveFile(mounted, file);
  files.push(file);
}

function teamOf({ servers }: SimCluster): Team {
  assert(servers.engine !== undefined, "a server coordinates");
  return servers.engine.shards.team;
}

/**
 * The mounts hold leases, and their programs rest. Otherwise chance would decide the difference.
 */
async function* loseNodes(cluster: SimCluster): AsyncGenerator<Phase> {
  const { sim, servers } = cluster;
  const watch = (): Promise<MessageCounts> => countMessages(cluster, () => sim.run(sim.nowUs + windowUs));
  const lose = async (name: Phase["name"], node: number, usual: MessageCounts): Promise<Phase> => {
    servers.list[node - 1]?.crash("kill");
    const messages = surplusOf(await watch(), usual);
    assert(!teamOf(cluster).nodes.includes(node), "other nodes serve all shards");
    const isGranting = servers.list.every(({ service }) => service?.engine.sharing.needed().next().done !== false);
    assert(isGranting, "no shard waits for a mount any more");
    return { name, durationUs: windowUs, messages };
  };
  // What is left of the work would make the loss look cheaper.
  await cluster.until(() => servers.unsettled);
  await sim.run(sim.nowUs + windowUs);
  const quiet = await watch();
  yield { name: "quiet", durationUs: windowUs, messages: surplusOf(quiet, new Map()) };
  const team = teamOf(cluster);
  const busiest = team.others.reduce((one, other) => (team.shardCountOf(other) >= team.shardCountOf(one) ? other : one));
  yield await lose("lost node", busiest, quiet);
  yield await lose("lost coordinator", teamOf(cluster).self, await watch());
}

/** Throws when a promise is broken. */
export async function* runAtScale(sim: Simulation, size: ClusterSize): AsyncGenerator<Phase> {
  const cluster = largeCluster(sim, size);
  const { servers, wires } = cluster;
  const phase = async (name: Phase["name"], work: () => Promise<unknown>): Promise<Phase> => {
    const beganUs = sim.nowUs;
    await work();
    return { name, durationUs: sim.nowUs - beganUs };
  };
  yield await phase("join", () => cluster.start());

  let users: User[] = [];
  yield await phase("mount", async () => (users = await mountUsers(cluster, size.mountCount)));
  const each = (work: (user: User, at: number) => Promise<unknown>): Promise<unknown> =>
    cluster.finish("programs wait", Promise.all(users.map(work)));
  const beganUs = sim.nowUs;
  const costs = await measureCosts(cluster, () => each((user, at) => save(user, at, Math.round((windowUs * (at + 1)) / users.length))));
  yield { name: "work", durationUs: sim.nowUs - beganUs, costs };

  yield* loseNodes(cluster);

  // With these two, a rack could take the third voter of a shard.
  for (const server of servers.list) if (!server.process.isUp) server.start();
  await cluster.until(() => servers.unsettled);
  const rack = teamOf(cluster).self % rackCount;
  const isInRack = (id: number): boolean => id <= size.serverCount && id % rackCount === rack;
  yield await phase("lost rack", () => {
    // Machines without power close no connections.
    wires.partition((one, other) => isInRack(one) || isInRack(other));
    for (const server of servers.list) if (isInRack(server.process.id)) server.crash("power");
    return each((user, at) => save(user, at));
  });

  yield await phase("read", () =>
    each(async ({ mounted }, at) => {
      for (const file of (users.at(at - 1) as User).files) await checkFile(mounted, file);
    }),
  );
}
