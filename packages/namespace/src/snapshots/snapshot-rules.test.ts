/** Late commands harm no snapshot, and a program that copies by changes or holes misses nothing. */
import { draftName, errnoByCode, rootInode } from "@cfs/core";
import type { Name, SegmentId } from "@cfs/core";
import { expect, test } from "vitest";
import { locate, seekData } from "../state/queries.ts";
import { regionBytes } from "../state/records.ts";
import { Shell } from "../testing/shell.ts";
import { isModified, listChangedRecords } from "./changed-records.ts";
import { historyPage, listChangedSpans } from "./history.ts";
import type { FileSpan, HistoryPosition } from "./history.ts";
import { allExtents, extentsNotIn } from "./region-versions.ts";
import { live } from "./snapshot-records.ts";
import type { SnapshotChange } from "./snapshot-records.ts";
import { listDirectoryAt, listSchedules, listSnapshots, listVersions, seekAt } from "./snapshot-scans.ts";

const { EXISTS, INVALID, NOT_FOUND } = errnoByCode;
const sinceFirst = { older: 1, newer: live };
const seekHole = 4;

class Bed extends Shell {
  readonly ino = this.make("f", "file", 0o666);
  #entryIndex = 0;

  change(change: SnapshotChange): number {
    return this.run({ type: "changeSnapshots", change });
  }

  keep(cut: number): number {
    return this.change({ kind: "keep", cut });
  }

  /** The times of the file stay. */
  fill(offsetBytes: number, lengthBytes: number): void {
    const write = { type: "write", source: { kind: "payload" }, setTimes: false, killSetId: false, spill: false } as const;
    this.world.must(
      { ...write, ino: this.ino, offsetBytes, lengthBytes, caller: this.caller, time: this.world.time() },
      ++this.#entryIndex,
    );
  }

  clear(action: "punch" | "zero", offsetBytes: number, lengthBytes: number): void {
    const { ino, caller, world } = this;
    world.must({ type: "allocate", ino, action, keepSize: true, offsetBytes, lengthBytes, caller, time: world.time() });
  }

  async seek(offsetBytes: number, whence: number): Promise<number | null> {
    const found = await seekAt(this.world.server, 1, this.ino, offsetBytes, whence);
    return typeof found === "number" || found === null ? found : this.seek(found.goesOnAt, whence);
  }
}

test("no number and no name is used twice, and a snapshot needs a kept cut", async () => {
  const bed = new Bed();
  const add = (name: string, cut: number): number =>
    bed.change({ kind: "add", snapshot: { name: name as Name, cut, root: rootInode, path: "/", timeMs: 0, isScheduled: false } });
  expect([2, 2, 1].map((cut) => bed.change({ kind: "reserve", cut }))).toEqual([0, EXISTS, EXISTS]);
  expect([1, 2, 2, 1, 3, 4].map((cut) => bed.keep(cut))).toEqual([0, 0, EXISTS, EXISTS, 0, 0]);
  for (const cut of [4, 3]) bed.change({ kind: "drop", cuts: [cut] });
  expect([bed.keep(4), add("b", 1), add("b", 2), add("a", 3), add("a", 2)]).toEqual([EXISTS, 0, EXISTS, INVALID, 0]);
  expect(bed.change({ kind: "remove", name: "c" as Name })).toBe(NOT_FOUND);
  expect((await listSnapshots(bed.world.server)).map(({ name, cut }) => `${name} ${cut}`)).toEqual(["b 1", "a 2"]);
});

test("a trim takes only content, and what it took is an error and no hole", async () => {
  const bed = new Bed();
  bed.fill(0, 100);
  bed.keep(1);
  bed.fill(0, 200);
  const versions = await listVersions(bed.world.server, { begin: 1, end: Infinity }, null, 9);
  expect(bed.change({ kind: "trim", versions: [...versions, ...versions, ...versions.map(({ key }) => ({ key, cut: 7 }))] })).toBe(0);
  const view = bed.world.server.at(1);
  expect(view.inode(bed.ino)?.sizeBytes).toBe(100);
  expect(() => view.region(bed.ino, 0)).toThrow("not part of the snapshot");
  await bed.world.check();
});

