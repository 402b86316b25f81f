/** Deduplication on a real engine, judged by the bytes of files, by stored bytes and by fsck. */
import { createHash } from "node:crypto";
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { checkShards } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { filesIn, furtherFiles, heldFiles } from "../../upkeep/check/damaged-files.ts";
import { EngineBed } from "../../testing/engine-bed.ts";
import { QuietFiles } from "./quiet-files.ts";

const mebi = 1 << 20;
const soon = { timeout: 60_000, interval: 20 };
const { signal } = new AbortController();

const noise = (seed: string, outputLength: number): Buffer => createHash("shake128", { outputLength }).update(seed).digest();
const liveBytes = (bed: EngineBed): number => bed.engine.shards.usage().segmentLiveBytes;

async function start(isOn = true, shardCount = 1): Promise<EngineBed> {
  const bed = await EngineBed.start({ shardCount });
  bed.work.deduper.quietMs = 0;
  // The test makes the steps.
  vi.spyOn(bed.work.deduper, "step").mockResolvedValue();
  if (isOn) await turnOn(bed);
  return bed;
}

async function turnOn({ engine }: EngineBed): Promise<void> {
  await engine.reduction.set(rootInode, "/", { dedupe: true });
  await engine.trees.whenCounted(rootInode);
}

function step({ work: { deduper } }: EngineBed): Promise<void> {
  return (Object.getPrototypeOf(deduper) as typeof deduper).step.call(deduper);
}

function settle(bed: EngineBed): Promise<void> {
  return vi.waitFor(async () => {
    await step(bed);
    expect(await bed.engine.reduction.pending()).toEqual({ files: 0, bytes: 0, isSearching: false });
  }, soon);
}

async function put(bed: EngineBed, content: Buffer, file?: InodeNumber): Promise<InodeNumber> {
  const ino = file ?? (await bed.create());
  for (let offsetBytes = 0; offsetBytes < content.length; offsetBytes += 2 * mebi) {
    const bytes = content.subarray(offsetBytes, offsetBytes + 2 * mebi);
    await bed.write({ ino, offsetBytes, lengthBytes: bytes.length, bytes });
  }
  return ino;
}

async function indexed(bed: EngineBed): Promise<[Segment, ...Segment[]]> {
  const [first = expect.unreachable(), ...rest] = (await bed.segments()).filter(({ isIndexed }) => isIndexed);
  return [first, ...rest];
}

/** Runs `work` after the next comparison, and before its swap. */
function beforeSwap({ work: { deduper } }: EngineBed, work: () => Promise<unknown>): void {
  const find = deduper.finder.storedCopy.bind(deduper.finder);
  vi.spyOn(deduper.finder, "storedCopy").mockImplementationOnce(async (...what) => {
    const copy = await find(...what);
    await work();
    return copy;
  });
}

test("a shifted copy is found across windows, and the quota still counts both", async () => {
  await using bed = await start();
  const content = noise("a", 18 * mebi);
  await put(bed, content);
  await put(bed, Buffer.concat([noise("b", 777), content]));
  await settle(bed);
  expect(liveBytes(bed) - content.length).toBeLessThan(100_000);
  expect((await bed.engine.trees.usageOf(rootInode)).bytes).toBe(2 * content.length + 777);
  expect(await bed.check()).toEqual([]);
});

test.each([false, true])("older files follow, with their snapshots and clones; the tree existed: %s", async (hadTree) => {
  await using bed = await start(false);
  const { engine } = bed;
  if (hadTree) await engine.trees.make(rootInode, "/", "quota").then(() => engine.trees.whenCounted(rootInode));
  const content = noise("a", mebi + 5_000);
  const [one, other] = [await put(bed, content), await put(bed, content)];
  await bed.copy(one, 0, await bed.create(), 0, content.length);
  const made = await engine.snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  await bed.punch(other, content.length - 1, 1);
  await turnOn(bed);
  await settle(bed);
  expect(liveBytes(bed) / content.length).toBeLessThan(1.1);
  expect(await bed.check()).toEqual([]);
  for (const ino of bed.files.keys()) await bed.punch(ino, 0, content.length);
  const range = await engine.reads.read(other, 0, content.length, made.snapshot.cut);
  expect(Buffer.concat(range.parts).equals(content)).toBe(true);
  range.release();
  expect(await bed.check()).toEqual([]);
});

test("the compactor needs no walk, and the index follows its copies", async () => {
  await using bed = await start();
  const content = noise("a", 3 * mebi);
  for (let count = 0; count < 3; count++) await put(bed, content);
  await settle(bed);
  const old = await indexed(bed);
  expect(await bed.work.compactor.compact(old)).toBe(content.length);
  expect(old.map(({ id }) => bed.engine.shards.segment(id)?.liveBytes ?? 0)).toEqual(old.map(() => 0));
  await put(bed, content);
  await settle(bed);
  expect([liveBytes(bed), await bed.check()]).toEqual([content.length, []]);
});

