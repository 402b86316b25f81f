/** A server that answers but cannot work is replaced like a frozen one. All in simulated time. */
import { expect, test } from "vitest";
import { BusyCluster } from "./busy-cluster.ts";
import type { BusyShape } from "./busy-cluster.ts";

/** Each returns what ends the fault. */
const faults = {
  drives: (cluster: BusyCluster, victim: number) => cluster.server(victim).disk.hang(),
  packets: ({ wires }: BusyCluster, victim: number) => {
    wires.bytesMax = (from, to) => (from === victim || to === victim ? 1_500 : Infinity);
    return () => void (wires.bytesMax = null);
  },
};

async function frozenStallMs(victim: number, shape: BusyShape): Promise<number> {
  const cluster = await BusyCluster.open(shape);
  cluster.server(victim).process.pause();
  // An election begins after 1 to 2 s, by chance. One lucky draw must not set the limit.
  return Math.max(await cluster.stallMsIn(4), victim === 1 ? 1_500 : 0);
}

test.each<[keyof typeof faults, number, BusyShape]>([
  ["drives", 1, { shardCount: 72 }],
  ["drives", 3, { shardCount: 72 }],
  ["drives", 2, { fileBytes: 1 << 20 }],
  ["drives", 1, { serverCount: 6, mountCount: 2 }],
  ["packets", 1, {}],
  ["packets", 3, {}],
  ["packets", 2, { serverCount: 5, fileBytes: 1 << 20 }],
])("a fault of the %s of server %i costs one short stall: %j", async (fault, victim, shape) => {
  const limitMs = fault === "drives" ? 2 * (await frozenStallMs(victim, shape)) : 4_000;
  const cluster = await BusyCluster.open(shape);
  const heal = faults[fault](cluster, victim);
  expect(await cluster.stallMsIn(6)).toBeLessThan(limitMs);
  const { epoch } = cluster;
  expect(await cluster.stallMsIn(8)).toBeLessThan(200);
  expect(cluster.epoch).toBe(epoch);
  expect(cluster.coordinator?.checkups.findings).toEqual([{ node: victim, fault, isExcluded: true }]);
  heal();
  await cluster.until(() => (cluster.server(victim).service === null ? "it serves again" : null));
  expect(cluster.servers.list.flatMap(({ serving }) => serving?.checkups.findings)).toEqual([]);
});

test("drives that all hang together exclude nobody", async () => {
  const cluster = await BusyCluster.open({ fileBytes: 100 });
  const heals = cluster.servers.list.map(({ disk }) => disk.hang());
  for (let step = 0; step < 40; step++) {
    await cluster.stallMsIn(0.1);
    expect([1, 2, 3].filter((node) => cluster.server(1).serving?.checkups.isExcluded(node))).toEqual([]);
  }
  for (const heal of heals) heal();
  await cluster.stallMsIn(5);
  expect(await cluster.stallMsIn(1)).toBeLessThan(200);
});

test("the next coordinator keeps a hung server out, and takes it back", async () => {
  const cluster = await BusyCluster.open({ serverCount: 5 });
  const heal = faults.drives(cluster, 2);
  await cluster.stallMsIn(5);
  cluster.server(1).crash("kill");
  expect(await cluster.stallMsIn(5)).toBeLessThan(1_500);
  heal();
  await cluster.until(() => (cluster.server(2).service === null ? "it serves again" : null));
});

test("a server that is back lags until it has caught up in every shard", async () => {
  const cluster = await BusyCluster.open();
  cluster.server(2).crash("kill");
  await cluster.stallMsIn(2);
  cluster.server(2).replicas = null;
  cluster.server(2).start();
  while (cluster.server(2).replicas === null) await cluster.stallMsIn(0.0001);
  const { driver } = cluster.server(2).replicas ?? expect.unreachable();
  const receive = driver.receive.bind(driver);
  driver.receive = (from, batch) =>
    receive(
      from,
      batch.filter(({ group }) => group !== 5),
    );
  await cluster.until(() => (cluster.server(1).replicas?.driver.ranks.isUp(2) === true ? null : "it is up"));
  const seen = new Set<string>();
  for (let step = 0; step < 80; step++) {
    await cluster.stallMsIn(0.1);
    const overview = cluster.coordinator?.coordinator.overview;
    if (overview?.isCurrent === true) seen.add(overview.lagging.join());
  }
  expect([...seen]).toEqual(["2"]);
  driver.receive = receive;
  await cluster.stallMsIn(4);
  expect(cluster.coordinator?.coordinator.overview).toMatchObject({ isCurrent: true, lagging: [] });
});
