/** The walk of a salvage and of a forced quorum, over the states of a real engine. */
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { TreeRemains } from "./tree-remains.ts";

test("a discarded tree stays in its folder, and does not come back as a lost one", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { discards, shards } = bed.engine;
  await bed.makeDirectory("in", await bed.makeDirectory("top"));
  vi.spyOn(discards.worker, "round").mockResolvedValue();
  const { place } = await discards.discard("/top");
  const [tree, paths] = [new TreeRemains(shards.list.map(({ state }) => state)), [] as string[]];
  const visitor = { enter: async (_: unknown, path: string) => paths.push(path) > 0, lost: vi.fn<() => void>() };
  await tree.walk(visitor);
  await tree.walkNameless(visitor, () => "/nameless");
  expect([paths, visitor.lost.mock.calls]).toEqual([["", "/.cfs-draft-discard-0", place, `${place}/in`], []]);
});
