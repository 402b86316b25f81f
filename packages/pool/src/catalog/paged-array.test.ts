/** The begin of a paged array, which keeps the delete of a large file linear. */
import { expect, test, vi } from "vitest";
import { poolWith } from "../testing/small-pool.ts";
import type { Body } from "./body.ts";
import { PagedArray } from "./paged-array.ts";
import type { Item } from "./tree.ts";

test("the begin follows removals and additions", () => {
  const array = new PagedArray<number>();
  for (const index of [3, 5000, 9000]) array.set(index, 1);
  expect(array.begin()).toBe(3);
  array.set(3, undefined);
  expect(array.begin()).toBe(5000);
  array.set(7, 1);
  expect(array.begin()).toBe(7);
});

test("each commit of a delete goes on where the last one has stopped", async () => {
  const { catalog, commits, files, space } = await poolWith(1, 1, 4, [Buffer.alloc(12 * 4096, 1)]);
  vi.spyOn(space, "commitBlocks", "get").mockReturnValue(4);
  const item = catalog.tree.at("0") as Item;
  const indexes = vi.spyOn((item.body as Body).stripes, "indexes");
  await files.truncate(item, 0, false);
  while (commits.isDeleting) await commits.commit();
  expect(indexes.mock.lastCall).toEqual([8]);
});
