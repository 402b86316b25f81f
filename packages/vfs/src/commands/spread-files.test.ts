/** Which creates of a shared directory in shard 1 go to another shard. */
import { inodeNumber } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { expect, test } from "vitest";
import { SpreadFiles } from "./spread-files.ts";
import type { SpreadFilesParts } from "./spread-files.ts";

const directory = { ino: inodeNumber(5, 1), parent: 0, entryCount: 100 } as Inode;

function open(more: Partial<SpreadFilesParts["remote"]> = {}) {
  const remote = { placesRootFiles: true, placement: { shardCount: 4_096, isScattered: false }, ...more };
  const files = new SpreadFiles({ remote, isShared: () => true, wasSharedWithin: () => true });
  let handle = 10;
  /** Without a size the file stays open. */
  const isSpread = (sizeBytes?: number): boolean => {
    const place = files.choose(directory, "name" as Name);
    files.created(++handle);
    if (sizeBytes !== undefined) files.closed(handle, sizeBytes);
    return place !== undefined;
  };
  return { files, isSpread };
}

test.each([
  [undefined, 96],
  [4 << 20, 99],
  [1 << 20, 24],
  [500_000, 0],
])("of 100 files of %s bytes, %i are spread", (sizeBytes, count) => {
  const { isSpread } = open();
  expect(Array.from({ length: 100 }, () => isSpread(sizeBytes)).filter(Boolean)).toHaveLength(count);
});

test("none goes to a dark shard, and a single server spreads none", () => {
  for (const { isSpread } of [open({ dark: { isEmpty: false, has: () => true } }), open({ placesRootFiles: false })])
    expect([isSpread(1 << 30), isSpread()]).toEqual([false, false]);
});
