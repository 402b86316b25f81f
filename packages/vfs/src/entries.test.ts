/** For how long the kernel may cache what it gets. */
import { rootInode } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Entries } from "./entries.ts";
import { LazyAtimes } from "./lazy-atimes.ts";
import { inode } from "./testing/inode.ts";

test.each([true, false])("names are valid only for a kernel that can invalidate them: %s", (mayCache) => {
  const parts = { leases: { validityOf: () => ({ attributesMs: 9, entryMs: 9 }) }, lazyAtimes: new LazyAtimes(new ManualClock()) };
  const entries = new Entries(parts, { kernelOwnsTimes: false, mayCacheNames: () => mayCache });
  expect(entries.of(inode(rootInode)).validity).toEqual({ attributesMs: 9, entryMs: mayCache ? 9 : 0 });
});
