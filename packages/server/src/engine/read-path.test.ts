/** Reads of ranges that small changes have cut into many pieces. */
import { expect, test } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

test("a read of many pieces of compressed chunks fits the pool", async () => {
  await using bed = await EngineBed.start();
  const [ino, bytes] = [await bed.create(), Buffer.alloc(1 << 20, "a line of text\n")];
  const range = { ino, offsetBytes: 0, lengthBytes: bytes.length };
  const { segment, extents } = await bed.engine.writer.write([{ ...range, views: [bytes] }]);
  const source = { kind: "extents", extents: extents.flat() } as const;
  const write = { type: "write", ...range, source, setTimes: true, killSetId: false, spill: false, ...change } as const;
  await bed.run({ type: "writeSegment", segment, writes: [write] });
  bed.files.set(ino, bytes);
  await Promise.all(Array.from({ length: 1_024 }, (_, at) => bed.punch(ino, 1_024 * at, 1)));

  expect(await bed.check()).toEqual([]);
}, 40_000);
