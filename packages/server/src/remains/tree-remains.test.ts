/** The walk of a salvage and of a forced quorum, over the states of a real engine. */
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { TreeRemains } from "./tree-remains.ts";
import type { TreeVisitor } from "./tree-remains.ts";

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

test("a visitor can store its changes after each page, in a directory and among nameless files", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  await Promise.all(Array.from({ length: 300 }, () => bed.create()));
  const { state } = bed.engine.shards.first;
  const filesPerPage = async (walk: (tree: TreeRemains, visitor: TreeVisitor) => Promise<void>, entersDirectories: boolean) => {
    const counts: number[] = [];
    let count = 0;
    await walk(new TreeRemains([state]), {
      enter: async ({ kind }) => (kind === "file" ? ++count > 0 : entersDirectories),
      afterPage: async () => void counts.push(count),
      lost: () => expect.unreachable(),
    });
    return counts.filter((one) => one > 0);
  };
  expect(await filesPerPage((tree, visitor) => tree.walk(visitor), true)).toEqual([256, 300]);
  expect(await filesPerPage((tree, visitor) => tree.walkNameless(visitor, () => "/nameless"), false)).toEqual([255, 300]);
});
