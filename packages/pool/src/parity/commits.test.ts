/** When a commit begins, and how much it writes. */
import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { FileBatch } from "@cfs/native/files";
import { expect, test, vi } from "vitest";
import type { Item } from "../catalog/tree.ts";
import { poolWith } from "../testing/small-pool.ts";

test.each([
  [2, 200],
  [3, 1000],
])("with %i requests at a time, a commit begins after %i ms", async (count, wantedMs) => {
  const { commits, clock } = await poolWith(1, 1, 64, []);
  const commit = vi.spyOn(commits, "commit");
  commits.changed(1);
  for (let step = 0; step < 200 && commit.mock.calls.length === 0; step++) {
    commits.sawRequests(count);
    clock.advance(10);
  }
  expect(commits.lag).toEqual({ bytes: 1, ms: wantedMs });
});

test("a half full commit waits only as long as the pool is busy", async () => {
  const { commits, clock, space } = await poolWith(1, 1, 64, []);
  const commit = vi.spyOn(commits, "commit");
  commits.sawRequests(8);
  commits.changedBlocks(space.commitBytes / 2);
  expect(commit).not.toHaveBeenCalled();
  clock.advance(50);
  commits.changedBlocks(1);
  expect(commit).toHaveBeenCalled();
});

test.each(["changed", "changedBlocks"] as const)("a busy pool commits when %s has reached its own maximum", async (method) => {
  const { commits, space } = await poolWith(1, 1, 64, []);
  const commit = vi.spyOn(commits, "commit");
  commits.sawRequests(8);
  commits.changed(space.commitBytes - 1);
  commits.changedBlocks(space.commitBytes - 1);
  expect([commits.isFull, commit.mock.calls.length]).toEqual([false, 0]);
  commits[method](1);
  expect([commits.isFull, commit.mock.calls.length]).toEqual([true, 1]);
});

test("a small overwrite saves one page in the intent log, and writes only its own bytes", async () => {
  const { catalog, commits, drives, files } = await poolWith(1, 1, 64, [randomBytes(1 << 16)]);
  const write = vi.spyOn(FileBatch.prototype, "write");
  await files.write(catalog.tree.at("0") as Item, 20_000, randomBytes(100));
  await commits.commit();
  expect(statSync(drives.of({ column: 0 }).intentPath).size).toBe(2 * 4096);
  const toBodies = write.mock.calls.filter(([path]) => path.includes("/files/"));
  expect(toBodies.map(([, offsetBytes, bytes]) => [offsetBytes, bytes.length])).toEqual([[20_000, 100]]);
});
