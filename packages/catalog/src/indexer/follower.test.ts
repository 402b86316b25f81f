/** What changes without events, large directories, deep trees, and a full disk. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { draftName, rootInode, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import type { FeedEvent, Segment } from "@cfs/namespace";
import { DuckDBInstance } from "@duckdb/node-api";
import { expect, test, vi } from "vitest";
import { FileScan } from "../file-scan.ts";
import { pageRecords } from "../protocol.ts";
import { IndexBed } from "../testing/index-bed.ts";
import { madeUpSource } from "../testing/made-up-source.ts";
import { Tables } from "./tables.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const mebibyte = 1 << 20;
const everything = { path: "", limit: 0, fresh: false };

test("sizes count a file once, and the tier follows without an event", async () => {
  await using bed = await EngineBed.start();
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 99 * mebibyte, lengthBytes: mebibyte });
  await bed.run({ type: "link", ino, parent: rootInode, name: "second" as Name, ...change });
  using index = await IndexBed.start(new FileScan(bed.engine, systemClock()));
  await index.catchUp();
  const sums = { files: 1, directories: 0, sizeBytes: 100 * mebibyte, allocatedBytes: mebibyte, storedBytes: mebibyte };
  expect(await index.questions.users(1, everything)).toMatchObject({ total: sums, users: [{ uid: 0, name: "root", sums }] });
  const { ages } = await index.questions.ages(1, { ...everything, byUse: true });
  expect(ages.filter(({ sums: { files } }) => files > 0)).toEqual([{ fromDays: 1095, sums }]);
  const tiers = (): Promise<unknown[][]> => index.rows("SELECT tier FROM files WHERE type = 'file'");
  expect(await tiers()).toEqual([["drives"], ["drives"]]);

  const [segment] = (await bed.segments()) as [Segment];
  const copy = { blob: "0".repeat(32), offsetBytes: 0, tableBytes: 1 };
  await bed.run({ type: "changeTier", changes: [{ kind: "copy", segment: segment.id, copy }] });
  await index.restart();
  await index.catchUp();
  expect(await tiers()).toEqual([["both"], ["both"]]);
  await bed.run({ type: "changeTier", changes: [{ kind: "evict", segment: segment.id, blob: copy.blob }] });
  index.skippedMs = 10_000;
  await index.catchUp();
  expect(await tiers()).toEqual([["s3"], ["s3"]]);
});

test.each([100, 4_200])("of %i files only moved ones are read again, and all once after a gap, through restarts", async (count) => {
  const source = madeUpSource(
    Array.from({ length: count }, (_, at) => `f${at}`),
    mebibyte,
  );
  const [facts, moves] = [vi.spyOn(source, "facts"), vi.spyOn(source, "moves")];
  using index = await IndexBed.start(source);
  const readInRounds = async (roundCount: number): Promise<number> => {
    facts.mockClear();
    for (let round = 0; round < roundCount; round++) {
      index.skippedMs += 900_000;
      await index.follower.round(true);
    }
    return facts.mock.calls.flat(2).length;
  };
  expect(await readInRounds(2)).toBe(0);
  moves.mockResolvedValueOnce({ counts: [1], inos: [rootInode], isGap: false, hasMore: false });
  expect(await readInRounds(2)).toBe(1);
  moves.mockResolvedValueOnce({ counts: [9], inos: [], isGap: true, hasMore: false });
  const first = await readInRounds(1);
  await index.restart();
  expect(first + (await readInRounds(3))).toBe(count + 1);
});

test("moves name clones and swapped files, but no new ones, and an overrun is a gap", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const scan = new FileScan(bed.engine, systemClock());
  const [ino, clone] = [await bed.create(), await bed.create()];
  await scan.begin();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 100_000 });
  await bed.copy(ino, 0, clone, 0, 100_000);
  expect(await scan.moves([0])).toEqual({ counts: [0], inos: [], isGap: false, hasMore: false });
  const [{ id: segment }] = (await bed.segments()) as [Segment];
  await bed.run({
    type: "changeTier",
    changes: [{ kind: "copy", segment, copy: { blob: "0".repeat(32), offsetBytes: 0, tableBytes: 1 } }],
  });
  expect(await scan.moves([0])).toMatchObject({ counts: [1], inos: [ino, clone], isGap: false });
  const to = { kind: "chunk", segment, chunkIndex: 0, rawOffsetBytes: 0 } as const;
  await bed.run({ type: "reclaim", step: { kind: "follow", swaps: [{ ino: clone, offsetBytes: 0, lengthBytes: 9, from: to, to }] } });
  expect(await scan.moves([1])).toMatchObject({ counts: [2], inos: [clone], isGap: false });
  const { moves } = bed.engine.shards.first.state;
  while (moves.count < 140_000) moves.note({ ino });
  for (const counts of [[], [2], [140_001]]) expect(await scan.moves(counts)).toMatchObject({ counts: [140_000], isGap: true });
});

test("a build goes on after a kill, and has each name once", async () => {
  const source = madeUpSource(["a", "b", "c"]);
  const { parents, names, inos } = await source.namePage(0, null);
  using index = await IndexBed.start(source);
  const asked: number[] = [];
  source.namePage = async (_shard, after) => {
    const at = after?.length ?? 0;
    // The first page fills a slice, and the kill comes with rows that are not committed.
    if (at === 0) index.skippedMs += 60_000;
    if (asked.push(at) === 4) throw new Error("killed");
    return { parents, names: names.slice(at, at + 1), inos: inos.slice(at), last: ["\0", "'\xff"][at] ?? null };
  };
  await expect(index.follower.round(true)).rejects.toThrow("killed");
  await index.restart();
  await index.catchUp();
  expect([asked.slice(4), (await index.rows("SELECT path FROM files ORDER BY 1")).join()]).toEqual([[1, 2], "/,/a,/b,/c"]);
});

test("a draft and what is below it are files only when it is finished", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const name = draftName("s3", "1");
  await bed.create(0, await bed.makeDirectory(name));
  await bed.makeDirectory(".cfs-draft-of-mine");
  using index = await IndexBed.start(new FileScan(bed.engine, systemClock()));
  await index.catchUp();
  const directories = (): Promise<unknown[][]> => index.rows("SELECT directory FROM inodes WHERE name <> '' ORDER BY 1");
  expect(await directories()).toEqual([["/"]]);
  await bed.run({ type: "rename", parent: rootInode, name, newParent: rootInode, newName: "d" as Name, flags: 0, whiteout: 0, ...change });
  await index.catchUp();
  expect(await directories()).toEqual([["/"], ["/"], ["/d"]]);
});

test("a discarded tree is gone at once, but not its file that has a name outside", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const top = await bed.makeDirectory("top");
  const [ino] = [await bed.create(0, await bed.makeDirectory("in", top)), await bed.create(0, top)];
  await bed.run({ type: "link", ino, parent: rootInode, name: "kept" as Name, ...change });
  using index = await IndexBed.start(new FileScan(bed.engine, systemClock()));
  await index.catchUp();
  const { discards } = bed.engine;
  const resting = vi.spyOn(discards.worker, "round").mockResolvedValue();
  await discards.discard("/top");
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 9_000 });
  using built = await IndexBed.start(new FileScan(bed.engine, systemClock()));
  const expectRows = async (links: number, files: number): Promise<void> => {
    for (const one of [index, built]) {
      await one.catchUp();
      expect(await one.rows("SELECT path, size, links FROM inodes WHERE name <> ''")).toEqual([["/kept", 9_000, links]]);
      expect((await one.questions.users(1, everything)).total.files).toBe(files);
    }
  };
  await expectRows(2, 2);
  resting.mockRestore();
  await discards.worker.round();
  await expectRows(1, 1);
});

test("a directory of several pages is read whole, and other tools read the Parquet file", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [ino, count] = [await bed.create(), 2 * pageRecords + 7];
  const link = (name: string): Promise<void> => bed.run({ type: "link", ino, parent: rootInode, name: name as Name, ...change });
  await Promise.all(Array.from({ length: count - 1 }, (_, at) => link(`n${at}`)));
  using index = await IndexBed.start(new FileScan(bed.engine, systemClock()));
  await index.catchUp();
  await new Tables(index.database, index.nodeId).publish(1_000);

  const other = await DuckDBInstance.create(":memory:");
  const sql = "SELECT count(DISTINCT path), (SELECT value::TEXT FROM parquet_kv_metadata($1)) FROM read_parquet($1) WHERE type = 'file'";
  const found = await (await other.connect()).runAndReadAll(sql, [join(index.directory, "files.parquet")]);
  other.closeSync();
  expect(found.getRows()).toEqual([[BigInt(count), "1970-01-01T00:00:01.000Z"]]);
});

test("files that lie too deep have no path, and still count for their owner", async () => {
  const source = madeUpSource([]);
  const directory = (depth: number): InodeNumber => (rootInode * (depth + 1)) as InodeNumber;
  const made = (_: unknown, depth: number): FeedEvent =>
    ({
      kind: "created",
      ino: directory(depth + 1),
      type: "directory",
      directory: directory(depth),
      name: "n".repeat(255),
      replacedIno: 0,
    }) as FeedEvent;
  const events = Array.from({ length: 40 }, made);
  source.changes = async (next) => ({ events: events.splice(0), next, isGap: false, completeUntilMs: Date.now() });
  source.facts = async (inos) => ({ numbers: inos.flatMap((ino) => [ino, 1, 0, 0, 0, 0, 0, 0o755, 2, 0, 0, 0, 0, 1]), acls: [] });
  using index = await IndexBed.start(source);
  await index.catchUp();
  expect(await index.rows("SELECT count(), count(path) FROM files")).toEqual([[41, 18]]);
  expect((await index.questions.users(1, everything)).total.directories).toBe(40);
});

test("a small index fits on a disk that is nearly full; at last it writes nothing, and still answers", async () => {
  using index = await IndexBed.start(madeUpSource(["a"]));
  index.freeBytes = 2 ** 30;
  await index.catchUp();
  index.freeBytes = 2 ** 20;
  await expect(index.follower.round(false)).rejects.toThrow(/NO_SPACE.*leaves 10.0 GiB of its disk free/);
  await expect(index.rows("FROM range(10000000000)", { rowsMax: 1e10 })).rejects.toThrow(/NO_SPACE/);
  expect((await index.questions.users(1, everything)).total.files).toBe(1);
});

test("a path must lead to a directory", async () => {
  using index = await IndexBed.start(madeUpSource(["file"]));
  await index.catchUp();
  const ask = (path: string): Promise<unknown> => index.questions.usage(1, { ...everything, path, depth: 0 });
  await expect(ask("/file/below")).rejects.toThrow("NOT_DIRECTORY: /file is not a directory");
  await expect(ask("/it's $path/x")).rejects.toThrow("NOT_FOUND: the index has no /it's $path");
  for (const path of ["file", "/../file"]) await expect(ask(path)).rejects.toThrow(/INVALID/);
  expect(await ask("//./")).toMatchObject({ directories: [], directoryCount: 0, total: { files: 1 }, above: { files: 1 } });
});

test("the index of a node is not used after a restore has replaced that node", async () => {
  const source = madeUpSource(["a"]);
  const builds = vi.spyOn(source, "begin");
  using index = await IndexBed.start(source);
  await index.catchUp();
  index.nodeId = "restored";
  await index.restart();
  await index.catchUp();
  expect(builds).toHaveBeenCalledTimes(2);
});

test("damage that only a query meets ends the indexer", async () => {
  using index = await IndexBed.start(madeUpSource(Array.from({ length: 50_000 }, (_, at) => `${at * 2_654_435_761}`)));
  await index.catchUp();
  await index.restart();
  const path = join(index.directory, "index.duckdb");
  writeFileSync(path, readFileSync(path).fill(7, 100_000), { flag: "r+" });
  await expect(index.rows("SELECT max(path) FROM files")).rejects.toThrow(/^IO/);
  expect(index.fatals).toEqual([expect.stringMatching(/^damaged: /)]);
});
