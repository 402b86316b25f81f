/** `user.cfs.tier` follows changes by queues, and no wrong entry evicts what must stay. */
import type { InodeNumber, Name } from "@cfs/core";
import { taskName, tierListKey, tierQueues } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { Evictor } from "../data/evictor.ts";
import { Uploader } from "../data/uploader.ts";
import { PolicyWalk } from "../earlier/policy-walk.ts";
import { byRoot, fileBytes, SteppedTier } from "../testing/stepped-tier.ts";
import { added } from "./policy-queues.ts";

async function onDrives(site: SteppedTier, ...files: InodeNumber[]): Promise<boolean[]> {
  await site.settle();
  return files.map((ino) => site.segmentOf(ino).places.length > 0);
}

test("a policy reaches old, new, linked and cloned files, and the queues end with the tier", async () => {
  await using site = await SteppedTier.start();
  const { bed, state } = site;
  const [cold, hot] = [await bed.makeDirectory("cold"), await bed.makeDirectory("hot")];
  const [below, exempt] = [await bed.makeDirectory("below", cold), await bed.makeDirectory("exempt", cold)];
  const [old, usual, outside] = [await site.file(below), await site.file(exempt), await site.file()];
  // As release 0.1.0 has left it.
  state.changeHint({ ...state.inode(old)!, home: undefined });
  await site.setPolicy(cold, "s3");
  await site.setPolicy(exempt, "auto");
  expect(await onDrives(site, old, usual, outside)).toEqual([false, true, true]);

  await site.setPolicy(hot, "flash");
  const fresh = await site.file(below);
  await bed.run({ type: "link", ino: outside, parent: cold, name: "link" as Name, ...byRoot });
  await site.restart();
  expect(await onDrives(site, fresh, outside)).toEqual([false, false]);
  await bed.copy(old, 0, await bed.create(0, hot), 0, fileBytes);
  expect(await onDrives(site, old, fresh)).toEqual([true, false]);
  await bed.run({
    type: "rename",
    parent: cold,
    name: "below" as Name,
    newParent: hot,
    newName: "below" as Name,
    whiteout: 0,
    flags: 0,
    ...byRoot,
  });
  site.fullness = 0.85;
  expect(await onDrives(site, old, fresh, usual)).toEqual([true, true, false]);

  await site.node.policies.clear();
  await site.file(cold);
  await site.setPolicy(cold, "flash");
  expect((await Promise.all(tierQueues.map((queue) => state.tierTasks.list(queue, 1)))).flat()).toEqual([]);
});

test("wrong keys and tasks evict nothing that is pinned or not uploaded, and keep nothing from a set", async () => {
  await using site = await SteppedTier.start();
  const { tier, state } = site;
  const pinned = await site.file();
  await site.setPolicy(pinned, "flash");
  await site.settle();
  const unsafe = await site.file();
  const ids = [pinned, unsafe].map((ino) => site.segmentOf(ino).id);
  expect(state.derived.has(tierListKey("drivesOnly", ids[1]!))).toBe(true);
  state.derived.setKey(tierListKey("drivesOnly", ids[1]!), false);
  state.derived.setKey(tierListKey("both", ids[1]!), true);
  const names = [...ids.map(taskName), "", "no number at all"];
  await tier.commitIn(
    tier.engine.shards.first,
    tierQueues.flatMap((queue) => names.map((name) => added(queue, name, [7]))),
  );
  site.fullness = 0.85;
  await new Evictor(tier, new Uploader(tier)).round();
  expect(ids.map((id) => state.segment(id)?.places.length)).toEqual([1, 1]);
  expect((await site.bed.check()).join()).toContain('the list "l"');
  expect(await onDrives(site, pinned, unsafe)).toEqual([true, false]);
  expect(site.segmentOf(unsafe).copy).toBeDefined();
});

test("under earlier rules a walk applies the policies", async () => {
  await using site = await SteppedTier.start({ mode: "tiered" });
  vi.spyOn(site.tier, "hasQueues", "get").mockReturnValue(false);
  const [pinned, forced, usual] = [await site.file(), await site.file(), await site.file()];
  await site.setPolicy(pinned, "flash");
  await site.setPolicy(forced, "s3");
  await new PolicyWalk(site.node).walkIfDue(0, new AbortController().signal);
  expect(await onDrives(site, pinned, forced, usual)).toEqual([true, false, true]);
  site.fullness = 0.85;
  expect(await onDrives(site, pinned, forced, usual)).toEqual([true, false, false]);
});

test("after the repair of a lost task, its policy applies", async () => {
  await using site = await SteppedTier.start();
  const { shards } = site.tier.engine;
  const ino = await site.file();
  await site.settle();
  await site.setPolicy(ino, "s3");
  shards.first.machine.store();
  shards.first.machine.space.write([{ key: `Q\x02${taskName(ino)}`, value: null }]);
  // This pushes the task out of its cache too.
  for (let count = 0; count < 64; count++) site.state.tierTasks.numbersOf("marks", `${count}`);
  await site.restart();
  expect(await onDrives(site, ino)).toEqual([true]);
  const scrub = (): Promise<number> => site.bed.engine.allShards.mendLists(new AbortController().signal);
  expect([await scrub(), await onDrives(site, ino), await scrub()]).toEqual([1, [false], 0]);
});
