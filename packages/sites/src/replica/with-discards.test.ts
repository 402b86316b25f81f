/** Replicas beside discarded directories, which the servers have not deleted yet. */
import { rootInode } from "@cfs/core";
import { script, SiteBed } from "@cfs/testkit/sim";
import type { SimSite } from "@cfs/testkit/sim";
import { expect, test, vi } from "vitest";

vi.setConfig({ testTimeout: 180_000 });

const tops = ["/p", "/"] as const;
const tree = ["mkdir d", "mkdir d/in", "write d/in/f 1", "write d/g 2", "write linked 3", "link linked d/in/link", "write beside 4"];

async function paired(top: (typeof tops)[number], isOneWay = false): Promise<SiteBed> {
  const bed = await SiteBed.booted();
  if (top === "/") for (const site of bed.sites) site.settings = { ...site.settings, root: rootInode };
  bed.connect(isOneWay);
  await bed.change(bed.a, script(...tree));
  return bed;
}

/** The tree stays in the folder of discards until the returned function is called. */
async function discard(bed: SiteBed, site: SimSite): Promise<() => Promise<void>> {
  const { discards } = site.engine;
  const resting = vi.spyOn(discards.worker, "round").mockResolvedValue();
  const { place } = await bed.finish(discards.discard("/p/d"));
  return async () => {
    resting.mockRestore();
    await bed.finish(discards.worker.round());
    await expect(bed.on(site, (shell) => shell.stat(place.slice(1)))).rejects.toMatchObject({ code: "NOT_FOUND" });
    await bed.settle();
  };
}

async function expectOnBoth(bed: SiteBed, files: Record<string, string>): Promise<void> {
  expect([await bed.files(bed.a), await bed.files(bed.b)]).toEqual([files, files]);
}

test.each(tops)("sharing %s: the other site deletes its copy, and keeps a hard link outside", async (top) => {
  const bed = await paired(top);
  const deleteAll = await discard(bed, bed.a);
  await bed.settle();
  await expectOnBoth(bed, { "p/linked": "3", "p/beside": "4" });
  await bed.on(bed.b, script("append linked b", "mkdir d", "write d/g new"));
  await bed.settle();
  await bed.on(bed.a, script("append linked a"));
  await deleteAll();
  await expectOnBoth(bed, { "p/linked": "3ba", "p/beside": "4", "p/d/g": "new" });
  expect([await bed.listed(bed.a), await bed.listed(bed.b)]).toEqual([[], []]);
});

test.each(tops)("sharing %s: what the other site has changed meanwhile stays on both", async (top) => {
  const bed = await paired(top);
  bed.isCut = true;
  await bed.pass(1);
  const deleteAll = await discard(bed, bed.a);
  await bed.on(bed.b, script("write d/in/new 5", "append d/g more", "rename beside d/moved"));
  await bed.settle();
  await deleteAll();
  await expectOnBoth(bed, { "p/linked": "3", "p/d/in/new": "5", "p/d/g": "2more", "p/d/moved": "4" });
});

test.each(tops)("sharing %s: a round that is on its way loses nothing in the discarded tree", async (top) => {
  const bed = await paired(top);
  bed.onReply = (reply) => {
    bed.isCut ||= Buffer.from(reply).includes("fresh");
    return reply;
  };
  await bed.on(bed.b, script("write d/in/fresh 5", "append d/g more", "rename beside d/moved"));
  await bed.until(() => bed.isCut, "the first page of the round");
  const deleteAll = await discard(bed, bed.a);
  bed.onReply = (reply) => reply;
  await bed.settle();
  await deleteAll();
  await expectOnBoth(bed, { "p/linked": "3", "p/d/in/fresh": "5", "p/d/g": "2more", "p/d/moved": "4" });
});

test.each(tops)("sharing %s: a one-way copy gets back what was discarded there", async (top) => {
  const bed = await paired(top, true);
  const deleteAll = await discard(bed, bed.b);
  await bed.settle();
  await deleteAll();
  await expectOnBoth(bed, { "p/d/in/f": "1", "p/d/g": "2", "p/linked": "3", "p/d/in/link": "3", "p/beside": "4" });
});

test.each(tops)("sharing %s: what root moves out of the folder again reaches the other site", async (top) => {
  const bed = await paired(top);
  const { ino } = await bed.on(bed.a, (shell) => shell.stat("p/d"));
  const deleteAll = await discard(bed, bed.a);
  await bed.settle();
  await bed.on(bed.a, (shell) => shell.rename(`.cfs-draft-discard-0/${ino}-d`, "p/back"));
  await deleteAll();
  await expectOnBoth(bed, { "p/back/in/f": "1", "p/back/g": "2", "p/linked": "3", "p/back/in/link": "3", "p/beside": "4" });
});
