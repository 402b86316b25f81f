/** All of six servers lead shards, and what the cluster survives then. */
import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

const shardCount = 12;
const text = "a payload ".repeat(1_000);

async function start(more: Partial<MountPlan> = {}, serverCount = 6) {
  const plan = { placement: { shardCount, isScattered: false }, graceMs: 600_000, ...more };
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, serverCount, plan);
  await site.start();
  /** The number of shards for each set of voters. */
  const sets = () => {
    const all = site.servers.shardVoters.map((voters) => voters.toSorted((one, other) => one - other).join(""));
    return Object.fromEntries([...Map.groupBy(all, String)].map(([set, { length }]) => [set, length]));
  };
  const leaderCount = () => new Set(site.engine.shards.team.owners).size;
  const without = async (victims: readonly number[], work: () => Promise<unknown>) => {
    for (const node of victims) site.server(node).crash("power");
    await site.until("the others serve", () => site.servers.engine?.shards.team.present.every((node) => !victims.includes(node)) === true);
    await work();
    for (const node of victims) site.server(node).start();
    await site.settled();
  };
  const isWhole = async () => expect(site.engine.shards.team.isWhole).toBe(true);
  return { site, sets, leaderCount, without, isWhole };
}

test("a sixth of the shards moves, two servers may fail, and a short absence moves nothing", async () => {
  const { site, sets, leaderCount, without } = await start();
  const [[writer, reader], directory] = [site.mounts, await site.directoryIn(2)];
  for (const other of [5, 1]) {
    expect([sets(), leaderCount()]).toEqual([{ 12345: 10, 12346: 2 }, 6]);
    await site.on(writer, "a file is written", (shell) => shell.write(`${directory}/${other}`, text));
    await without([6, other], async () => {
      expect(await site.on(reader, "it is read", (shell) => shell.tree(directory))).toMatchObject({ [`${directory}/${other}`]: text });
      await site.pass(5);
      expect(sets()).toEqual({ 12345: 10, 12346: 2 });
    });
  }
  await site.finish("the state is checked", site.servers.check());
});

test("three servers serve all shards or five sixths, and always all if data has three parity fragments", async () => {
  const { site, sets, without, isWhole } = await start();
  await without([4, 5, 6], isWhole);
  await without([3, 4, 6], async () => expect(site.server(1).serving?.coordinator.overview?.dark.shards).toEqual([2, 8]));
  await site.finish("the code is set", site.engine.storage.set(rootInode, "/", { redundancy: { k: 3, m: 3 } }));
  await site.settled();
  expect(sets()).toEqual({ 12345: 12 });
  await without([1, 4, 6], isWhole);
  expect(sets()).toEqual({ 12345: 12 });
});

test("one of two racks keeps the majority in all shards", async () => {
  const { leaderCount, without, isWhole } = await start({ rackCount: 2 });
  expect(leaderCount()).toBe(6);
  await without([2, 4, 6], isWhole);
});

test("a lost server is replaced in all shards, and leads again after its return", async () => {
  const { site, sets, leaderCount, without } = await start({ graceMs: 5_000 });
  await without([6], () => site.until("five servers have all votes", () => sets()["12345"] === shardCount));
  await without([2], () => site.until("five servers have all votes", () => sets()["13456"] === shardCount));
  expect([sets(), leaderCount()]).toEqual([{ 13456: 10, 12345: 2 }, 6]);
});

test.each([6, 7])("all servers lead while one of %i drains, and afterwards", async (count) => {
  const { site, leaderCount } = await start({}, count);
  for (const expected of [count - 1, count]) {
    site.servers.toggleDrain(3);
    await site.settled();
    expect(leaderCount()).toBe(expected);
  }
});
