/** Runs the simulator until a large cluster has its mounts and volumes, and has lost a rack. */
import { silentLogger } from "@cfs/core";
import { largeCluster, rackCount, Simulation } from "@cfs/testkit/scale";
import type { ClusterSize, Mounted, SimCluster } from "@cfs/testkit/scale";
import { ClusterBackend } from "@cfs/volumes";

export interface Scenario extends ClusterSize {
  readonly volumeCount: number;
  readonly isRackDown: boolean;
}

async function makeVolumes(sim: Simulation, { vfs }: Mounted, count: number): Promise<void> {
  const backend = await ClusterBackend.open(
    { vfs, checkLeases: () => undefined, random: sim.random.fork("volumes"), logger: silentLogger },
    "",
  );
  const blank = { format: 1, version: 1, createdAt: "", source: null, importedBytes: 0, epoch: 0, isPlainNameClosed: false, garbage: null };
  const make = async (name: string): Promise<void> => {
    const image = await backend.newImageId(null);
    await backend.createImage(image, null);
    await backend.save({ ...blank, name, image, sizeBytes: 2 ** 35, phase: "ready", attachments: [], snapshots: [], history: [] });
  };
  await Promise.all(Array.from({ length: count }, (_, at) => make(`vm-${at}`)));
}

export async function simulateCluster(scenario: Scenario): Promise<SimCluster> {
  const sim = new Simulation({ seed: 1 });
  const cluster = largeCluster(sim, scenario);
  const { servers } = cluster;
  await cluster.start();
  const first = await cluster.finish("the first mount waits", cluster.mount());
  await cluster.finish("the volumes are not there", makeVolumes(sim, first, scenario.volumeCount));
  if (scenario.isRackDown) {
    const rack = ((servers.engine?.shards.team.self ?? 0) + 1) % rackCount;
    for (const server of servers.list) if (server.process.id % rackCount === rack) server.crash("power");
    await sim.run(sim.nowUs + 6e6);
  }
  // They come last, because each simulated second with them takes long.
  await cluster.finish("mounts wait", Promise.all(Array.from({ length: scenario.mountCount - 1 }, () => cluster.mount())));
  return cluster;
}
