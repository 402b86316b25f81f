/** fsck under a mount that writes, while its command ends, servers are killed and shards move. */
import { pause, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { fsck, Screening } from "@cfs/engine";
import { checkerOptions } from "@cfs/engine/testing";
import { ShardPass, shardOf, shardOfSegment } from "@cfs/namespace";
import type { MendItem } from "@cfs/namespace";
import { afterEach, expect, test, vi } from "vitest";
import { SimClock } from "../engine/sim-clock.ts";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

const usual = { ...checkerOptions };
const shardCount = 4;

afterEach(() => {
  Object.assign(checkerOptions, usual);
  vi.restoreAllMocks();
});

async function start() {
  Object.assign(checkerOptions, { itemsMin: 0, saveMs: 0, recordsPerStep: 2, segmentsPerStep: 2 });
  const sim = new Simulation({ seed: 1 });
  const sizes = { logFileBytes: 4 << 20, logChunkBytes: 2 << 20, sessionKeepMs: undefined, graceMs: 600_000 };
  const plan = { ...drawMountPlan(sim.random.fork("plan")), ...sizes, serverCount: 3, placement: { shardCount, isScattered: true } };
  const cluster = new SimCluster({ sim, plan, rules: standardMountRules });
  const { servers } = cluster;
  const finish = <Result>(work: Promise<Result>): Promise<Result> => cluster.finish("the work waits", work);
  const pass = (seconds: number) => sim.run(sim.nowUs + seconds * 1e6);
  await cluster.start();
  const mount = await finish(cluster.mount());
  const clock = new SimClock(mount.node.process, sim.queue);
  const directories = await finish(makeDirectories(mount, 12));
  const save = async (name: string) => {
    const files = directories.map((directory, at) => ({ directory, name: name as Name, sizeBytes: at % 2 === 0 ? 20_000 : 100 }));
    await finish(Promise.all(files.map((file) => saveFile(mount, file))));
    return files;
  };
  const files = [...(await save("a")), ...(await save("b"))];
  await cluster.until(() => servers.unsettled);
  await pass(5);
  // Each step takes a second, as in a large shard.
  const steps: string[] = [];
  const run = Reflect.get(ShardPass.prototype, "run");
  const passes = vi.spyOn(ShardPass.prototype, "run").mockImplementation(function (this: ShardPass, onStep) {
    return run.call(this, async (reached) => {
      if (onStep === undefined) return;
      if (reached().stage === 0) steps.push(reached().from);
      await onStep(reached);
      await pause(clock, 1_000);
    });
  });
  const parts = () => ({
    engine: servers.engine ?? expect.unreachable(),
    drives: { members: [] },
    clock,
    logger: silentLogger,
  });
  const check = (repair = false) => fsck(parts(), { repair, resume: true }, new AbortController().signal);
  const beginAndLeave = async (): Promise<void> => {
    for await (const { isInBackground } of check()) if (isInBackground === true) return;
  };
  const result = async (repair = false) => {
    await cluster.until(() => servers.unsettled);
    return finish(Array.fromAsync(check(repair)));
  };
  const secondLookCount = (): number => passes.mock.calls.filter(([onStep]) => onStep === undefined).length;
  const expectNoTrace = async (): Promise<void> => {
    await pass(5);
    for (const { machine } of servers.shards) expect(await finish(machine.space.scan({ begin: "i", end: "k", limit: 9 }))).toEqual([]);
    await finish(servers.check());
    for (const file of files) await finish(checkFile(mount, file));
  };
  return { cluster, servers, directories, finish, pass, save, steps, parts, beginAndLeave, result, secondLookCount, expectNoTrace };
}

test("a check goes on where it was after each kill, and writes raise no suspicion", async () => {
  const { servers, finish, pass, save, steps, beginAndLeave, result, secondLookCount, expectNoTrace } = await start();
  await finish(beginAndLeave());
  await save("c");
  await pass(3);
  const items = servers.engine?.workers.reports.find(({ name }) => name === "checker")?.items;
  expect(items).toMatchObject({ phase: "namespace" });
  servers.list[0].crash("kill");
  await save("d");
  servers.list[0].start();
  await pass(2);
  expect(servers.shards.some(({ state }) => state.frozen.head?.isFrozen === true && state.frozen.oldBytes !== 0)).toBe(true);
  for (const server of servers.list) server.crash("power");
  for (const server of servers.list) server.start();
  await save("e");
  expect((await result()).at(-1)).toMatchObject({ isDone: true, problemsFound: 0, begunMs: expect.any(Number) as number });
  expect(secondLookCount()).toBe(0);
  expect(new Set(steps).size).toBeGreaterThan(25);
  expect(steps.length - new Set(steps).size, "repeated steps").toBeLessThanOrEqual(8);
  await expectNoTrace();
});

test("only the damaged shard gets a second look, which names and repairs all", async () => {
  const { directories, finish, parts, result, secondLookCount, expectNoTrace } = await start();
  const { allShards } = parts().engine;
  const [ino, parent] = [directories[0], directories[1]];
  const items: MendItem[] = [{ kind: "inode", ino, nlinkDelta: 0, entryDelta: 3, allocatedDelta: 0, parent }];
  await finish(allShards.commit(shardOf(ino, shardCount), { type: "mend", items }, "no damage"));
  const segment = (await finish(Array.fromAsync(allShards.segments())))[1];
  const from = segment.places[0];
  const relocate = { type: "relocate", segment: segment.id, fragment: 0, from, to: { ...from, offsetBytes: 1 << 24 } } as const;
  await finish(allShards.commit(shardOfSegment(segment.id), relocate, "no damage"));
  const reports = await result(true);
  expect(reports.flatMap(({ findings }) => findings)).toEqual([
    expect.stringMatching(/\(\/home\/d0\): a directory has the entry count/),
    expect.stringContaining(`its record says ${parent}`),
    expect.stringMatching(/^fragment 0 of segment .* holds parts of \/home\/\w+\/[ab]/),
  ]);
  expect(reports.at(-1)).toMatchObject({ problemsFound: 3, problemsRepaired: 3 });
  expect(reports.some(({ itemsPerSecond = 0, remainingMs = 0 }) => itemsPerSecond > 0 && remainingMs > 0)).toBe(true);
  expect(secondLookCount()).toBe(2);
  await expectNoTrace();
});

test.each(["are lost", "take too much space"])("old values that %s cause a second look, and no finding", async (fault) => {
  const { servers, finish, pass, save, beginAndLeave, result, secondLookCount, expectNoTrace } = await start();
  await finish(beginAndLeave());
  if (fault !== "are lost") Object.assign(checkerOptions, { oldBytesMax: 100 });
  await save("c");
  await pass(2);
  for (const { replicas } of fault === "are lost" ? servers.list : []) {
    for (const { space } of replicas?.groups.map((group) => replicas.machine(group)) ?? [])
      space.write(
        (await finish(space.scan({ begin: "j", end: "k", limit: 999 }))).flatMap(({ key }) =>
          key.endsWith("U") ? { key, value: null } : [],
        ),
      );
  }
  expect((await result(true)).at(-1)).toMatchObject({ isDone: true, problemsFound: 0 });
  expect(secondLookCount()).toBeGreaterThan(0);
  await expectNoTrace();
});

test("a stopped check leaves nothing behind", async () => {
  const { finish, save, parts, beginAndLeave, expectNoTrace } = await start();
  await finish(beginAndLeave());
  await save("c");
  for (const isStopped of [true, false]) expect(await finish(new Screening(parts()).end())).toBe(isStopped);
  await expectNoTrace();
});

test("a repair does not spread the damage of a leader to the sound replicas", async () => {
  const { servers, pass, result } = await start();
  const { state, machine, id } = servers.shards[1] ?? expect.unreachable();
  const { inodes } = state.usage();
  machine.store();
  machine.space.write([{ key: "U", value: null }]);
  const reports = await result(true);
  expect(reports.flatMap(({ findings }) => findings).at(-1)).toMatch(/^no record was repaired, .* differs from that on most servers/);
  await pass(30);
  expect(servers.shards.find((shard) => shard.id === id)?.state.usage().inodes).toBe(inodes);
  expect((await result()).at(-1)).toMatchObject({ problemsFound: 0 });
});
