/** Wide segments with lost fragments: each read is right, and the pool always has room. */
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { CfsError, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Segment } from "@cfs/namespace";
import { encodeParity } from "@cfs/native";
import { expect, test } from "vitest";
import { BufferPool } from "../device/buffer-pool.ts";
import type { FragmentDrive } from "./fragment-drive.ts";
import { FragmentReader } from "./fragment-reader.ts";
import { blockBytes } from "./fragment-source.ts";
import type { FragmentSource } from "./fragment-source.ts";
import { nativeCodec as codec } from "./native-codec.ts";
import { SegmentStore } from "./segment-store.ts";
import { autoCode } from "./targets.ts";

const clusterId = "ab".repeat(16);

function encoded(k: number, m: number, fragmentBytes: number) {
  const noise = createHash("shake128", { outputLength: 100_003 }).digest();
  const bytes = Buffer.alloc((k + m) * fragmentBytes, noise);
  const payloads = Array.from({ length: k + m }, (_, index) => bytes.subarray(index * fragmentBytes, (index + 1) * fragmentBytes));
  encodeParity(payloads.slice(0, k), m, bytes.subarray(k * fragmentBytes));
  const shape = { generation: 1, k, m, fragmentBytes, segmentBytes: k * fragmentBytes };
  const header = { ...shape, clusterId, segment: 1, index: 0, tableBytes: 0, tableHash: new Uint8Array(32), checksums: noise };
  const fragments = payloads.map((payload) => Buffer.concat([Buffer.alloc(blockBytes), payload]));
  fragments.forEach((whole, index) => codec.sealFragment(whole, header, index));
  const places = payloads.map((_, drive) => ({ drive, container: 1, offsetBytes: 0 }));
  return { segment: { ...shape, id: 1, places, chunks: [], liveBytes: 1, isShared: false } as Segment, payloads, fragments };
}

function* patterns(width: number, countMax: number): Generator<number[]> {
  yield [];
  for (let last = 0; last < width && countMax > 0; last++) for (const rest of patterns(last, countMax - 1)) yield [...rest, last];
}

test("each code of auto survives every pattern of up to m losses", async () => {
  const codes = Array.from({ length: 513 }, (_, unitCount) => autoCode(unitCount) ?? { k: 4, m: 2 });
  let count = 0;
  for (const { k, m } of new Map(codes.map((code) => [JSON.stringify(code), code])).values()) {
    const { segment, payloads, fragments } = encoded(k, m, blockBytes);
    const [gone, zeros] = [new CfsError("NO_DEVICE", "gone"), Buffer.alloc(blockBytes)];
    let lost: number[] = [];
    // The second loss is silent damage.
    const source: FragmentSource<Segment> = {
      isHere: (_, index) => index !== lost[0],
      async fetch(_, index, at, lengthBytes) {
        if (!lost.includes(index)) return fragments[index].subarray(at, at + lengthBytes);
        return index === lost[1] ? zeros : Promise.reject(gone);
      },
      take: async (lengthBytes) => Buffer.alloc(lengthBytes),
      give: () => undefined,
    };
    const reader = new FragmentReader({ source, codec, clusterId, pace: () => null, onUnreadable: () => undefined });
    for (lost of patterns(k + m, m)) {
      const { parts } = await reader.read(segment, 0, k * blockBytes);
      if (!payloads.slice(0, k).every((payload, index) => payload.equals(parts[index])))
        expect.unreachable(`${k}+${m} without ${lost.join()}`);
      count++;
    }
    lost = Array.from({ length: m + 1 }, (_, index) => index);
    await expect(reader.read(segment, 0, 1)).rejects.toMatchObject({ code: "IO" });
  }
  expect(count).toBeGreaterThan(5_000);
});

function stored(k: number, m: number, fragmentBytes: number, wait: (drive: number) => Promise<void>) {
  const { segment, payloads, fragments } = encoded(k, m, fragmentBytes);
  const [pool, clock] = [BufferPool.onHeap(32 << 20), new ManualClock()];
  const store = new SegmentStore({ pool, codec, clock, clusterId, logger: silentLogger });
  for (const [index, whole] of fragments.entries()) {
    const drive: Pick<FragmentDrive, "read" | "store"> = {
      read: (_, at, target) => wait(index).then(() => void whole.copy(target, 0, at)),
      store: async (bytes) => (whole.equals(bytes) ? segment.places[index] : expect.unreachable("the rebuilt fragment is wrong")),
    };
    store.addDrive({ ...drive, index, node: index, presence: "here" } as FragmentDrive);
  }
  const readFirst = async (): Promise<void> => {
    const range = await store.read(segment, 0, fragmentBytes);
    expect(payloads[0].equals(range.parts[0])).toBe(true);
    range.release();
  };
  return { segment, pool, clock, store, readFirst };
}

test.each([
  [16, 3],
  [32, 8],
])("degraded reads, repairs and a scrub of %i+%i fit half of a server's pool together", async (k, m) => {
  const { segment, pool, store, readFirst } = stored(k, m, (1 << 20) + blockBytes, () => setImmediate());
  store.removeDrive(0);
  const others = [...segment.places.keys()].slice(1);
  await Promise.all([
    ...Array.from({ length: 4 }, readFirst),
    ...others.slice(-16).map((index) => store.repair(segment, index, index)),
    ...others.map((index) => store.checkFragment(segment, index)),
  ]);
  expect(pool.statistics.exhaustedCount).toBe(0);
  pool.assertNoLeak();
});

test("hedges leave few buffers with drives that hang", async () => {
  const thawed = Promise.withResolvers<void>();
  const { pool, clock, readFirst } = stored(16, 3, 1 << 20, async (drive) => {
    await (drive === 0 || drive > 16 ? thawed.promise : setImmediate());
    clock.advance(1_000);
  });
  const first = readFirst();
  clock.advance(1_000);
  await first;
  for (let count = 0; count < 6; count++) await readFirst();
  expect(pool.statistics.usedBytes).toBeLessThan(6 << 20);
  thawed.resolve();
  await expect.poll(() => pool.statistics.usedBytes).toBe(0);
});
