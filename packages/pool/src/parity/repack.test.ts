/** A pool whose parity drive is full gets the space of deleted small files back. */
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { type Name, rootInode } from "@cfs/core";
import { expect, test, vi } from "vitest";
import type { Body } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import { Names } from "../files/names.ts";
import { poolWith } from "../testing/small-pool.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };

test("the gaps of deleted files become whole stripes, and the parity still covers the files", async () => {
  const contents = Array.from({ length: 128 }, (_, at) => randomBytes(9000 + ((at * 7919) % 7000)));
  const pool = await poolWith(2, 1, 64, contents);
  const { catalog, commits, drives, files, space } = pool;
  commits.stop();
  const stripeCounts = (): number[] => [0, 1].map((column) => catalog.stripes.column(column).stripeCount);
  const fullCount = Math.max(...stripeCounts());
  vi.spyOn(space, "commitBlocks", "get").mockReturnValue(4);
  vi.spyOn(space, "parityBytesFor").mockImplementation(({ record }) => (fullCount - (stripeCounts()[record.index] as number)) << 16);
  const names = new Names(pool, commits, files.bodies);
  const isKept = (at: number): boolean => at % 4 < 2;
  for (const at of contents.keys()) if (!isKept(at)) names.unlink({ parent: rootInode, name: `${at}` as Name }, false, caller);
  // The first commits also overwrite files whose pieces it may move.
  for (let round = 0; round < 30; round++) {
    for (const [at, bytes] of contents.entries())
      if (round < 12 && at % 16 === round % 2)
        await files.write(catalog.tree.at(`${at}`) as Item, 0, bytes.fill(round, 0, 100).subarray(0, 100));
    // Other deletes do not hold it up.
    commits.discard(catalog.newBody(0));
    await commits.commit();
  }
  expect(Math.max(...stripeCounts())).toBeLessThan(0.8 * fullCount);
  rmSync(drives.of({ column: 0 }).path, { recursive: true });
  await drives.checkLabels();
  for (const [at, bytes] of contents.entries())
    if (isKept(at))
      expect(bytes.equals((await files.reader.read(catalog.tree.at(`${at}`) as Item, 0, 1 << 16)).parts[0] as Uint8Array)).toBe(true);
});

test.each([
  ["the parity has", false],
  ["is lost", true],
])("a damaged piece that %s is reported, and holds up no other", async (_, isLost) => {
  const contents = Array.from({ length: 64 }, () => randomBytes(15_000));
  const pool = await poolWith(1, 1, 64, contents);
  const { catalog, commits, drives, files, space } = pool;
  commits.stop();
  const names = new Names(pool, commits, files.bodies);
  for (const at of contents.keys()) if (at % 4 > 0) names.unlink({ parent: rootInode, name: `${at}` as Name }, false, caller);
  while (commits.isDeleting) await commits.commit();
  const stripeCount = (): number => catalog.stripes.column(0).stripeCount;
  const [before, body] = [stripeCount(), catalog.tree.at("8")?.body as Body];
  writeFileSync(drives.of(body).pathOf(body), "damage", { flag: "r+" });
  if (isLost) vi.spyOn(pool.recovery, "fetch").mockResolvedValue(false);
  vi.spyOn(space, "commitBlocks", "get").mockReturnValue(before);
  vi.spyOn(space, "parityBytesFor").mockReturnValue(0);
  await commits.commit();
  expect([before, stripeCount(), [...catalog.damaged]]).toEqual([16, isLost ? 5 : 4, [body]]);
  vi.restoreAllMocks();
  for (const at of [0, 4, 8, 12])
    expect(contents[at].equals((await files.reader.read(catalog.tree.at(`${at}`) as Item, 0, 1 << 16)).parts[0] as Uint8Array)).toBe(true);
});
