/** A view shows the tree of its cut, whatever happens to names, attributes and other cuts. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { encodeInode } from "../format/record-format.ts";
import type { KvState } from "../state/kv-state.ts";
import { DrawnCommands } from "../testing/drawn-commands.ts";
import { KeptCuts } from "../testing/kept-cuts.ts";
import { runs } from "../testing/runs.ts";
import { root, tinyCaches, World } from "../testing/world.ts";
import { live } from "./snapshot-records.ts";
import { listDirectoryAt, listVersions } from "./snapshot-scans.ts";

/** Everything below the root, by path. */
async function treeAt(state: KvState, cut: number, limit: number, ino: InodeNumber = rootInode, path = ""): Promise<string[]> {
  const view = state.at(cut);
  const { home: _home, ...inode } = view.inode(ino) ?? expect.unreachable(`${path} has no inode`);
  const lines = [
    JSON.stringify([
      path,
      Buffer.from(encodeInode(inode)).toString("hex"),
      inode.xattrNames.map((name) => [...(view.xattr(ino, name) ?? [-1])]),
    ]),
  ];
  for (let cookie = 0, isEnd = inode.kind !== "directory"; !isEnd;) {
    const page = await listDirectoryAt(state, cut, ino, cookie, limit);
    for (const entry of page.entries) {
      expect(view.dirent(ino, entry.name)).toEqual({ ino: entry.ino, kind: entry.kind });
      lines.push(...(await treeAt(state, cut, limit, entry.ino, `${path}/${entry.name}`)));
    }
    [cookie, isEnd] = [page.entries.at(-1)?.cookie ?? cookie, page.isEnd];
  }
  return lines;
}

const number = fc.nat(0xffff);
const draws = fc.array(fc.tuple(number, number, number, number, number, number), { minLength: 1, maxLength: 200, size: "max" });

test("views never change, homes are true, and nothing stays of deleted snapshots", async () => {
  const property = fc.asyncProperty(draws, fc.boolean(), fc.integer({ min: 1, max: 4 }), async (moves, isTiny, limit) => {
    const world = new World(isTiny ? tinyCaches : {});
    const cuts = new KeptCuts<string[]>(world);
    const drawn = new DrawnCommands({ time: () => world.time(), newInode: () => world.newInode() }, { sec: 1001, nsec: 1001 });
    const compare = async () => {
      for (const [cut, seen] of cuts.seen) expect(await treeAt(world.server, cut, limit)).toEqual(seen);
    };
    for (const move of moves) {
      const [, , a, b, , what] = move;
      const command = drawn.draw(move);
      if (command !== null) expect(world.run(command)).toBe(drawn.follow(command));
      const ino = drawn.used[a % drawn.used.length] ?? rootInode;
      const value = b % 3 === 0 ? null : Uint8Array.of(b);
      const xattr = { type: "setXattr", ino, name: "trusted.a", value, flags: 0, killSetGid: false, caller: root } as const;
      if (what % 5 === 0) world.run({ ...xattr, time: world.time() });
      if (what % 11 === 1) cuts.keep(await treeAt(world.server, live, 100));
      if (what % 23 === 2) cuts.drop(a);
      if (what % 13 === 3) await cuts.sweep(b % 2 === 0);
      if (what % 17 === 4) world.restart();
      if (what % 41 === 5) await compare();
    }
    await compare();
    await world.check();
    for (const node of drawn.model.nodes.values()) {
      const { home } = world.inode(node.ino);
      const names = [...(drawn.model.nodes.get(home?.parent ?? rootInode)?.children ?? [])];
      expect(home === undefined || names.some(([name, child]) => child === node && name === home.name)).toBe(true);
    }
    expect(await cuts.dropAll()).toEqual([]);
  });
  await fc.assert(property, { numRuns: runs(60) });
});

test("what is made and deleted between two cuts saves nothing but the name in its old directory", async () => {
  const world = new World();
  new KeptCuts<null>(world).keep(null);
  const make = (parent: InodeNumber, name: string, kind: "file" | "directory") => {
    const ino = world.newInode();
    world.must({
      type: "makeNode",
      parent,
      name: name as Name,
      ino,
      kind,
      mode: 0o755,
      umask: 0,
      rdev: 0,
      target: null,
      caller: root,
      time: world.time(),
    });
    return ino;
  };
  const directory = make(rootInode, "new", "directory");
  for (const name of ["a", "b", "c"]) make(directory, name, "file");
  const saved = await listVersions(world.server, { begin: 1, end: Infinity }, null, 100);
  expect(saved.map(({ key }) => key.charAt(0))).toEqual(["D", "I"]);
});