test("a view shows nothing of a younger directory", () => {
  const bed = new Bed();
  bed.keep(1);
  const parent = bed.make("d", "directory", 0o700);
  bed.make("secret", "file", 0o600, { parent });
  bed.setXattr(parent, "user.a", Buffer.from("1"));
  const view = bed.world.server.at(1);
  expect([view.inodeWithInline(parent), view.dirent(parent, "secret" as Name), view.xattr(parent, "user.a")]).toEqual([null, null, null]);
});

test.each<[string, (bed: Bed, text: string) => unknown]>([
  ["inline data", (bed, text) => bed.write(bed.ino, 0, text, { setTimes: false })],
  ["extents", (bed) => bed.fill(0, 100)],
  ["the value of an attribute", (bed, text) => bed.setXattr(bed.ino, "user.a", Buffer.from(text))],
  ["the length of an attribute", (bed, text) => bed.setXattr(bed.ino, "user.a", Buffer.alloc(Number(text)))],
  ["the mode", (bed, text) => bed.set(bed.ino, { mode: Number(text) })],
  ["the size", (bed, text) => bed.set(bed.ino, { sizeBytes: Number(text), mtime: { sec: 1, nsec: 0 } })],
])("a change of %s counts between its own cuts, although the mtime stays", async (_what, change) => {
  const bed = new Bed();
  change(bed, "1");
  for (const cut of [1, 2]) bed.keep(cut);
  change(bed, "2");
  for (const cut of [3, 4]) bed.keep(cut);
  const found = await Promise.all([1, 2, 3].map((older) => isModified(bed.world.server, bed.ino, { older, newer: older + 1 })));
  expect(found).toEqual([false, true, false]);
});

test("the history has each write and each new hole, over several pages", async () => {
  const bed = new Bed();
  bed.fill(0, 100);
  bed.keep(1);
  bed.clear("punch", 10, 10);
  bed.fill(30, 10);
  bed.clear("zero", 90, 10);
  const far = Array.from({ length: 260 }, (_, index) => (index + 1) * regionBytes + 5);
  for (const offsetBytes of far) bed.fill(offsetBytes, 10);
  const { server } = bed.world;
  const spans: FileSpan[] = [];
  for (let from: number | null = 0; from !== null;) {
    const page = await listChangedSpans(server, bed.ino, sinceFirst, from);
    spans.push(...page.spans);
    from = page.next;
  }
  expect(spans).toEqual(
    [10, 30, 90, ...far].map((offsetBytes) => ({ offsetBytes, lengthBytes: 10, isHole: [10, 90].includes(offsetBytes) })),
  );
  bed.keep(2);
  bed.fill(260 * regionBytes, 1);
  expect(await isModified(server, bed.ino, { older: 2, newer: live })).toBe(true);
});

test("the history has each new name of each shard, or fails if its snapshot goes", async () => {
  const beds = [new Bed(), new Bed()];
  for (const [shard, bed] of beds.entries()) {
    bed.keep(1);
    for (const name of ["a", "b", "c"]) bed.link(bed.ino, `${shard}${name}`);
  }
  const read = async ({ shard, after }: HistoryPosition) => ({
    ...(await listChangedRecords(beds[shard]?.world.server ?? expect.unreachable(), sinceFirst, after, 2)),
    readCount: 64,
  });
  const first = await historyPage(2, null, read);
  const second = await historyPage(2, first.next, read);
  const names = [...first.records, ...second.records].map((record) => record.kind === "name" && record.name);
  expect([new Set(names), names.length, second.next]).toEqual([new Set(["0a", "0b", "0c", "1a", "1b", "1c"]), 6, null]);
  await expect(listChangedRecords(new Bed().world.server, sinceFirst, null, 2)).rejects.toThrow("has been deleted");
});

