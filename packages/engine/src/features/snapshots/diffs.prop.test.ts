/** A diff equals the comparison of two whole trees, and reads only what has changed. */
import { assert, inodeNumber, rootInode, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { applyCommand, isVersionNeeded, KvState, listDirectoryAt, listVersions, live, MemoryKv, rulesWithSnapshots } from "@cfs/namespace";
import type { Command, Inode, Snapshot, SnapshotChange } from "@cfs/namespace";
import { DrawnCommands, root } from "@cfs/namespace/testing";
import fc from "fast-check";
import { expect, test } from "vitest";
import type { Shards } from "../../shards/shards.ts";
import { Team } from "../../shards/team.ts";
import { Diffs } from "./diffs.ts";
import { Views } from "../../shards/views/views.ts";

const clientId = "000102030405060708090a0b0c0d0e0f" as ClientId;
/** A diff pauses after each page, which need not take time here. */
const clock = { ...systemClock(), after: (_ms: number, callback: () => void) => (queueMicrotask(callback), () => undefined) };

/** One shard under the rules of the release before, so its first inodes have no home. */
class Bed {
  readonly state = new KvState(new MemoryKv());
  readonly diffs: Diffs;
  #count = 1;
  #sec = 1000;
  #cut = 0;

  constructor() {
    const { state } = this;
    const team = new Team({ send: () => expect.unreachable(), clock }, 1, { epoch: 1, owners: [1] });
    const shards = { team, offer: team.offer.bind(team), count: 1, at: () => ({ state }), ofInode: () => ({ state }) } as unknown as Shards;
    this.diffs = new Diffs({ shards, views: new Views(shards), clock });
    const drives = [{ index: 0, id: "drive", node: 1, state: "ok" }] as const;
    this.run({ type: "format", clusterId: "test", shard: 0, shardCount: 1, drives, uid: 0, gid: 0, time: this.time() });
    this.run({ type: "raiseRules", version: rulesWithSnapshots - 1 });
    this.run({ type: "openSession", clientId });
    this.run({ type: "grantInodes", clientId, count: 100_000 });
  }

  time = () => ({ sec: ++this.#sec, nsec: 0 });
  newInode = () => inodeNumber(++this.#count, 0);

  run(command: Command): number {
    return applyCommand(this.state, command, { clientId, payloadIndex: command.type === "write" ? this.#sec++ : null }).errno;
  }

  change(change: SnapshotChange): void {
    assert(this.run({ type: "changeSnapshots", change }) === 0, "the change is allowed");
  }

  snapshot(directory: InodeNumber): Snapshot {
    this.run({ type: "raiseRules", version: rulesWithSnapshots });
    this.change({ kind: "keep", cut: ++this.#cut });
    return { name: `s${this.#cut}` as Name, cut: this.#cut, root: directory, path: "/none", timeMs: 0, isScheduled: false };
  }

  make(parent: InodeNumber, name: string, kind: "file" | "directory"): InodeNumber {
    const node = { ino: this.newInode(), kind, mode: 0o777, umask: 0, rdev: 0, target: null };
    assert(this.run({ type: "makeNode", parent, name: name as Name, ...node, caller: root, time: this.time() }) === 0, "the name is free");
    return node.ino;
  }

  /** It leaves the times as they are. */
  write(ino: InodeNumber): boolean {
    const flags = { setTimes: false, killSetId: false, spill: false, caller: root, time: this.time() };
    const isFile = this.state.inode(ino)?.kind === "file";
    return isFile && this.run({ type: "write", ino, offsetBytes: 0, lengthBytes: 9000, source: { kind: "payload" }, ...flags }) === 0;
  }

  async diff(first: Snapshot, second: Snapshot | null): Promise<{ lines: string[]; readCount: number }> {
    const batches = await Array.fromAsync(this.diffs.between(first, second, new AbortController().signal));
    const lines = batches.flatMap(({ changes }) => changes.map(({ change, oldPath = "", path }) => `${change} ${oldPath} ${path}`));
    return { lines: lines.sort(), readCount: batches.at(-1)?.readCount ?? 0 };
  }
}

interface Entry {
  readonly path: string;
  readonly inode: Inode;
  readonly content: string;
}

/** By directory and name. `writes` counts the writes of each file. */
async function treeOf(state: KvState, cut: number, top: InodeNumber, writes: ReadonlyMap<number, number>): Promise<Map<string, Entry>> {
  const tree = new Map<string, Entry>();
  const add = async (key: string, ino: InodeNumber, path: string): Promise<void> => {
    const inode = state.at(cut).inode(ino);
    if (inode === null || inode.nlink === 0) return;
    const { mode, uid, gid, kind, sizeBytes, mtimeSec, mtimeNsec } = inode;
    const values = inode.xattrNames.map((name) => state.at(cut).xattr(ino, name)?.join());
    tree.set(key, {
      path,
      inode,
      content: String([mode, uid, gid, values, kind === "directory" ? [] : [sizeBytes, mtimeSec, mtimeNsec, writes.get(ino)]]),
    });
    if (kind !== "directory") return;
    for (const { name, ino: child } of (await listDirectoryAt(state, cut, ino, 0, 1000)).entries)
      await add(`${ino}/${name}`, child, `${path}/${name}`);
  };
  await add("", top, "");
  return tree;
}

/** A new directory in the place of a deleted one gets the keys of that. */
function paired(from: ReadonlyMap<string, Entry>, to: ReadonlyMap<string, Entry>): Map<string, Entry> {
  const lacks = (tree: ReadonlyMap<string, Entry>, { inode }: Entry): boolean =>
    ![...tree.values()].some((one) => one.inode.ino === inode.ino);
  const olds = new Map<string, string>();
  const pairs = [...to].map(([own, now]): [string, Entry] => {
    const key = own.replace(/^\d+/, (parent) => olds.get(parent) ?? parent);
    const old = from.get(key);
    if (old?.inode.kind === "directory" && lacks(to, old) && lacks(from, now)) olds.set(`${now.inode.ino}`, `${old.inode.ino}`);
    return [key, now];
  });
  return new Map(pairs);
}

function compared(from: ReadonlyMap<string, Entry>, second: ReadonlyMap<string, Entry>): string[] {
  const to = paired(from, second);
  const only = (tree: ReadonlyMap<string, Entry>, ino: InodeNumber): Entry | undefined =>
    [...tree.values()].find(
      ({ inode }) => inode.ino === ino && (inode.kind === "directory" || (inode.nlink === 1 && inode.home !== undefined)),
    );
  const source = (entry: Entry | undefined): Entry | undefined => entry && only(to, entry.inode.ino) && only(from, entry.inode.ino);
  return [...new Set([...from.keys(), ...to.keys()])]
    .flatMap((key) => {
      const [old, now] = [from.get(key), to.get(key)];
      if (old !== undefined && old.inode.ino === now?.inode.ino) return old.content === now.content ? [] : [`modified  ${now.path}`];
      const [isGone, moved] = [old !== undefined && source(old) === undefined, source(now)];
      if (isGone && moved === undefined && now !== undefined && old?.inode.kind === now.inode.kind)
        return old.content === now.content ? [] : [`modified  ${now.path}`];
      const lines = isGone && old !== undefined ? [`removed  ${old.path}`] : [];
      if (now !== undefined) lines.push(moved === undefined ? `added  ${now.path}` : `renamed ${moved.path} ${now.path}`);
      if (now !== undefined && moved !== undefined && moved.content !== now.content) lines.push(`modified  ${now.path}`);
      return lines;
    })
    .sort();
}

const number = fc.nat(0xffff);
const draws = fc.array(fc.tuple(number, number, number, number, number, number), { minLength: 60, maxLength: 300, size: "max" });

test("a diff equals the comparison of both trees, in both directions", async () => {
  const seen = new Set<string>();
  const property = fc.asyncProperty(draws, fc.boolean(), fc.nat(40), async (moves, isWhole, oldCount) => {
    const bed = new Bed();
    const { state } = bed;
    const drawn = new DrawnCommands(bed, { sec: 1001, nsec: 0 });
    const writes = new Map<number, number>();
    const taken: (readonly [Snapshot, Map<number, number>])[] = [];
    let top = rootInode;
    for (const [step, move] of moves.entries()) {
      const [, , a, b, , what] = move;
      // As root, most of them succeed.
      const command = drawn.draw([move[0], 0, a, b, move[4], what]);
      if (command !== null && bed.run(command) === 0) drawn.follow(command);
      const ino = drawn.used[a % drawn.used.length] ?? rootInode;
      const change = { ino, caller: root, time: bed.time() };
      if (what % 3 === 0 && bed.write(ino)) writes.set(ino, (writes.get(ino) ?? 0) + 1);
      if (what % 7 === 1)
        bed.run({ type: "setXattr", name: "trusted.a", value: Uint8Array.of(b % 2), flags: 0, killSetGid: false, ...change });
      const none = { mode: null, uid: null, gid: null, sizeBytes: null, mtime: null, ctime: null, isTouch: false, killSetId: false };
      if (what % 7 === 2) bed.run({ type: "setAttributes", ...none, atime: bed.time(), ...change });
      if (step < oldCount || what % 19 !== 3) continue;
      const directories = [...drawn.model.nodes.values()].filter((node) => node.children.size > 0 && node.ino !== rootInode);
      if (taken.length === 0 && !isWhole) top = directories[0]?.ino ?? rootInode;
      if ((state.inode(top)?.nlink ?? 0) > 0) taken.push([bed.snapshot(top), new Map(writes)]);
    }
    const cuts = taken.splice(1, taken.length - 4).map(([{ cut }]) => cut);
    if (cuts.length > 0) bed.change({ kind: "drop", cuts });
    const versions = (await listVersions(state, { begin: 1, end: Infinity }, null, 256)).filter(
      (id) => !isVersionNeeded(state, state.versions, id),
    );
    if (versions.length > 0) bed.change({ kind: "sweep", versions });
    for (const [first, before] of taken) {
      for (const [second, after] of [...taken, [null, writes] as const]) {
        const expected = compared(await treeOf(state, first.cut, top, before), await treeOf(state, second?.cut ?? live, top, after));
        expect((await bed.diff(first, second)).lines).toEqual(expected);
        for (const line of expected) seen.add(line.split(" ")[0] ?? "");
      }
    }
  });
  await fc.assert(property, { numRuns: process.env["CFS_LONG"] === "1" ? 1_000 : 25 });
  expect([...seen].sort()).toEqual(["added", "modified", "removed", "renamed"]);
});

test("a diff reads the changes and not the tree, and fails when its snapshot goes", async () => {
  const bed = new Bed();
  bed.snapshot(rootInode);
  const directory = bed.make(rootInode, "d", "directory");
  const files = Array.from({ length: 600 }, (_, index) => bed.make(directory, `f${index}`, "file"));
  const first = bed.snapshot(rootInode);
  bed.write(files[7] ?? rootInode);
  const names = { parent: rootInode, name: "d" as Name, newParent: rootInode, newName: "e" as Name };
  bed.run({ type: "rename", ...names, flags: 0, whiteout: 0, caller: root, time: bed.time() });
  const few = await bed.diff(first, null);
  expect(few.lines).toEqual(["modified  /e/f7", "renamed /d /e"]);
  expect(few.readCount).toBeLessThan(10);
  for (const ino of files) bed.write(ino);
  expect(new Set((await bed.diff(first, null)).lines).size).toBe(601);
  await expect(bed.diff(first, bed.snapshot(directory))).rejects.toThrow("does not show");
  bed.change({ kind: "drop", cuts: [first.cut] });
  await expect(bed.diff(first, null)).rejects.toMatchObject({ code: "STALE_HANDLE" });
});
