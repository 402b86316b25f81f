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

test("a dirty page that a recall writes back stores only its changed bytes", () =>
  withTwo(async (one, other) => {
    const ino = await one.make("map");
    const [mine, theirs] = [await one.open(ino), await other.open(ino)];
    await other.write(theirs, 0, "aaaa");
    await one.read(mine, 0, 4096);
    one.vfs.onInvalidate = (what, resolve = () => undefined) => {
      if (what.kind !== "inode") return resolve();
      toldBy(one);
      Promise.resolve(one.vfs.write(mine, 0, Buffer.from("aMaa"), fromMap)).then(resolve, resolve);
    };
    await other.write(theirs, 3, "T");
    await one.vfs.sync(mine, false);
    expect(String(await other.read(theirs, 0, 9))).toBe("aMaT");
  }));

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
