/** Loans of inode counts and the search for names, where they need several servers. */
import { shownInode } from "@cfs/core";
import { inodeCountMax } from "@cfs/namespace";
import { expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";

/** With a directory that the coordinator does not serve. */
async function start() {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 5);
  await site.start();
  const { owners, self } = site.engine.shards.team;
  const shard = owners.findIndex((node) => node !== self);
  return { site, shard, owner: site.server(owners[shard]!), far: await site.directoryIn(shard) };
}

test("a shard without counts gets some, although its server freezes during the loan", { timeout: 180_000 }, async () => {
  const { site, shard, owner, far } = await start();
  const items = [{ kind: "counters", nextInodeCount: inodeCountMax, nextSegment: 0 }] as const;
  await site.finish("its counts end", site.engine.shards.access(shard).run({ type: "mend", items }));
  site.onApplied = (_shard, { type }) => (type === "lendInodes" && site.faultCount++ === 0 ? owner.process.pause() : undefined);
  const { ino } = await site.on(site.mounts[1], "a create", (shell) => shell.write(`${far}/f`, "text").then(() => shell.stat(`${far}/f`)));
  expect(site.faultCount).toBeGreaterThan(0);
  expect(shownInode(ino)).toBeLessThan(2 ** 20);
});

test("a last name that its inode does not list is found on another server", { timeout: 180_000 }, async () => {
  const { site, far } = await start();
  const [near, [mount]] = [await site.directoryIn(0), site.mounts];
  const { ino: top } = await site.on(mount, "a stat", (shell) => shell.stat(far));
  await site.finish("a setting", site.engine.trees.setReduce(top, `/${far}`, { compress: "zstd" }));
  await site.finish("its walk", site.engine.trees.whenCounted(top));
  const { ino } = await site.on(mount, "links come and go", async (shell) => {
    const jobs = Array.from({ length: 34 }, (_, at) => `${near}/${at}`);
    await shell.write(`${near}/f`, "text");
    for (const job of jobs) await shell.mkdir(job);
    for (const directory of [...jobs, far]) await shell.link(`${near}/f`, `${directory}/f`);
    for (const directory of [near, ...jobs]) await shell.remove(`${directory}/f`);
    return shell.stat(`${far}/f`);
  });
  await site.until("the file has the tree of its name", () => site.engine.shards.first.state.inode(ino)?.tree === top);
  await site.until("the search has ended", () => site.engine.shards.first.state.trees.search === null);
  expect(site.engine.shards.first.state.inode(ino)?.links?.places).toEqual([{ directory: top, tree: top, nameCount: 1 }]);
});
