/** What the coordinator and the leaders do about unsure voters, on whole simulated servers. */
import { absenceMs, doubtOwnLog } from "@cfs/cluster";
import type { GroupStatus } from "@cfs/replication";
import type { Io } from "@cfs/storage";
import { expect, test } from "vitest";
import { SimProcess } from "../engine/sim-process.ts";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { JournalEnds } from "./journal-ends.ts";

async function started(serverCount: number, shardCount: number) {
  const sim = new Simulation({ seed: 1 });
  const plan = { ...drawMountPlan(sim.random), serverCount, placement: { shardCount, isScattered: true }, sessionKeepMs: undefined };
  const cluster = new SimCluster({ sim, plan, rules: { ...standardMountRules, doubt: doubtOwnLog } });
  await cluster.start();
  return cluster;
}

const coordinatorOf = ({ servers }: SimCluster) => servers.list.find(({ service }) => service?.book);
const overviewOf = (cluster: SimCluster) => coordinatorOf(cluster)?.serving.coordinator.overview;
const pass = ({ sim }: SimCluster, ms: number) => sim.run(sim.nowUs + ms * 1e3);

test("the shards of a sixth server that stays away are dark for five minutes, and the others work", async () => {
  const cluster = await started(6, 12);
  const { list } = cluster.servers;
  const sixth = list.find(({ process, replicas }) => !replicas.voters.includes(process.id));
  for (const server of list) server.crash("power");
  for (const server of list) if (server !== sixth) server.start();
  await cluster.until(() => (overviewOf(cluster) ? null : "no server coordinates"));
  await pass(cluster, absenceMs - 30_000);
  expect(overviewOf(cluster).dark).toMatchObject({ shards: { length: 2 }, obstacle: { awaited: [sixth.process.id] } });
  await pass(cluster, 40_000);
  expect(overviewOf(cluster).dark.shards).toEqual([]);
});

test("a voter that restarts between two beats has its payloads packed", async () => {
  const cluster = await started(3, 1);
  const { vfs } = await cluster.finish("the mount waits", cluster.mount());
  await cluster.finish(
    "the write waits",
    new PathShell(vfs).write("file", "x".repeat(20_000)).then(() => vfs.syncAll()),
  );
  const coordinator = coordinatorOf(cluster)!;
  const [replicas, service] = [coordinator.replicas!, coordinator.service!];
  const unpackedBytes = () => service.engine.shards.first.state.usage().journalLiveBytes;
  // Only the nonce tells of this restart.
  replicas.driver.setPeerUp = () => undefined;
  coordinator.neighbours!.note = () => undefined;
  await pass(cluster, 300);
  expect(unpackedBytes()).toBe(20_000);
  const mate = cluster.servers.list[replicas.driver.status(1).mates[0] - 1];
  mate.crash("power");
  mate.start();
  await pass(cluster, 700);
  expect(unpackedBytes()).toBe(0);
});

test("a shard whose logs contradict each other is dark, and the others work", async () => {
  const cluster = await started(3, 3);
  const leader = cluster.servers.list.find(({ replicas }) => replicas.driver.status(2).role === "leader");
  const { id, term, lastIndex } = leader.replicas.driver.status(2);
  const witness = (id % 3) + 1;
  const message = { type: "appendReply", from: witness, to: id, term, index: lastIndex + 5, rejected: false, hintIndex: 0, hintTerm: 0 };
  leader.process.after(0, () => leader.replicas.driver.receive(witness, [{ type: "raft", group: 2, gate: 0, held: 0, message }]));
  await pass(cluster, 20_000);
  expect(overviewOf(cluster).dark).toMatchObject({ shards: [1], obstacle: { witness, leader: id } });

  for (const server of cluster.servers.list) server.crash("kill");
  await cluster.start();
  expect(overviewOf(cluster).dark.shards).toEqual([]);
});

/** Three new servers, up to the event in which the first one knows enough. */
async function founding(isReached: (status: GroupStatus) => boolean) {
  const [sim, ends] = [new Simulation({ seed: 1 }), new JournalEnds()];
  const plan = { ...drawMountPlan(sim.random), serverCount: 3, placement: { shardCount: 1, isScattered: false }, logFileBytes: 1 << 20 };
  const filterIo = (io: Io, id: string) => (Number(id) === 1 ? ends.watch(io) : io);
  const cluster = new SimCluster({ sim, plan, rules: { ...standardMountRules, doubt: doubtOwnLog }, filterIo });
  const [first] = cluster.servers.list;
  const runUntil = (isIt: typeof isReached) =>
    sim.run(sim.nowUs + 60e6, () => first.serving !== null && isIt(first.replicas.driver.status(1)));
  const cutPower = async (lostCount: number) => {
    first.store.loseUnflushed();
    for (const server of cluster.servers.list) server.crash("power");
    const surgeon = new SimProcess(0, sim.queue, sim.random.fork("surgeon"));
    surgeon.start();
    await pass(cluster, 10);
    await cluster.finish("the damage waits", ends.damage(first.disk.mount(surgeon), ends.drives[0], "lost", lostCount, sim.random));
  };
  for (const server of cluster.servers.list) server.start();
  await runUntil(isReached);
  return { cluster, first, runUntil, cutPower };
}

const hasThreeVoters = ({ configuration: { voters, votersOutgoing }, isConfigurationCommitted }: GroupStatus) =>
  voters.length === 3 && votersOutgoing.length === 0 && isConfigurationCommitted;

async function startAlone({ cluster, first }: Awaited<ReturnType<typeof founding>>) {
  let refusal = "waits";
  first.onFailedStart = (reason) => void (refusal = String(reason));
  first.start();
  await pass(cluster, 10_000);
  return first.service === null ? refusal : "serves";
}

test.each([
  [1, "waits"],
  [2, "have got votes"],
  [3, "have got votes"],
])("a first server that loses %i writes after it has given votes away does not serve alone", async (lostCount, refusal) => {
  const site = await founding(hasThreeVoters);
  await site.cutPower(lostCount);
  expect(await startAlone(site)).toMatch(refusal);
});

test("that also holds if it was killed before it had noted the votes", async () => {
  const site = await founding(({ configuration }) => configuration.votersOutgoing.length === 1);
  const { first } = site;
  let isNoted = false;
  first.store.onCall = (batch) => void (isNoted ||= batch?.[0].key === "jown");
  await site.runUntil(() => isNoted);
  first.store.loseUnflushed();
  first.crash("kill");
  first.start();
  await site.runUntil(hasThreeVoters);
  await site.cutPower(5);
  expect(await startAlone(site)).toContain("have got votes");
});
