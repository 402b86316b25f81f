/** Recompression on a real engine, judged by codecs, stored bytes and the content of all files. */
import { rootInode, silentLogger } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { ReduceSetting, Segment } from "@cfs/namespace";
import { isCold, isDelta, NativePacker, seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Recompressor } from "./recompressor.ts";

const sizeBytes = 600_000;
const dayMs = 86_400_000;
const soon = { timeout: 25_000, interval: 20 };
const noise = (seed: number): Buffer => Buffer.from(seededRandom(seed).bytes(new Uint8Array(sizeBytes)));
/** zstd halves it, and LZ4 cannot shrink it. */
const text = (seed: number): Buffer => Buffer.from(noise(seed).toString("hex", 0, sizeBytes / 2));

/** No chunk stays equal. */
function edited(bytes: Buffer, version: number): Buffer {
  const copy = Buffer.from(bytes);
  for (let at = 0; at < copy.length; at += 9_000) copy[at] = version;
  return copy;
}

function portsOf({ engine: { shards, segments, rates }, work: { reads, writer, goals, compactor, deduper, references } }: EngineBed) {
  return { shards, store: segments, rates, reads, writer, goals, compactor, deduper, walk: references, isTroubled: () => false };
}

/** The test has the clock and the steps. Its time begins at the ctime of all files of the bed. */
async function start() {
  const bed = await EngineBed.start();
  const { engine } = bed;
  vi.spyOn(bed.work.recompressor, "step").mockResolvedValue();
  bed.work.deduper.quietMs = 0;
  const { state } = engine.shards.first;
  const clock = new ManualClock({ startMs: 1_000 });
  const live = async (): Promise<Segment[]> => (await bed.segments()).filter(({ liveBytes }) => liveBytes > 0);
  return {
    bed,
    state,
    live,
    storedBytes: async () => (await live()).reduce((sum, { segmentBytes }) => sum + segmentBytes, 0),
    set: async (setting: ReduceSetting, root: InodeNumber = rootInode) => {
      await engine.reduction.set(root, "/", setting);
      await engine.trees.whenCounted(root);
    },
    put: async (bytes: Buffer, parent: InodeNumber = rootInode) => {
      const ino = await bed.create(0, parent);
      await bed.write({ ino, offsetBytes: 0, lengthBytes: bytes.length, bytes });
      return ino;
    },
    /** As after a restart. Resolves with the bytes that it has moved. */
    passAfter: async (timeMs: number) => {
      await expect.poll(() => engine.reduction.pending(), soon).toMatchObject({ files: 0, isSearching: false });
      clock.advance(timeMs);
      const worker = new Recompressor({
        ...portsOf(bed),
        packer: new NativePacker(bed.io.pool, "0".repeat(32)),
        clock,
        logger: silentLogger,
      });
      await expect.poll(() => worker.step().then(() => worker.work()), soon).toMatchObject({ busyShards: 0 });
      return worker.bytesMoved;
    },
    [Symbol.asyncDispose]: () => bed[Symbol.asyncDispose](),
  };
}

test("data gets zstd at the age of its directory, if that pays, and is read only once", async () => {
  await using cold = await start();
  const { bed, set, put, passAfter } = cold;
  const [hourly, never] = [await bed.makeDirectory("hourly"), await bed.makeDirectory("never")];
  await put(text(1));
  await put(noise(2));
  const inos = [await bed.create(0, hourly), await bed.create(0, never)];
  await bed.write(...inos.map((ino, at) => ({ ino, offsetBytes: 0, lengthBytes: sizeBytes, bytes: text(3 + at) })));
  await set({ compress: "zstd" });
  await set({ afterSec: 3_600 }, hourly);
  await set({ compress: "lz4" }, never);
  expect([await passAfter(3_000_000), await passAfter(600_000), await passAfter(dayMs)]).toEqual([0, sizeBytes, sizeBytes]);
  expect(await cold.storedBytes()).toBeLessThan(3.2 * sizeBytes);
  const reads = vi.spyOn(bed.engine.reads, "readChunk");
  await passAfter(dayMs);
  expect(reads).not.toHaveBeenCalled();
  expect(await bed.check()).toEqual([]);
});

test("old data of a file that keeps changing gets its turn", async () => {
  await using cold = await start();
  const ino = await cold.put(text(1));
  await cold.set({ compress: "zstd" });
  const inodeOf = cold.state.inode.bind(cold.state);
  vi.spyOn(cold.state, "inode").mockImplementation((one) =>
    one === ino ? Object.assign(inodeOf(one) ?? expect.fail(), { ctimeSec: 2 ** 33 }) : inodeOf(one),
  );
  expect([await cold.passAfter(dayMs), await cold.passAfter(dayMs / 2), await cold.passAfter(dayMs / 2)]).toEqual([0, 0, sizeBytes]);
});

