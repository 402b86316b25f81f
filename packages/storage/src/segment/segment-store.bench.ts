/**
 * What the store of segments costs on local drives: durable writes of whole segments, and reads of
 * 4 KiB and of whole fragments.
 *
 *   node --conditions=cfs-source packages/storage/src/segment/segment-store.bench.ts [DIRECTORY]
 *
 * Makes six drives in a new folder of DIRECTORY (default: the working directory) and removes them
 * at the end. CPU is user + system time of the process.
 */
import { randomFillSync } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { silentLogger } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import { RingIo } from "../device/ring-io.ts";
import { Containers } from "./containers.ts";
import { LocalDrive } from "./local-drive.ts";
import { nativeCodec } from "./native-codec.ts";
import { NativePacker } from "./native-packer.ts";
import { SegmentStore } from "./segment-store.ts";

const clusterId = "00112233445566778899aabbccddeeff";
const measureMs = 3_000;
const lanes = 4;

const root = await mkdtemp(join(process.argv[2] ?? ".", "bench-"));
const io = await RingIo.open({ poolBytes: 64 << 20 });
const store = new SegmentStore({ pool: io.pool, codec: nativeCodec, logger: silentLogger, clusterId });
for (let index = 0; index < 6; index++) {
  await io.makeDirectory(`${root}/d${index}`);
  store.addDrive(await LocalDrive.open(await Containers.open(io, `${root}/d${index}`), { index, node: 1, term: 1 }));
}

const bytes = randomFillSync(new Uint8Array(1_900_000));
const packer = new NativePacker(io.pool, clusterId);
const layout = { k: 4, m: 2 };
const packed = await packer.pack([{ views: [bytes], lengthBytes: bytes.length, ino: 65_537, offsetBytes: 0 }], {
  id: 1,
  generation: 1,
  ...layout,
});
const { fragmentBytes, segmentBytes } = packed;

async function measure(what: string, bytesEach: number, step: () => Promise<unknown>): Promise<void> {
  let count = 0;
  const beginMs = performance.now();
  const cpu = process.cpuUsage();
  const lane = async (): Promise<void> => {
    for (; performance.now() - beginMs < measureMs; count++) await step();
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  const seconds = (performance.now() - beginMs) / 1000;
  const { user, system } = process.cpuUsage(cpu);
  const rate = ((count * bytesEach) / seconds / 1e6).toFixed(0);
  console.log(
    `${what.padEnd(24)} ${(count / seconds).toFixed(0).padStart(7)}/s ${rate.padStart(6)} MB/s  CPU ${((user + system) / count).toFixed(1)} µs`,
  );
}

let places: Segment["places"] = [];
await measure("write a segment", bytes.length, async () => {
  places = await store.write(1, layout, fragmentBytes, packed.fragments);
});
const segment: Segment = {
  id: 1 as SegmentId,
  generation: 1,
  ...layout,
  fragmentBytes,
  segmentBytes,
  places,
  chunks: [],
  liveBytes: 1,
  isShared: false,
};
let at = 0;
await measure("read 4 KiB", 4096, async () => {
  at = (at + 97 * 4096) % (layout.k * fragmentBytes);
  (await store.read(segment, at, 4096)).release();
});
await measure("read a segment", bytes.length, async () => (await store.read(segment, 0, bytes.length)).release());
io.pool.give(packed.fragments);
await io.shutDown();
await rm(root, { recursive: true });