test("a search in a view finds far data, whether the live file still has it or not", async () => {
  const bed = new Bed();
  const [gone, kept, sizeBytes] = [40 * regionBytes + 7, 80 * regionBytes - 50, 200 * regionBytes];
  for (const offsetBytes of [gone, kept]) bed.fill(offsetBytes, 100);
  bed.set(bed.ino, { sizeBytes });
  bed.keep(1);
  bed.clear("punch", gone, 100);
  expect(await Promise.all([0, gone + 100, kept + 100].map((at) => bed.seek(at, seekData)))).toEqual([gone, kept, null]);
  expect(await Promise.all([0, gone, kept, sizeBytes].map((at) => bed.seek(at, seekHole)))).toEqual([0, gone + 100, kept + 100, null]);
});

test.each(["inline", "extents"])("a search in a view finds both ends of a small file: %s", async (kind) => {
  const bed = new Bed();
  if (kind === "inline") bed.write(bed.ino, 0, "text");
  else bed.fill(0, 4);
  bed.keep(1);
  bed.set(bed.ino, { sizeBytes: 0 });
  expect([await bed.seek(3, seekData), await bed.seek(0, seekHole), await bed.seek(4, seekData)]).toEqual([3, 4, null]);
});

test("whoever frees data finds the extents that only a snapshot has, at their place in the file", () => {
  const bed = new Bed();
  const offsetBytes = 3 * regionBytes + 10;
  bed.fill(offsetBytes, 100);
  bed.keep(1);
  bed.clear("punch", offsetBytes, 100);
  bed.world.restart();
  expect(allExtents(bed.world.server, bed.ino, offsetBytes, 50, "log")).toMatchObject([{ offsetBytes, lengthBytes: 50 }]);
  expect(allExtents(bed.world.server, bed.ino, offsetBytes, 50, "chunk")).toEqual([]);
});

test("a snapshot keeps a large file, whose content goes later than its inode", () => {
  const bed = new Bed();
  const { ino, world } = bed;
  for (let index = 0; index < 12; index++) bed.fill(index * regionBytes, 100);
  const piecesAt = (cut: number) =>
    locate(world.server.at(cut), world.server.at(cut).inode(ino) ?? expect.unreachable(), regionBytes, 11 * regionBytes);
  const before = piecesAt(live);
  bed.keep(1);
  bed.unlink("f");
  world.must({ type: "reap", ino });
  world.must({ type: "dropContent", ino, regionsMax: 64 });
  expect([world.server.region(ino, 11), piecesAt(1)]).toEqual([null, before]);
});

test("a view has the first inline bytes behind two writes", () => {
  const bed = new Bed();
  bed.write(bed.ino, 0, "old");
  bed.keep(1);
  for (const text of ["new", "newer"]) bed.write(bed.ino, 0, text);
  expect(Buffer.from(bed.world.server.at(1).inodeWithInline(bed.ino)?.inline ?? []).toString()).toBe("old");
});

test("a search in a view takes packed bytes for data, and they stay in use behind a punch", async () => {
  const bed = new Bed();
  bed.fill(50, 100);
  bed.keep(1);
  const id = 1 as SegmentId;
  const chunks = [{ storedOffsetBytes: 0, storedBytes: 100, rawBytes: 100, codec: 0 }];
  const segment = { id, k: 1, m: 0, fragmentBytes: 4096, segmentBytes: 100, places: [{ drive: 0, container: 1, offsetBytes: 0 }], chunks };
  const from = { kind: "log", entryIndex: 1, payloadOffsetBytes: 0 } as const;
  const to = { kind: "chunk", segment: id, chunkIndex: 0, rawOffsetBytes: 0 } as const;
  bed.world.must({ type: "publish", segment, swaps: [{ ino: bed.ino, offsetBytes: 50, lengthBytes: 100, from, to }] });
  bed.clear("punch", 50, 100);
  expect(await bed.seek(0, seekData)).toBe(50);
  expect(allExtents(bed.world.server, bed.ino, 0, 200, "chunk")).toMatchObject([{ source: to }]);
});