test("versions of different days become deltas, which dedupe finds and which outlive their base", async () => {
  await using cold = await start();
  const { bed, put, passAfter, storedBytes } = cold;
  await cold.set({ dedupe: true, compress: "zstd" });
  const inos: InodeNumber[] = [];
  for (const version of [1, 2, 3, 1]) {
    inos.push(await put(edited(text(1), version)));
    await passAfter(dayMs);
  }
  expect(bed.work.deduper.bytesShared).toBe(sizeBytes);
  expect(await storedBytes()).toBeLessThan(0.7 * sizeBytes);
  const savings = (await Array.fromAsync(bed.engine.savings.ofAll())).at(-1);
  expect(savings).toMatchObject({ logicalBytes: 4 * sizeBytes, dedupeSavedBytes: sizeBytes });
  expect(savings?.deltaSavedBytes).toBeGreaterThan(0.8 * sizeBytes);
  expect((await Array.fromAsync(bed.engine.savings.below(rootInode))).at(-1)).toEqual(savings);

  const before = await cold.live();
  await bed.punch(inos[2] as InodeNumber, 0, sizeBytes);
  expect(await bed.check()).toEqual([]);
  await bed.work.compactor.compact(before);
  expect((await cold.live()).filter(({ id }) => before.some((old) => old.id === id))).toEqual([]);
  expect(await storedBytes()).toBeLessThan(0.7 * sizeBytes);
  expect(await bed.check()).toEqual([]);
});

test("deltas of data that does not compress are read in small pieces, and from damaged fragments", async () => {
  await using cold = await start();
  const { bed, put } = cold;
  const ino = await put(noise(1));
  await put(edited(noise(1), 1));
  await cold.set({ compress: "zstd" });
  await cold.passAfter(dayMs);
  expect(await cold.storedBytes()).toBeLessThan(1.3 * sizeBytes);
  for (let at = 0; at < sizeBytes - 4_096; at += 20_480) await bed.punch(ino, at, 4_096);
  for (const { places } of await cold.live()) for (const place of places.slice(0, 2)) await bed.damage(place);
  expect(await bed.check()).toEqual([]);
});

test("a write and a copy in the middle of a batch keep their bytes", async () => {
  await using cold = await start();
  const { bed, put } = cold;
  const [ino, copy] = [await put(text(1)), await bed.create()];
  await put(edited(text(1), 1));
  await cold.set({ compress: "zstd" });
  const { writer } = bed.work;
  vi.spyOn(writer, "write").mockImplementationOnce(async (...what) => {
    await bed.write({ ino, offsetBytes: 70_000, lengthBytes: 100_000 });
    await bed.copy(ino, 0, copy, 0, sizeBytes);
    return writer.write(...what);
  });
  await cold.passAfter(dayMs);
  expect(bed.files.get(copy)).toHaveLength(sizeBytes);
  expect(await bed.check()).toEqual([]);
});

test.each(["examines", "moves"])("the end of its tenure stops a batch that %s its data, before it packs any", async (stage) => {
  await using cold = await start();
  const { engine, io } = cold.bed;
  for (const seed of [1, 2]) await cold.put(text(seed));
  await cold.set({ compress: "zstd" });
  await expect.poll(() => engine.reduction.pending(), soon).toMatchObject({ files: 0, isSearching: false });
  const packer = new NativePacker(io.pool, "0".repeat(32));
  const worker = new Recompressor({ ...portsOf(cold.bed), packer, clock: new ManualClock(), logger: silentLogger });
  const [readChunk, readChunks] = [engine.reads.readChunk.bind(engine.reads), engine.reads.readChunks.bind(engine.reads)];
  let lateReadCount = 0;
  let closing: Promise<unknown> | undefined;
  const noted = <Read>(read: Read): Read => {
    if (engine.shards.tenures.isOver) lateReadCount++;
    if (stage === "examines" || worker.waitingBytes > 0)
      closing = Promise.all([engine.shards.pinned.close(), engine.shards.tenures.close()]);
    return read;
  };
  vi.spyOn(engine.reads, "readChunk").mockImplementation((...what) => noted(readChunk)(...what));
  vi.spyOn(engine.reads, "readChunks").mockImplementation((...what) => noted(readChunks)(...what));
  const write = vi.spyOn(cold.bed.work.writer, "write");
  for (let count = 0; count < 100; count++) await worker.step();
  expect(await closing).toBeDefined();
  expect([lateReadCount, write.mock.calls.length]).toEqual([0, 0]);
});

test("no delta has its base in another tenant, also after compaction", async () => {
  await using cold = await start();
  const { bed } = cold;
  for (const name of ["a", "b"]) {
    const top = await bed.makeDirectory(name);
    await bed.engine.trees.make(top, `/${name}`, "tenant");
    await cold.put(text(1).subarray(0, 16_000), top);
  }
  await cold.set({ compress: "zstd" });
  await cold.passAfter(dayMs);
  await bed.work.compactor.compact(await cold.live());
  expect((await cold.live()).map((segment) => isCold(segment) && !segment.chunks.some(isDelta))).toEqual([true, true]);
});