test("a chunk with very many users is stored again, so that it can still move", async () => {
  await using bed = await start();
  const bytes = noise("a", 16);
  for (let count = 0; count < 3; count++) {
    const ino = await bed.create();
    await bed.write(...Array.from({ length: 600 }, (_, at) => ({ ino, offsetBytes: 32 * at, lengthBytes: bytes.length, bytes })));
    await settle(bed);
  }
  expect((await indexed(bed)).flatMap(({ chunks }) => chunks.map(({ refs }) => refs))).toEqual([1_200, 600]);
  expect(await bed.check()).toEqual([]);
});

test("a chunk that dies after the comparison stays dead, and a write in that time stays", async () => {
  await using bed = await start();
  const content = noise("a", 10_000);
  const first = await put(bed, content);
  await settle(bed);
  const [{ id }] = await indexed(bed);
  await put(bed, content);
  beforeSwap(bed, () => bed.punch(first, 0, content.length));
  await settle(bed);
  expect(bed.engine.shards.segment(id)?.liveBytes ?? 0).toBe(0);
  const ino = await put(bed, content);
  beforeSwap(bed, () => bed.write({ ino, offsetBytes: 100, lengthBytes: 50 }));
  await settle(bed);
  expect([liveBytes(bed), await bed.check()]).toEqual([content.length + 50, []]);
});

test("all files of a damaged chunk are named, and a sound copy is not given up for it", async () => {
  await using bed = await start();
  const content = noise("a", 10_000);
  for (let count = 0; count < 25; count++) await put(bed, content);
  await settle(bed);
  const [segment] = await indexed(bed);
  const files = await filesIn(bed.engine, [segment.id], signal);
  const report = [heldFiles(files.get(segment.id)), ...furtherFiles([segment.id], files)].join();
  expect(new Set(report.match(/\/f\d+/g)).size).toBe(25);
  const { segments } = bed.engine;
  await segments.freeAll(segment);
  bed.files.clear();
  await put(bed, content);
  await settle(bed);
  expect([liveBytes(bed), await bed.check()]).toEqual([2 * content.length, []]);
});

test("a new tenant stops sharing with others, and an inner setting wins", async () => {
  await using bed = await start();
  const { trees, reduction } = bed.engine;
  const content = noise("a", 10_000);
  const [team, plain] = [await bed.makeDirectory("team"), await bed.makeDirectory("plain")];
  await reduction.set(plain, "/plain", { dedupe: false });
  for (const parent of [rootInode, rootInode, team, team, plain, plain]) await put(bed, content, await bed.create(0, parent));
  await settle(bed);
  expect(liveBytes(bed)).toBe(3 * content.length);
  await trees.make(team, "/team", "tenant");
  await settle(bed);
  expect(liveBytes(bed)).toBe(4 * content.length);
  expect(await reduction.of(team)).toMatchObject({ isDeduped: true, compress: "lz4", home: team, tenant: team });
  await reduction.set(plain, "/plain", {});
  await settle(bed);
  expect([liveBytes(bed), await bed.check()]).toEqual([2 * content.length, []]);
});

test("fsck finds and mends a wrong index entry, back references and the sum of the queue", async () => {
  await using bed = await start();
  const ino = await put(bed, noise("a", 10_000));
  await settle(bed);
  const [{ id: segment }] = await indexed(bed);
  const { dedupe, references } = bed.engine.shards.first.state;
  dedupe.setIndexEntry({ tenant: 0, hash: 1 }, { segment, chunkIndex: 0 });
  references.setExtentCount({ segment, ino, index: 0 }, 0);
  references.setExtentCount({ segment, ino, index: 7 }, 2);
  dedupe.changeHead({ waitingFiles: 3 });
  await bed.create();
  const problems = await bed.engine.inspection.with(signal, checkShards);
  const items = problems.flatMap(({ mends }) => mends).filter((item) => item.kind !== "reap");
  expect(items.map(({ kind }) => kind).sort()).toEqual(["backReference", "backReference", "indexEntry", "waitingFiles"]);
  await bed.run({ type: "mend", items });
  expect(await bed.check()).toEqual([]);
});

test("older files in another shard share only there, and the list says so", async () => {
  await using bed = await start(false, 2);
  const content = noise("a", 10_000);
  for (const shard of [0, 1, 1]) await put(bed, content, await bed.create(shard));
  await turnOn(bed);
  await settle(bed);
  expect(liveBytes(bed)).toBe(2 * content.length);
  expect(await bed.engine.reduction.list()).toMatchObject([{ path: "/", setting: { dedupe: true }, strayBytes: 2 * content.length }]);
});

test("a file is quiet when its last arrival is old enough", () => {
  const quiet = new QuietFiles();
  expect([0, 1, 2, 3, 4].map((second) => quiet.lastQuiet(10 + second, second * 1_000, 2_000))).toEqual([0, 0, 10, 11, 12]);
});
