/** Reads of many pieces, and reads that could use up the buffer pool. */
import { randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import type { InodeNumber } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import { BufferPool, NativePacker } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { ReadPath } from "./read-path.ts";
import type { FileRange } from "./read-path.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

async function createWith(bed: EngineBed, bytes: Buffer): Promise<InodeNumber> {
  const ino = await bed.create();
  const range = { ino, offsetBytes: 0, lengthBytes: bytes.length };
  const { segment, extents } = await bed.work.writer.write([{ ...range, views: [bytes] }]);
  const source = { kind: "extents", extents: extents.flat() } as const;
  const write = { type: "write", ...range, source, setTimes: true, killSetId: false, spill: false, ...change } as const;
  await bed.run({ type: "writeSegment", segment, writes: [write] });
  bed.files.set(ino, bytes);
  return ino;
}

test("a read of many pieces of compressed chunks fits the pool", async () => {
  await using bed = await EngineBed.start();
  const ino = await createWith(bed, Buffer.alloc(1 << 20, "a line of text\n"));
  await Promise.all(Array.from({ length: 1_024 }, (_, at) => bed.punch(ino, 1_024 * at, 1)));

  expect(await bed.check()).toEqual([]);
});

test.each([
  ["plain", (): Buffer => randomBytes(1 << 20)],
  ["compressed", (): Buffer => Buffer.from(randomBytes(1 << 19).toString("hex"))],
])("%s chunks with many overwritten blocks take one request for each segment", async (_kind, content) => {
  await using bed = await EngineBed.start();
  const ino = await createWith(bed, content());
  const blocks = Array.from({ length: 100 }, (_, count) => ({ ino, offsetBytes: ((count * 37) % 100) * 10_000, lengthBytes: 4096 }));
  await bed.write(...blocks);
  await bed.punch(ino, 500_001, 7_000);
  const read = vi.spyOn(bed.engine.segments, "read");

  expect(await readAtOnce(bed, ino, 1)).toEqual([true]);
  expect(read).toHaveBeenCalledTimes(2);
  for (const { places } of await bed.segments()) await bed.damage(places[0] as FragmentPlace);
  expect(await readAtOnce(bed, ino, 64)).not.toContain(false);
});

async function readAtOnce(bed: EngineBed, ino: InodeNumber, count: number): Promise<boolean[]> {
  const read = async (): Promise<boolean> => {
    const range = await bed.engine.reads.read(ino, 0, 1 << 20);
    const bytes = Buffer.concat(range.parts);
    range.release();
    return bed.files.get(ino)?.equals(bytes) === true;
  };
  return Promise.all(Array.from({ length: count }, read));
}

test("many reads of compressed chunks at once fit the pool", async () => {
  await using bed = await EngineBed.start();
  const ino = await createWith(bed, Buffer.concat(Array.from({ length: 1_024 }, () => Buffer.alloc(1_024, randomBytes(512)))));

  expect(await readAtOnce(bed, ino, 128)).not.toContain(false);
});

test("many reads that rebuild a fragment fit the pool", async () => {
  await using bed = await EngineBed.start();
  const ino = await createWith(bed, randomBytes(1 << 20));
  for (const { places } of await bed.segments()) await bed.damage(places[0] as FragmentPlace);

  expect(await readAtOnce(bed, ino, 128)).not.toContain(false);
});

test("replies that no mount takes do not use up the pool", async () => {
  await using bed = await EngineBed.start();
  const bytes = randomBytes(1 << 20);
  const ino = await createWith(bed, bytes);
  const { pool } = bed.io;
  const { usedBytes, sizeBytes } = pool.statistics;
  const replies: FileRange[] = [];
  while (replies.length < 70) {
    replies.push(await bed.engine.reads.read(ino, 0, bytes.length));
    expect(pool.statistics.usedBytes - usedBytes).toBeLessThan(0.7 * sizeBytes);
  }
  expect(replies.every(({ parts }) => bytes.equals(Buffer.concat(parts)))).toBe(true);
  for (const reply of replies) reply.release();
});

test("a read holds no buffer while it waits for the bucket", async () => {
  await using bed = await EngineBed.start();
  const text = (line: string): Promise<InodeNumber> => createWith(bed, Buffer.alloc(1 << 16, line));
  const ino = await text("on the drives\n");
  await bed.copy(await text("comes at once\n"), 0, ino, 1 << 16, 1 << 16);
  await bed.copy(await text("comes late\n"), 0, ino, 2 << 16, 1 << 16);
  const [segments, pool] = [await bed.segments(), BufferPool.onHeap(4 << 20)];
  const stored = new Map<number, Buffer>();
  for (const segment of segments) {
    const range = await bed.engine.segments.read(segment, 0, segment.segmentBytes);
    stored.set(segment.id, Buffer.concat(range.parts));
    range.release();
  }
  const evicted = segments.map((segment, at) => (at === 0 ? segment : { ...segment, places: [] }));
  const bucket = Promise.withResolvers<void>();
  const reading = new ReadPath({
    pool,
    packer: new NativePacker(pool, "0".repeat(32)),
    shards: { ofInode: () => bed.engine.shards.first, segment: (id) => evicted.find((one) => one.id === id) ?? null },
    store: {
      read: async ({ id }, offsetBytes, lengthBytes) => {
        if (id === segments[2]?.id) await bucket.promise;
        return { parts: [(stored.get(id) as Buffer).subarray(offsetBytes, offsetBytes + lengthBytes)], release: () => undefined };
      },
    },
  }).read(ino, 0, 3 << 16);

  await setImmediate();
  expect(pool.statistics.usedBytes).toBe(0);
  bucket.resolve();
  expect(bed.files.get(ino)?.equals(Buffer.concat((await reading).parts))).toBe(true);
});
