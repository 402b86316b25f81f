/** Spare files: kept where the next file needs them, never more, and given back when their drive needs the space. */
import { expect, test } from "vitest";
import type { Bed } from "./testing/journal-bed.ts";
import { logName } from "./journal-drives.ts";
import { appendOne, bedWith, durable, openOn, quiet, surgery } from "./testing/journal-bed.ts";

async function spares(bed: Bed, drive = "/d0"): Promise<string[]> {
  return (await bed.memory.list(`${drive}/journal`)).filter((one) => one.startsWith("spare-"));
}

async function makeSpares(bed: Bed, sizes: readonly number[]): Promise<void> {
  await bed.memory.makeDirectory("/d0/journal");
  for (const [at, sizeBytes] of sizes.entries()) {
    const path = `/d0/journal/spare-${String(at).padStart(8, "0")}.log`;
    const file = await bed.memory.open(path, { direct: false, dataSync: true, create: true, exclusive: true, readOnly: false });
    await bed.memory.allocate(file, 0, sizeBytes);
    await bed.memory.close(file);
  }
}

const kibibyte = 1024;

test("a start removes spares that are too many, and those of another size", async () => {
  const bed = await bedWith({ driveCount: 6 });
  await makeSpares(
    bed,
    [16, 64, 16, 64, 64, 64, 128].map((size) => size * kibibyte),
  );
  const journal = await openOn(bed);
  // Three were kept; the first file of the run is made of one of them.
  expect(await spares(bed)).toHaveLength(2);
  expect(journal.spareBytes(bed.drives[0]?.driveId ?? "")).toBe(128 * kibibyte);
  await journal.close();
});

test("spares are given back when they are asked for, and the log goes on without", async () => {
  const bed = await bedWith({ driveCount: 6 });
  await makeSpares(bed, [64 * kibibyte, 64 * kibibyte]);
  const journal = await openOn(bed);
  const { driveId = "" } = bed.drives[0] ?? {};
  const before = journal.spareBytes(driveId);
  expect(before).toBeGreaterThan(0);
  expect(await journal.giveBackSpares(driveId)).toBe(before);
  expect([journal.spareBytes(driveId), await spares(bed)]).toEqual([0, []]);
  for (let number = 0; number < 100; number++) appendOne(journal, 2000);
  await durable(journal, bed, 100);
  await quiet(200);
  expect(bed.failed).toEqual([]);
  await journal.close();
});

test("a lone copy takes no used spare that it finds, so that damage at its end does not pass for a tear", async () => {
  const bed = await bedWith();
  const before = await openOn(bed);
  for (let count = 0; count < 30; count++) await durable(before, bed, appendOne(before, 4096).index);
  await before.retire(30, () => false);
  await before.close();
  expect((await bed.io.list("/d0/journal")).filter((name) => name.startsWith("spare-"))).not.toEqual([]);
  const open = () => openOn(bed, { appliedIndex: 30, acceptMissing: true }, bed.drives.slice(0, 1));
  const journal = await open();
  const { index, fileId, recordOffsetBytes } = appendOne(journal, 4096);
  await durable(journal, bed, index);
  bed.memory.crash();
  await surgery(bed, `/d0/journal/${logName(fileId)}`, (bytes) => void (bytes[recordOffsetBytes + 200] ^= 1));
  await expect(open()).rejects.toMatchObject({ code: "CORRUPT" });
});
