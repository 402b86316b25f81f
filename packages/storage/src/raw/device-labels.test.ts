/** The signature of a raw device, and its growth. In memory. */
import { expect, test } from "vitest";
import { FaultyIo } from "../device/faulty-io.ts";
import { blockBytes, openPlain } from "../device/io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { labelBlocksOf } from "./device-search.ts";
import { guardBlocks } from "./label-format.ts";
import { hasSignature } from "./signature-format.ts";
import { DeviceBed } from "./testing/device-bed.ts";

const shareBlocks = 66;

async function resize({ memory, host }: DeviceBed, sizeBytes: number): Promise<void> {
  const file = await memory.open("/dev0", openPlain);
  await memory.truncate(file, sizeBytes);
  await memory.syncData(file);
  await memory.close(file);
  host.byPath.get("/dev0")!.sizeBytes = sizeBytes;
}

const grow = (bed: DeviceBed, addedCount: number): Promise<void> =>
  resize(bed, bed.name.sizeBytes + (guardBlocks + addedCount * shareBlocks) * blockBytes);
const areaCountOf = ({ device, layout }: DeviceBed): number => device.facts.totalBytes / blockBytes / layout.areaBlocks;
const isSigned = async ({ host, name }: DeviceBed): Promise<boolean> => hasSignature(await host.readBlock(name, 0), name.id);

/** The container gets all free blocks, with its number as their tag. */
async function fill(bed: DeviceBed, container: number): Promise<number> {
  const [file, count] = [await bed.open(container, true), bed.device.facts.freeBytes / blockBytes];
  await bed.write(file, 0, count, container);
  await bed.io.syncData(file);
  await bed.io.syncDirectory("/d/segments");
  return count;
}

test("until it is signed, a device stays as release 0.5.0 wrote it, and is found when it has grown", async () => {
  const bed = await DeviceBed.open();
  const label = await bed.host.readBlock(bed.name, 0);
  await grow(bed, 3);
  await bed.memory.rename("/dev0", "/dev1");
  bed.host.byPath.set("/dev1", bed.host.byPath.get("/dev0")!);
  bed.host.byPath.delete("/dev0");
  await bed.reopen();
  expect([bed.device.facts.path, areaCountOf(bed)]).toEqual(["/dev1", 4]);
  expect((await bed.host.readBlock({ path: "/dev1" }, 0)).equals(label)).toBe(true);
});

test("a label that is written again keeps its signature, and another program's work is not signed", async () => {
  const bed = await DeviceBed.open();
  await bed.host.overwrite("/dev0", 0, Buffer.from("test"));
  await expect(bed.device.sign()).rejects.toMatchObject({ code: "CORRUPT" });
  await bed.reopen();
  expect(await isSigned(bed)).toBe(false);
  await bed.device.sign();
  await bed.host.overwrite("/dev0", 0, Buffer.from("test"));
  await bed.reopen();
  await bed.device.probe();
  expect(await isSigned(bed)).toBe(true);
});

test("a full device grows twice, either label knows that, and it cannot shrink", async () => {
  const bed = await DeviceBed.open();
  await bed.device.sign();
  const counts = [await fill(bed, 1)];
  for (const addedCount of [2, 5]) {
    await grow(bed, addedCount);
    await bed.reopen();
    counts.push(await fill(bed, counts.length + 1));
  }
  expect(counts).toEqual([4, 2, 3].map((areaCount) => areaCount * bed.layout.areaBlocks));
  for (const block of labelBlocksOf(bed.name.sizeBytes)) {
    await bed.host.overwrite("/dev0", block * blockBytes, Buffer.alloc(blockBytes));
    await bed.reopen();
    for (const [at, count] of counts.entries()) expect(await bed.tags(await bed.open(at + 1), 0, count)).toEqual([at + 1]);
  }
  await grow(bed, 4);
  await expect(bed.reopen()).rejects.toThrow("it has become smaller");
});

test("a power cut at any write of a growth loses nothing, also if a label is damaged later", async () => {
  for (let nth = 1, isCut = true; isCut; nth++) {
    const bed = await DeviceBed.open({ random: seededRandom(nth) });
    await bed.device.sign();
    const count = await fill(bed, 1);
    await grow(bed, 2);
    const faulty = new FaultyIo({ io: bed.memory, clock: bed.host.clock });
    faulty.setRules([{ on: "write", nth, fail: "IO" }]);
    isCut = await bed.attach(faulty).then(
      () => false,
      () => true,
    );
    bed.memory.crash();
    await bed.attach();
    await bed.device.sign();
    await bed.reopen();
    const addedCount = await fill(bed, 2);
    await bed.host.overwrite("/dev0", 0, Buffer.alloc(blockBytes));
    await bed.reopen();
    const tags = [await bed.tags(await bed.open(1), 0, count), await bed.tags(await bed.open(2), 0, addedCount)];
    expect([areaCountOf(bed), tags], `write ${nth}`).toEqual([6, [[1], [2]]]);
  }
});
