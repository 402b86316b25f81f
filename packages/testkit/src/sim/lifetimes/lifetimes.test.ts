/** The rules of docs/internals/workers.md, most with a planted bug that breaks them. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { RosterTurns, segmentWorkOf, Shards } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { shardOf } from "@cfs/namespace";
import { afterEach, expect, test, vi } from "vitest";
import { SimClock } from "../engine/sim-clock.ts";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

afterEach(() => void vi.restoreAllMocks());

async function start(serverCount = 3, shardCount = 6) {
  const sim = new Simulation({ seed: 1 });
  const sizes = { logFileBytes: 4 << 20, logChunkBytes: 2 << 20, sessionKeepMs: undefined, graceMs: 600_000, defragments: false };
  const plan = { ...drawMountPlan(sim.random.fork("plan")), ...sizes, serverCount, placement: { shardCount, isScattered: true } };
  const cluster = new SimCluster({ sim, plan, rules: standardMountRules });
  const { servers } = cluster;
  const finish = <Result>(work: Promise<Result>): Promise<Result> => cluster.finish("the work waits", work);
  const until = (isDone: () => unknown): Promise<void> => cluster.until(() => (isDone() ? null : String(isDone)));
  const pass = (seconds: number) => sim.run(sim.nowUs + seconds * 1e6);
  await cluster.start();
  const mount = await finish(cluster.mount());
  const directories = await finish(makeDirectories(mount, 24));
  const engineOf = (node: number): OpenEngine => servers.list[node - 1].service?.engine ?? expect.unreachable();
  const isOn = (node: number, ino: InodeNumber): boolean => engineOf(node).shards.team.isOwn(shardOf(ino, shardCount));
  const save = async (node: number, sizeBytes: number) => {
    const file = { directory: directories.find((ino) => isOn(node, ino)) ?? expect.unreachable(), name: "file" as Name, sizeBytes };
    await finish(saveFile(mount, file));
    return file;
  };
  /** Its shards go to the other two, and nothing else changes. */
  const retireThird = async (): Promise<void> => {
    await finish(servers.list[2].serving?.retire() ?? expect.unreachable());
    await until(() => servers.engine?.shards.team.shardCountOf(3) === 0);
  };
  const makeCoordinator = async (node: number): Promise<void> => {
    await finish(servers.list[engineOf(node).shards.team.coordinator - 1].replicas?.handOver([node]) ?? expect.unreachable());
    await until(() => servers.engine?.shards.team.self === node);
    await pass(4);
  };
  return { servers, mount, finish, until, pass, engineOf, save, retireThird, makeCoordinator };
}

test("no worker restarts when shards move, also with the first one", async () => {
  const { engineOf, retireThird, makeCoordinator } = await start();
  const workers = () => [1, 2].flatMap((node) => engineOf(node).workers.list);
  const before = workers();
  await retireThird();
  await makeCoordinator(2);
  expect(before.length).toBeGreaterThan(40);
  expect(workers().filter((worker) => !before.includes(worker)).length).toBe(0);
  expect(before.filter(({ isClosed, report }) => isClosed || report.failures > 0).map(({ name }) => name)).toEqual([]);
});

test("deleted data is freed, although each roster is shorter than its grace time", async () => {
  const { engineOf, save, finish, pass } = await start();
  const { directory: parent, name } = await save(2, 512 << 10);
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  await finish(engineOf(2).shards.commit(shardOf(parent, 6), { type: "unlink", parent, name, directory: false, ...change }, "it stays"));
  expect(engineOf(2).shards.usage().segments).toBe(1);
  for (let count = 0; count < 6; count++) {
    engineOf(1).shards.team.end();
    await pass(1);
  }
  expect(engineOf(2).shards.usage().segments).toBe(0);
});

test("256 idle shards set no more timers than two", { timeout: 60_000 }, async () => {
  const timerCountOf = async (shardCount: number): Promise<number> => {
    const { pass } = await start(1, shardCount);
    await pass(25);
    using timers = vi.spyOn(SimClock.prototype, "after");
    await pass(10);
    return timers.mock.calls.length;
  };
  const few = await timerCountOf(2);
  expect(await timerCountOf(256)).toBeLessThan(1.1 * few);
  // Mounts, Raft and drives have timers too. With one for each worker there would be 300 more.
  expect(few).toBeLessThan(400);
});

test.each([false, true])("the packer takes over the journal of a shard that comes (bug: %s)", async (hasBug) => {
  const { servers, mount, engineOf, save, retireThird, finish, pass } = await start();
  await segmentWorkOf(engineOf(3)).packer.close();
  const file = await save(3, 20_000);
  if (hasBug) for (const node of [1, 2]) segmentWorkOf(engineOf(node)).packer.requeue = async () => undefined;
  await retireThird();
  await pass(3);
  expect(servers.shards.some(({ state }) => state.usage().journalLiveBytes > 0)).toBe(hasBug);
  await finish(checkFile(mount, file));
});

