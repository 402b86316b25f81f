/**
 * What a mount tells its kernel about a file that another mount uses, and what it does with pages.
 */
import type { Invalidation } from "@cfs/vfs";
import { expect, test } from "vitest";
import { root, withTwo } from "./fixture.ts";
import type { Mounted } from "./fixture.ts";

const fromMap = { killSetId: false, fromPageCache: true };

function toldBy({ vfs }: Mounted): Invalidation[] {
  const told: Invalidation[] = [];
  vfs.onInvalidate = (what, done) => {
    told.push(what);
    done?.();
  };
  return told;
}

test.each([4096, 65_536])("an append at an old end drops its pages of %i bytes around the last one", (pageBytes) =>
  withTwo(
    async (one, other) => {
      const ino = await one.make("log");
      const handle = await one.open(ino);
      await other.write(await other.open(ino), 0, "line");
      await one.attributes(ino);
      const told = toldBy(one);
      await one.vfs.write(handle, 0, Buffer.alloc(pageBytes + 1), { ...fromMap, fromPageCache: false, fillsPages: true, appends: true });
      expect(told.slice(-4)).toMatchObject([
        { offsetBytes: pageBytes, lengthBytes: pageBytes, lane: "unlessLocked" },
        { offsetBytes: 0, lengthBytes: pageBytes },
        { offsetBytes: 2 * pageBytes, lengthBytes: 0 },
        { kind: "size", sizeBytes: pageBytes + 5 },
      ]);
    },
    { pageBytes },
  ),
);

test.each([
  { what: "a page that a map can change needs", otherFlags: 2, isDirect: false, needsIt: true },
  { what: "a direct read does not need", otherFlags: 2, isDirect: true, needsIt: false },
  { what: "a page of a file without such a handle does not need", otherFlags: 1, isDirect: false, needsIt: false },
])("$what the write lease", ({ otherFlags, isDirect, needsIt }) =>
  withTwo(async (one, other) => {
    const ino = await other.make("map");
    const theirs = await other.open(ino);
    await other.write(theirs, 0, "aaaa");
    await one.attributes(ino);
    const [{ handle }] = [await one.vfs.open(ino, 0, root), await one.vfs.open(ino, otherFlags, root)];
    (await one.vfs.read(handle, 0, 4096, { isInterrupted: false, onInterrupt: null, isDirect })).release();
    expect(one.vfs.leases.mayChange(ino)).toBe(needsIt);
  }),
);

test("the fsync of a writer returns when a reader's kernel has the new size", () =>
  withTwo(async (one, other) => {
    const ino = await other.make("log");
    const writer = await other.open(ino);
    const told = toldBy(one);
    await one.vfs.open(ino, 0, root);
    for (const sizeBytes of [4, 8, 12]) {
      await other.write(writer, sizeBytes - 4, "line");
      await other.vfs.sync(writer, false);
      expect(told).toContainEqual({ kind: "size", ino, sizeBytes });
    }
  }));