test("a view lists each name of a directory that is empty now, page by page", async () => {
  const bed = new Bed();
  const names = ["f", "g", "h", "i", "j", "k"];
  for (const name of names.slice(1)) bed.link(bed.ino, name);
  bed.keep(1);
  for (const name of names) bed.unlink(name);
  const pages = [await listDirectoryAt(bed.world.server, 1, rootInode, 0, 4)];
  pages.push(await listDirectoryAt(bed.world.server, 1, rootInode, pages[0]?.entries.at(-1)?.cookie ?? 0, 4));
  expect(pages.map(({ isEnd }) => isEnd)).toEqual([false, true]);
  expect(pages.flatMap(({ entries }) => entries.map(({ name }) => name)).sort()).toEqual(names);
});

test("a schedule is stored until it is ended", async () => {
  const bed = new Bed();
  const schedule = { root: rootInode, path: "/", everyMs: 60_000, keepCount: 1, keepDailyCount: 0 };
  bed.change({ kind: "schedule", schedule });
  bed.world.restart();
  expect(await listSchedules(bed.world.server)).toEqual([schedule]);
  bed.change({ kind: "unschedule", root: rootInode });
  expect(await listSchedules(bed.world.server)).toEqual([]);
});

test("what only one region has includes the bytes before a shared part", () => {
  const part = (offsetBytes: number, lengthBytes: number) =>
    ({ offsetBytes, lengthBytes, source: { kind: "log", entryIndex: 1, payloadOffsetBytes: offsetBytes } }) as const;
  expect(extentsNotIn([part(0, 100)], { extents: [part(20, 10), part(60, 10)] })).toEqual([part(0, 20), part(30, 30), part(70, 30)]);
});

test("a file with new access and change times is not modified, and a directory only by its mtime", async () => {
  const bed = new Bed();
  bed.set(rootInode, { mtime: { sec: 1, nsec: 1 } });
  bed.keep(1);
  bed.set(bed.ino, { atime: { sec: 5, nsec: 0 } });
  expect(await isModified(bed.world.server, bed.ino, sinceFirst)).toBe(false);
  for (const [sec = 0, nsec = 0] of [
    [2, 1],
    [1, 2],
    [1, 1],
  ]) {
    bed.set(rootInode, { mtime: { sec, nsec } });
    expect(await isModified(bed.world.server, rootInode, { ...sinceFirst, withDirectoryTimes: true })).toBe(sec !== nsec);
  }
});

test("a view lists each name that has gone, also if the first pages have only newer ones", async () => {
  const bed = new Bed();
  const names = Array.from({ length: 9 }, (_, index) => `old${index}`);
  for (const name of names) bed.link(bed.ino, name);
  bed.keep(1);
  for (let index = 0; index < 600; index++) bed.link(bed.ino, `new${index}`);
  for (const name of names) bed.unlink(name);
  const pages = [await listDirectoryAt(bed.world.server, 1, rootInode, 0, 1)];
  for (const { isEnd, entries } of pages)
    if (!isEnd) pages.push(await listDirectoryAt(bed.world.server, 1, rootInode, entries.at(-1)?.cookie ?? expect.unreachable(), 1));
  expect(pages.flatMap(({ entries }) => entries.map(({ name }) => name)).sort()).toEqual(["f", ...names]);
  expect(pages.filter(({ entries }) => entries.length > 1)).toEqual([]);
});

test("a view and its history show no unfinished copy", async () => {
  const bed = new Bed();
  const name = draftName("sync", "1");
  bed.keep(1);
  for (const link of [name, "finished"]) expect(bed.link(bed.ino, link)).toBe(0);
  bed.keep(2);
  const { records } = await listChangedRecords(bed.world.server, { older: 1, newer: 2 }, null, 9);
  expect(records.filter(({ kind }) => kind === "name")).toMatchObject([{ name: "finished" }]);
  expect(bed.world.server.at(2).dirent(rootInode, name)).toBeNull();
});
