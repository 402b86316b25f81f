/** What a stream of writes costs, and which writes keep small segments. */
import { randomBytes } from "node:crypto";
import type { NewSegment } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { PathShell } from "../mount/path-shell.ts";
import { WaitBed } from "./wait-bed.ts";
import type { WaitBedOptions } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const mebibyte = 1 << 20;
const plain = { killSetId: false, fromPageCache: false, appends: false } as const;
const rawBytesOf = ({ chunks }: NewSegment): number => chunks.reduce((sum, { rawBytes }) => sum + rawBytes, 0);
const inOrder = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

/** Writes the blocks of 1 MiB at these places of one file. */
async function stream(options: WaitBedOptions, places: readonly number[], blockAt: (place: number) => Buffer) {
  const segments = new Map<number, NewSegment>();
  const hear: WaitBedOptions["bug"] = {
    engine: (_engine, { pushed }) => {
      const allot = pushed.allot.bind(pushed);
      pushed.allot = (...what) => {
        const allotted = allot(...what);
        const store = async () => {
          const stored = await allotted.store();
          segments.set(stored.segment.id, stored.segment);
          return stored;
        };
        return { ...allotted, store };
      };
    },
  };
  const bed = await WaitBed.open({ mountCount: 2, serverCount: 6, shardCount: 6, hasSendWindow: true, bug: hear, ...options });
  const kernel = bed.kernel(0);
  const { vfs } = kernel.mounted;
  const handle = await bed.run(() => new PathShell(vfs).open("file"));
  await bed.run(() => kernel.syncAll());
  const waits = await bed.measure((counted) =>
    counted(kernel, async () => {
      for (const place of places) await vfs.write(handle, place * mebibyte, blockAt(place), plain);
      await kernel.syncAll();
    }),
  );
  await bed.run(async () => vfs.release(handle));
  const sizes = [...segments.values()].map(rawBytesOf);
  expect(sizes.reduce((sum, bytes) => sum + bytes, 0)).toBe(places.length * mebibyte);
  return { bed, waits, sizes, segments: [...segments.values()] };
}

/** It compresses well, so a GiB takes little memory. The counts follow the bytes of the file. */
const text = Buffer.alloc(mebibyte, "a line of text\n");

test.each([
  { serverCount: 6, code: "4+2" },
  { serverCount: 11, code: "8+2" },
])("a GiB on $serverCount servers makes at most 80 segments of $code, and 40 round trips", async ({ serverCount, code }) => {
  const { waits, segments } = await stream({ serverCount }, inOrder(1024), () => text);
  expect(segments.length).toBeLessThanOrEqual(80);
  expect(waits.roundTrips).toBeLessThanOrEqual(40);
  // The ends of a stream can have the code of new data.
  expect(segments.filter(({ k, m }) => `${k}+${m}` !== code).length).toBeLessThanOrEqual(4);
});

test("another mount reads large segments, and their fragments fit buffers of 4 MiB", async () => {
  const content = randomBytes(32 * mebibyte);
  const { bed, segments, sizes } = await stream({}, inOrder(32), (place) => content.subarray(place * mebibyte, (place + 1) * mebibyte));
  expect(Math.max(...sizes)).toBe(14 * mebibyte);
  expect(Math.max(...segments.map(({ fragmentBytes }) => fragmentBytes + 4096))).toBeLessThanOrEqual(4 * mebibyte);
  expect((await bed.run(() => bed.kernel(1).readFile("file"))).equals(content)).toBe(true);
});

test("large segments that are mostly overwritten give their space back", async () => {
  const content = randomBytes(32 * mebibyte);
  const blockAt = (place: number): Buffer => content.subarray(place * mebibyte, (place + 1) * mebibyte);
  const { bed } = await stream({}, inOrder(32), blockAt);
  const kernel = bed.kernel(0);
  const { vfs } = kernel.mounted;
  await bed.run(async () => {
    const handle = await new PathShell(vfs).open("file");
    for (const place of inOrder(32)) if (place % 4 !== 0) await vfs.write(handle, place * mebibyte, blockAt(place).reverse(), plain);
    await kernel.syncAll();
  });
  const usedBytes = (): number => bed.cluster.servers.list.reduce((sum, { fragmentBytes }) => sum + fragmentBytes, 0);
  // The file takes 48 MiB. A small segment at either end can stay half garbage.
  await bed.cluster.until(() => (usedBytes() < 54 * mebibyte ? null : `${usedBytes()} bytes are used`));
  expect((await bed.run(() => bed.kernel(1).readFile("file"))).equals(content)).toBe(true);
});

test("writes with gaps keep small segments", async () => {
  const gaps = inOrder(48).map((at) => 2 * at);
  expect(Math.max(...(await stream({}, gaps, () => text)).sizes)).toBe(2 * mebibyte);
});
