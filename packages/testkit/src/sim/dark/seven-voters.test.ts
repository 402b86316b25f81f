/** Where data has three parity fragments, the shards survive three lost servers too. */
import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

const countsOf = (site: DarkSite): number[] => [...new Set(site.engine.shards.team.owners.map((_, shard) => site.votersOf(shard).length))];

/** The leader and two nodes with its payloads fail, right after an fsync. */
async function loseThree(site: DarkSite, shard: number): Promise<number[]> {
  const [[writer, reader], text] = [site.mounts, "a payload ".repeat(1_000)];
  const directory = await site.directoryIn(shard);
  await site.on(writer, "a file is written", (shell) => shell.write(`${directory}/before`, text));
  const leader = site.engine.shards.team.owners[shard];
  const mates = site.server(leader).replicas?.driver.status(shard + 1).mates ?? [];
  expect(mates).toHaveLength(3);
  const victims = [leader, ...mates.slice(0, 2)];
  for (const node of victims) site.server(node).crash("power");
  await site.on(writer, "work goes on", (shell) => shell.write(`${directory}/after`, text));
  const found = await site.on(reader, "all is read", (shell) => shell.tree(directory));
  expect(found).toEqual({ [`${directory}/before`]: text, [`${directory}/after`]: text });
  expect(site.engine.shards.team.isWhole).toBe(true);
  return victims;
}

test("a code with three parity fragments brings seven voters, and they go with it", async () => {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 8);
  const setParity = async (m: number): Promise<void> => {
    await site.finish("the code is set", site.engine.storage.set(rootInode, "/", { redundancy: { k: 4, m } }));
    await site.settled();
  };
  await site.start();
  expect(countsOf(site)).toEqual([5]);
  await setParity(3);
  expect(countsOf(site)).toEqual([7]);
  for (const node of await loseThree(site, 0)) site.server(node).start();
  await site.settled();
  expect(countsOf(site)).toEqual([7]);
  await setParity(2);
  expect(countsOf(site)).toEqual([5]);
  await site.finish("the state is checked", site.servers.check());
});

test("with auto, 14 servers form two groups of seven voters", async () => {
  const site = new DarkSite(new Simulation({ seed: 2 }), standardMountRules, 14);
  await site.start();
  expect(countsOf(site)).toEqual([7]);
  expect(
    new Set(
      [1, 2, 3, 4, 5, 6, 7].map((shard) =>
        site
          .votersOf(shard)
          .toSorted((one, other) => one - other)
          .join(),
      ),
    ).size,
  ).toBe(2);
  await loseThree(site, 3);
});
