/** Defragmentation on a real engine, judged by extents, segments and stored bytes. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Defragmenter } from "./defragmenter.ts";
import type { DefragmenterParts } from "./defragmenter.ts";

const mebi = 1 << 20;
const soon = { timeout: 25_000, interval: 50 };

/** Each region gets some blocks from one further segment. */
async function fragmentedFile(bed: EngineBed, regionCount: number, between?: () => Promise<unknown>): Promise<InodeNumber> {
  const ino = await bed.create();
  for (let at = 0; at < regionCount; at += 2) await bed.write({ ino, offsetBytes: at * mebi, lengthBytes: 2 * mebi });
  await between?.();
  await overwrite(bed, ino, regionCount);
  return ino;
}

function overwrite(bed: EngineBed, ino: InodeNumber, regionCount: number): Promise<void> {
  return bed.write(...Array.from({ length: 8 * regionCount }, (_, at) => ({ ino, offsetBytes: (at << 17) + 8192, lengthBytes: 4096 })));
}

function extentCounts(bed: EngineBed, ino: InodeNumber): number[] {
  const { state } = bed.engine.shards.first;
  const length = Math.ceil((state.inode(ino)?.sizeBytes ?? 0) / mebi);
  return Array.from({ length }, (_, index) => state.region(ino, index)?.extents.length ?? 0);
}

/** One whose time and steps the test controls. It learns of files as after a restart, by reads. */
function manual(bed: EngineBed, changes: Partial<DefragmenterParts> = {}) {
  const { shards, segments: store, reads } = bed.engine;
  const { writer, compactor } = bed.work;
  const clock = new ManualClock();
  const worker = () => ({ start: () => undefined, isClosed: false });
  const defragmenter = new Defragmenter({
    shards,
    store,
    reads,
    writer,
    goals: bed.work.goals,
    compactor,
    worker,
    holed: { suggest: () => undefined },
    isTroubled: () => false,
    clock,
    ...changes,
  });
  vi.spyOn(bed.work.defragmenter, "located").mockImplementation((...found) => defragmenter.located(...found));
  vi.spyOn(bed.work.defragmenter, "applied").mockImplementation((command) => defragmenter.applied(command));
  const finish = async (): Promise<void> => {
    clock.advance(60_000);
    while ((await defragmenter.step()) !== "done");
  };
  return { defragmenter, clock, finish };
}

const storedBytes = (bed: EngineBed): number => bed.engine.shards.usage().segmentStoredBytes;

test("the worker leaves one extent in each region, and the old segments go", async () => {
  await using bed = await EngineBed.start({ defragmenter: { quietMs: 0, stretchBytesMin: 256 << 10, changesMin: 3 } });
  const ino = await bed.create();
  for (const at of [0, 2]) await bed.write({ ino, offsetBytes: at * mebi, lengthBytes: 2 * mebi });
  // The last region stays whole, in a segment that loses its other half.
  await overwrite(bed, ino, 3);
  await vi.waitFor(() => expect([extentCounts(bed, ino), storedBytes(bed)]).toEqual([[1, 1, 1, 1], 4 * mebi]), soon);
  expect(bed.work.defragmenter.bytesMoved).toBe(3 * mebi);
  expect(await bed.check()).toEqual([]);
});

test("it waits for a quiet file and a healthy cluster, and a step moves 6 MiB", async () => {
  await using bed = await EngineBed.start();
  let isTroubled = true;
  const { defragmenter, clock, finish } = manual(bed, { isTroubled: () => isTroubled });
  const ino = await fragmentedFile(bed, 8);
  const movedAfter = async (waitMs: number): Promise<number> => {
    clock.advance(waitMs);
    await defragmenter.step();
    return defragmenter.bytesMoved / mebi;
  };
  expect(await movedAfter(60_000)).toBe(0);
  isTroubled = false;
  await bed.write({ ino, offsetBytes: 8 * mebi, lengthBytes: mebi });
  expect(await movedAfter(59_000)).toBe(0);
  expect(await movedAfter(1_000)).toBe(6);
  expect(extentCounts(bed, ino)).toEqual([1, 1, 1, 1, 1, 1, 17, 17, 1]);
  await finish();
  expect(await bed.check()).toEqual([]);
  expect([defragmenter.bytesMoved, defragmenter.waitingBytes]).toEqual([8 * mebi, 0]);
});