test.each([false, true])("a placement scan does not speak for a shard that came after it (bug: %s)", async (hasBug) => {
  const { engineOf, save, retireThird, until, pass } = await start();
  await save(3, 512 << 10);
  await pass(2);
  if (hasBug) for (const node of [1, 2]) Object.defineProperty(segmentWorkOf(engineOf(node)).healer, "hasCountedAll", { value: true });
  await retireThird();
  await until(() => engineOf(1).overview.isCurrent);
  expect(engineOf(1).overview.census.loadOf(2).fragments).toBe(hasBug ? 0 : 1);
});

const root = { root: rootInode, path: "/" };
const named = (name: string) => ({ name: name as Name, isScheduled: false });

test.each([false, true])("a coordinator that returns keeps what another one has made meanwhile (bug: %s)", async (hasBug) => {
  const onRoster = Reflect.get(Shards.prototype, "onRoster");
  if (hasBug)
    vi.spyOn(Shards.prototype, "onRoster").mockImplementation(function (this: Shards, listener) {
      onRoster.call(this, () => listener({ hasKeptFirst: true }));
    });
  const { servers, engineOf, finish, makeCoordinator } = await start();
  const limit = { hard: 1_000, soft: 0, overSinceSec: 0 };
  for (const node of [1, 2]) {
    const { snapshots, schedules, quotas } = engineOf(node);
    const account = { kind: "user", id: 70 + node } as const;
    await finish(snapshots.create(named(`s${node}`), async () => root));
    await finish(quotas.set(account, "", () => ({ ...account, bytes: limit, inodes: limit, graceSec: 0 })));
    if (node === 2) await finish(schedules.set({ ...root, everyMs: 86_400_000, keepCount: 1, keepDailyCount: 0 }));
    await makeCoordinator(3 - node);
  }
  expect(servers.shards.map(({ state }) => state.versions.cuts.kept.includes(2))).toEqual(Array(6).fill(true));
  expect([(await finish(engineOf(1).quotas.list())).length, engineOf(1).schedules.count]).toEqual(hasBug ? [1, 0] : [2, 1]);
});

test.each([false, true])("a cut that another coordinator has dropped gets no name (bug: %s)", async (hasBug) => {
  const { engineOf, finish, pass, makeCoordinator } = await start();
  const { snapshots } = engineOf(1);
  const found = Promise.withResolvers<typeof root>();
  const present = new Proxy({} as Shards, { get: (_, name: keyof Shards) => engineOf(1).shards[name] });
  const bug = hasBug ? vi.spyOn(RosterTurns.prototype, "shards", "get").mockReturnValue(present) : null;
  const creating = Promise.allSettled([snapshots.create(named("late"), () => found.promise)]);
  await pass(1);
  bug?.mockRestore();
  await makeCoordinator(2);
  await makeCoordinator(1);
  const commits = vi.spyOn(engineOf(1).shards.first, "commit");
  found.resolve(root);
  await finish(creating);
  expect(engineOf(1).shards.first.state.versions.cuts.kept).toEqual([]);
  expect(commits.mock.calls.length).toBe(hasBug ? 1 : 0);
});

test("a change that has waited for its turn fails on a node that coordinates no more", async () => {
  const { engineOf, finish, pass, makeCoordinator } = await start();
  const { snapshots, feed, inspection } = engineOf(1);
  await finish(snapshots.create(named("kept"), async () => root));
  const found = Promise.withResolvers<typeof root>();
  const waiting = Promise.allSettled([snapshots.create(named("slow"), () => found.promise), snapshots.remove("kept" as Name)]);
  await pass(1);
  await makeCoordinator(2);
  const opened = vi.spyOn(inspection, "whileQuiet");
  found.resolve(root);
  const late = Promise.allSettled([feed.keeper.set({}), inspection.with(new AbortController().signal, async () => undefined)]);
  const ends = [...(await finish(waiting)), ...(await finish(late))];
  expect(ends).toMatchObject(Array(4).fill({ reason: { code: "AGAIN" } }));
  // That would let transactions pass during a cut of the coordinator.
  expect(opened).not.toHaveBeenCalled();
});

test("a node that freezes is reported as away, so that no rebuild waits for it", async () => {
  const { servers, engineOf, until } = await start();
  const away = new Set<number>();
  engineOf(1).others.onAway = (node) => away.add(node);
  servers.list[2].process.pause();
  await until(() => away.size > 0);
  expect([...away]).toEqual([3]);
});
