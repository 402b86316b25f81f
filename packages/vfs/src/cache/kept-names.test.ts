/** The set of names of a directory that other mounts fill. */
import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import type { Question } from "./fetcher.ts";
import { KeptNames } from "./kept-names.ts";
import type { KeptNamesParts } from "./kept-names.ts";

test("the names of a directory that has become large are not fetched again", async () => {
  const inode = { entryCount: 0 };
  const names = new KeptNames({
    remote: { fetchNewNames: () => Promise.resolve({ mark: { watch: 1, position: 0 }, isWhole: true, cookies: [] }) },
    state: { directory: () => undefined, peekInode: () => ({ inode }) } as unknown as KeptNamesParts["state"],
    ask: () => ({}) as Question,
    mayTake: () => false,
  });
  for (let miss = 0; miss < 4; miss++) await names.noteMiss(rootInode);
  await expect(names.noteMiss(rootInode)).resolves.toBeUndefined();

  inode.entryCount = 200_000;

  expect(names.noteMiss(rootInode)).toBeNull();
});