test("it leaves the rest of a large segment to its next step, or to a later copy", async () => {
  await using bed = await EngineBed.start();
  const suggest = vi.fn<DefragmenterParts["holed"]["suggest"]>();
  const { defragmenter, finish } = manual(bed, { holed: { suggest } });
  const [ino, { writer }] = [await bed.create(), bed.work];
  vi.spyOn(writer, "write").mockImplementationOnce((pieces) => writer.write(pieces, { target: { k: 4, m: 2 } }));
  await bed.write(...Array.from({ length: 7 }, (_, at) => ({ ino, offsetBytes: at * mebi, lengthBytes: mebi })));
  await overwrite(bed, ino, 3);
  await finish();
  expect([defragmenter.bytesMoved, bed.work.compactor.bytesMoved]).toEqual([3 * mebi, 0]);
  expect(suggest.mock.calls.map(([{ liveBytes }]) => liveBytes)).toEqual([4 * mebi]);
});

test("a read finds what was fragmented before; clones and evicted data stay", async () => {
  await using bed = await EngineBed.start();
  const [plain, cloned, clone] = [await fragmentedFile(bed, 2), await fragmentedFile(bed, 2), await bed.create()];
  await bed.copy(cloned, 0, clone, 0, 2 * mebi);
  const { shards } = bed.engine;
  const segment: typeof shards.segment = (id) => ({ ...(shards.segment(id) ?? expect.unreachable()), places: [] });
  const evicted = manual(bed, { shards: { hasInode: () => true, ofInode: (ino) => shards.ofInode(ino), segment } });
  await bed.check();
  expect(evicted.defragmenter.waitingBytes).toBe(6 * mebi);
  await evicted.finish();
  expect(evicted.defragmenter.bytesMoved).toBe(0);
  const { finish } = manual(bed);
  await bed.check();
  await finish();
  expect([plain, cloned, clone].flatMap((ino) => extentCounts(bed, ino))).toEqual([1, 1, 17, 17, 17, 17]);
  expect(await bed.check()).toEqual([]);
});

async function snapshotOf(bed: EngineBed, ino: InodeNumber, name: string): Promise<() => Promise<boolean>> {
  const bytes = Buffer.from(bed.files.get(ino) ?? []);
  const made = await bed.engine.snapshots.create({ name: name as Name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  return async () => {
    const range = await bed.engine.reads.read(ino, 0, bytes.length, made.snapshot.cut);
    const isSame = Buffer.concat(range.parts).equals(bytes);
    range.release();
    return isSame;
  };
}

test("a snapshot goes on sharing the bytes, and what it holds much of stays", async () => {
  await using bed = await EngineBed.start();
  const { finish } = manual(bed);
  const ino = await bed.create();
  for (const at of [0, 2]) await bed.write({ ino, offsetBytes: at * mebi, lengthBytes: 2 * mebi });
  const isKept = await snapshotOf(bed, ino, "a");
  await overwrite(bed, ino, 4);
  await bed.write(...[2, 3].map((at) => ({ ino, offsetBytes: at * mebi, lengthBytes: mebi / 2 })));
  const { segmentLiveBytes } = bed.engine.shards.usage();
  await finish();
  expect(extentCounts(bed, ino)).toEqual([1, 1, 10, 10]);
  await vi.waitFor(() => expect(storedBytes(bed)).toBeLessThanOrEqual(segmentLiveBytes + 32 * 4096), soon);
  expect([await isKept(), await bed.check()]).toEqual([true, []]);
});

test.each([1, 2, 3])("changes between the read and the swap keep every byte (seed %i)", async (seed) => {
  await using bed = await EngineBed.start();
  const random = seededRandom(seed);
  const below = (max: number): number => Math.floor(random.next() * max);
  const ino = await fragmentedFile(bed, 2);
  const snapshots: (() => Promise<boolean>)[] = [];
  const change = async (): Promise<void> => {
    if (random.next() < 0.3) snapshots.push(await snapshotOf(bed, ino, `s${snapshots.length}`));
    await bed.write(...[0, 1, 2, 3].map(() => ({ ino, offsetBytes: below(2_000_000), lengthBytes: 1 + below(5_000) })));
    if (random.next() < 0.3) await bed.punch(ino, below(2_000_000), 1 + below(9_000));
  };
  const readChunks: DefragmenterParts["reads"]["readChunks"] = async (...what) => {
    const range = await bed.engine.reads.readChunks(...what);
    if (random.next() < 0.5) await (changing = changing.then(change));
    return range;
  };
  let changing = Promise.resolve();
  const { defragmenter, clock } = manual(bed, { reads: { readChunks } });
  for (let round = 0; round < 8; round++) {
    await change();
    clock.advance(60_000);
    await defragmenter.step();
  }
  expect(defragmenter.bytesMoved).toBeGreaterThan(3 * mebi);
  for (const isKept of snapshots) expect(await isKept()).toBe(true);
  expect(await bed.check()).toEqual([]);
});
