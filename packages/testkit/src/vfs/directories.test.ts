/** Where new directories go, and what mkdir waits for. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { describe, expect, test } from "vitest";
import { Mounted, newDirectory, root, turn } from "./fixture.ts";

describe("mkdir near the root", () => {
  const serverOptions = { placement: { shardCount: 64, isScattered: false } };

  test("waits for the servers only at first, and uses all shards evenly", async () => {
    const at = new Mounted({ serverOptions });
    const made = [await at.make("first", newDirectory)];
    let waitCount = 0;
    for (let index = 1; index < 128; index++) {
      await turn();
      const entry = at.vfs.makeNode(rootInode, `d${index}` as Name, newDirectory, root);
      if (entry instanceof Promise) waitCount++;
      made.push((await entry).attributes.ino);
    }
    expect(waitCount).toBe(0);
    expect([...Map.groupBy(made, (ino) => shardOf(ino, 64)).values()].map(({ length }) => length)).toEqual(new Array(64).fill(2));
    expect([at.calls("grant"), at.server.divergences]).toEqual([64, []]);
  });

  test("is spread also when each mount makes one directory, and asks little ahead", async () => {
    let at = new Mounted({ serverOptions });
    const shards = new Set<number>();
    for (let index = 0; index < 20; index++, at = await at.again()) {
      shards.add(shardOf(await at.make(`d${index}`, newDirectory), 64));
      expect(at.calls("grant")).toBe(2);
    }
    expect(shards.size).toBeGreaterThan(12);
  });

  test("leaves deeper directories with their parent", async () => {
    const at = new Mounted({ serverOptions });
    const parent = await at.make("two", newDirectory, await at.make("one", newDirectory));
    let awayCount = 0;
    for (let index = 0; index < 100; index++)
      if (shardOf(await at.make(`d${index}`, newDirectory, parent), 64) !== shardOf(parent, 64)) awayCount++;
    expect(awayCount).toBeLessThan(4);
  });
});
