/** How long a writer on a full drive waits for deletes. */
import { expect, test, vi } from "vitest";
import type { Item } from "../catalog/tree.ts";
import { poolWith } from "../testing/small-pool.ts";

test("a file leaves a full drive while a long delete runs on another one", async () => {
  const { catalog, files, space } = await poolWith(2, 1, 4, [Buffer.alloc(1), Buffer.alloc(32 * 4096)]);
  vi.spyOn(space, "commitBlocks", "get").mockReturnValue(2);
  vi.spyOn(space, "availableOn").mockImplementation(({ record }) => record.index * 2 ** 30);
  const deleted = catalog.tree.at("1")?.body;
  await files.truncate(catalog.tree.at("1") as Item, 0, false);
  await files.write(catalog.tree.at("0") as Item, "end", Buffer.alloc(8192));
  expect(catalog.tree.at("0")?.body?.column).toBe(1);
  expect(deleted?.stripes.count).toBeGreaterThan(0);
});

test("a full pool reports it, although another program deletes all the time", async () => {
  const { catalog, commits, files, space } = await poolWith(1, 1, 4, [Buffer.alloc(1)]);
  vi.spyOn(space, "availableOn").mockReturnValue(0);
  const commit = commits.commit.bind(commits);
  let count = 0;
  vi.spyOn(commits, "commit").mockImplementation(async () => {
    await commit();
    if (++count < 50) commits.discard(catalog.newBody(0));
  });
  await expect(files.write(catalog.tree.at("0") as Item, "end", Buffer.alloc(8192))).rejects.toThrow("NO_SPACE");
  expect(count).toBeLessThan(50);
});
