/** A drop and a read that waits for a record. */
import type { InodeNumber } from "@cfs/core";
import { expect, test, vi } from "vitest";
import type { Invalidation } from "../ports/vfs.ts";
import { allPagesOf, KernelPages } from "./kernel-pages.ts";
import type { PageRequest } from "./kernel-pages.ts";

test("a drop waits for a read that fetches a record, and goes around it when it stalls", async () => {
  const ino = 2 as InodeNumber;
  // The read has locked the first page.
  const invalidate = (what: Invalidation, done: () => void): void => (what.kind === "pages" && what.offsetBytes > 0 ? done() : undefined);
  const pages = new KernelPages({ invalidate, isOpen: () => true }, { pageBytes: 4096 });
  const read: PageRequest = { pages: { ...allPagesOf(ino), lengthBytes: 4096 }, kind: "read", hasRun: false };
  pages.waits(read, true);
  pages.hold(read, new Promise(() => undefined));
  const onDropped = vi.fn<() => void>();
  const dropped = pages.drop(allPagesOf(ino)).then(onDropped);
  await new Promise(setImmediate);
  expect(onDropped).not.toHaveBeenCalled();
  pages.unstall(ino);
  await dropped;
});
