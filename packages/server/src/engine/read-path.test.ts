/** Reads that could use up the buffer pool. */
import { randomBytes } from "node:crypto";
import type { InodeNumber } from "@cfs/core";
import type { FragmentPlace } from "@cfs/namespace";
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

async function createWith(bed: EngineBed, bytes: Buffer): Promise<InodeNumber> {
  const ino = await bed.create();
  const range = { ino, offsetBytes: 0, lengthBytes: bytes.length };
  const { segment, extents } = await bed.engine.writer.write([{ ...range, views: [bytes] }]);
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
}, 40_000);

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
}, 40_000);

test("many reads that rebuild a fragment fit the pool", async () => {
  await using bed = await EngineBed.start();
  const ino = await createWith(bed, randomBytes(1 << 20));
  for (const { places } of await bed.segments()) await bed.damage(places[0] as FragmentPlace);

  expect(await readAtOnce(bed, ino, 128)).not.toContain(false);
}, 40_000);
