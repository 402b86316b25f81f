/** The index equals a naive tree, whatever changes while it is built, follows or is restarted. */
import type { FileSums, IndexCaller } from "@cfs/api";
import { inodeNumber, rootInode, shownInode, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { homeShardOf, shardOf } from "@cfs/namespace";
import { DrawnCommands } from "@cfs/namespace/testing";
import type { Draw, DrawnCommand } from "@cfs/namespace/testing";
import fc from "fast-check";
import { expect, test } from "vitest";
import { FileScan } from "../file-scan.ts";
import type { Source } from "../protocol.ts";
import { IndexBed } from "../testing/index-bed.ts";
import { nameText } from "./name-text.ts";

type Node = NonNullable<ReturnType<DrawnCommands["model"]["nodes"]["get"]>>;

const shardCount = 3;
const clientId = "ff".repeat(16) as ClientId;
const user: IndexCaller = { uid: 1001, gid: 200, groups: [300] };

class Tree {
  readonly drawn: DrawnCommands;
  readonly #bed: EngineBed;
  readonly #counts: number[] = [];
  #now = 1_000;

  constructor(bed: EngineBed) {
    this.#bed = bed;
    const newInode = (kind: string, parent: InodeNumber): InodeNumber => {
      const shard = kind === "directory" ? this.#now % shardCount : shardOf(parent, shardCount);
      this.#counts[shard] = (this.#counts[shard] ?? 0) + 1;
      return inodeNumber((this.#counts[shard] ?? 0) - 1, shard);
    };
    this.drawn = new DrawnCommands({ time: () => ({ sec: this.#now++, nsec: 0 }), newInode }, { sec: 1, nsec: 0 });
  }

  async open(): Promise<void> {
    const caller = { uid: 0, gid: 0, groups: null };
    for (const [at, shard] of this.#bed.engine.shards.list.entries()) {
      await shard.commit({ type: "openSession", clientId }, "no session");
      this.#counts[at] = (await shard.commit({ type: "grantInodes", clientId, count: 1000 }, "no numbers")).granted?.begin ?? 0;
      const name = `d${at}` as Name;
      if (at > 0) await this.#bed.run({ type: "unlink", parent: rootInode, name, directory: true, caller, time: { sec: 1, nsec: 0 } });
    }
    await this.#run({ ...this.drawn.openRoot(), mtime: { sec: 1, nsec: 0 } });
  }

  async #run(command: DrawnCommand): Promise<void> {
    if (this.drawn.follow(command) === 0) await this.#bed.run(command, homeShardOf(command, shardCount));
    for (const { ino, isRemoved } of this.drawn.model.nodes.values()) if (isRemoved) this.drawn.model.reap(ino);
  }

  async change(draws: readonly Draw[]): Promise<void> {
    for (const draw of draws) {
      const command = this.drawn.draw(draw);
      // A file without a name needs a session that holds it.
      if (command !== null && command.type !== "reap" && !(command.type === "makeNode" && command.name === null)) await this.#run(command);
    }
  }

  get root(): Node {
    return this.drawn.model.nodes.get(rootInode) as Node;
  }
}

/** All names below a directory, as far as `mayList` lets a walk go. */
function walk(node: Node, path: string, mayList = (_: Node): boolean => true): [path: string, node: Node][] {
  if (!mayList(node)) return [];
  return [...node.children].flatMap(([name, child]): [string, Node][] => {
    const own = `${path}/${nameText(name as Name)}`;
    return [[own, child], ...walk(child, own, mayList)];
  });
}

function mayList({ uid, gid, mode }: Node): boolean {
  const shift = uid === user.uid ? 6 : [user.gid, ...user.groups].includes(gid) ? 3 : 0;
  return ((mode >> shift) & 5) === 5;
}

function countsOf(found: readonly [string, Node][]): Pick<FileSums, "files" | "directories"> {
  const nodes = [...new Set(found.map(([, node]) => node))];
  const directories = nodes.filter(({ kind }) => kind === "directory").length;
  return { files: nodes.length - directories, directories };
}

async function expectEqual(index: IndexBed, { root }: Tree): Promise<void> {
  const all = walk(root, "");
  const linksOf = (node: Node): number | null => (node.kind === "directory" ? null : all.filter(([, other]) => other === node).length);
  const rowOf = ([path, node]: [string, Node]): string =>
    JSON.stringify([path, node.kind, shownInode(node.ino), node.uid, node.gid, node.mode, linksOf(node), node.mtime.sec, node.ctime.sec]);
  const columns = "path, type, inode, uid, gid, mode, if(type = 'directory', NULL, links), floor(epoch(mtime)), floor(epoch(ctime))";
  const rows = await index.rows(`SELECT ${columns} FROM files`);
  expect(rows.map((row) => JSON.stringify(row)).toSorted()).toEqual([rowOf(["/", root]), ...all.map(rowOf)].toSorted());
  expect(await index.rows("SELECT count() FROM inodes")).toEqual([[1 + new Set(all.map(([, node]) => node)).size]]);

  const { users } = await index.questions.users(1, { path: "/", limit: 0, fresh: false });
  const owners = [...Map.groupBy(all, ([, { uid }]) => uid)].map(([uid, found]) => ({ uid, sums: countsOf(found) }));
  const byUid = (one: { uid: number }, other: { uid: number }): number => one.uid - other.uid;
  expect(users.toSorted(byUid)).toMatchObject(owners.toSorted(byUid));
  for (const [caller, depth] of [
    [null, 1],
    [user, 1],
    [user, 2],
  ] as const) {
    const rule = caller === null ? undefined : mayList;
    const asked = index.questions.usage(1, { path: "/", depth, limit: 100, fresh: false, caller });
    if (rule?.(root) === false) {
      await expect(asked).rejects.toThrow(/ACCESS_DENIED/);
      continue;
    }
    const seen = walk(root, "", rule);
    const directories = seen.filter(([, { kind }]) => kind === "directory");
    const tops = directories.filter(([path]) => path.split("/").length === depth + 1).toSorted(([one], [other]) => (one < other ? -1 : 1));
    expect(await asked).toMatchObject({
      total: countsOf(seen),
      directories: tops.map(([path, node]) => ({ path, sums: countsOf(walk(node, path, rule)) })),
      closedCount: directories.filter(([, node]) => rule?.(node) === false).length,
    });
  }
}

const part = fc.noBias(fc.nat(1 << 20));
const draws = (count: number): fc.Arbitrary<Draw[]> =>
  fc.array(fc.tuple(part, part, part, part, part, part), { minLength: count, maxLength: count });
const steps = fc.array(fc.tuple(draws(40), fc.constantFrom("follow", "follow", "restart", "gap")), { minLength: 3, maxLength: 3 });

test("the index equals the tree", async () => {
  const property = fc.asyncProperty(draws(80), draws(120), steps, async (before, meanwhile, later) => {
    await using bed = await EngineBed.start({ shardCount, driveCount: 1 });
    const [tree, scan] = [new Tree(bed), new FileScan(bed.engine, systemClock())];
    await tree.open();
    await tree.change(before);
    // The tree changes between any two reads, until the draws are used up.
    const left = [...meanwhile];
    const thenChange = async <Result>(read: Promise<Result>): Promise<Result> => {
      const result = await read;
      await tree.change(left.splice(0, 12));
      return result;
    };
    const source: Source = {
      begin: () => thenChange(scan.begin()),
      namePage: (shard, after) => thenChange(scan.namePage(shard, after)),
      moves: (counts) => scan.moves(counts),
      factPage: (shard, after) => thenChange(scan.factPage(shard, after)),
      changes: (position, isUrgent) => thenChange(scan.changes(position, isUrgent)),
      facts: (inos) => thenChange(scan.facts(inos)),
    };
    using index = await IndexBed.start(source);
    await index.catchUp();
    await tree.change(left.splice(0));
    for (const [changes, event] of later) {
      if (event === "gap") await bed.engine.feed.keeper.turnOff();
      await tree.change(changes);
      if (event === "restart") await index.restart();
      index.reports.length = 0;
      await index.catchUp();
      expect(index.reports.some(({ state }) => state === "building")).toBe(event === "gap");
      await expectEqual(index, tree);
    }
  });
  await fc.assert(property, { numRuns: process.env["CFS_LONG"] === "1" ? 25 : 4, endOnFailure: true });
});
