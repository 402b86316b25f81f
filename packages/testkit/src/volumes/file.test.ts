/** What only the back end in a file does. */
import { systemClock } from "@cfs/core";
import { FaultyIo } from "@cfs/storage";
import type { Disk } from "@cfs/volumes";
import { expect, test } from "vitest";
import { fileBed, MiB, newDrive, readBytes } from "./bed.ts";

/** After this, the store answers the next overwrite before the disk has it. */
async function flushEachWrite(disk: Disk): Promise<void> {
  for (let round = 0; round < 4; round++) {
    await disk.write(0, Buffer.alloc(4096, 1));
    await disk.flush();
  }
}

test("a read, a write and a flush wait for a write that was answered early", async () => {
  const drive = await newDrive();
  const io = new FaultyIo({ io: drive, clock: systemClock() });
  const { disk } = await (await fileBed(io)).newDisk("db", MiB);
  const writeSlowly = async (value: number): Promise<void> => {
    await flushEachWrite(disk);
    io.setRules([{ on: "write", path: "/v/data", nth: 1, fail: "slow", delayMs: 20 }]);
    await disk.write(0, Buffer.alloc(4096, value));
  };
  await writeSlowly(2);
  expect((await readBytes(disk, 0, 1))[0]).toBe(2);
  await writeSlowly(3);
  await disk.write(0, Buffer.alloc(4096, 4));
  await disk.flush();
  expect((await readBytes(disk, 0, 1))[0]).toBe(4);
  await writeSlowly(5);
  await disk.flush();
  drive.crash();
  expect((await (await fileBed(drive)).content("db"))[0]).toBe(5);
});

test("no flush and no read succeeds after an early write has failed", async () => {
  const io = new FaultyIo({ io: await newDrive() });
  const { disk } = await (await fileBed(io)).newDisk("db", MiB);
  await flushEachWrite(disk);
  io.setRules([{ on: "write", path: "/v/data", nth: 1, fail: "IO" }]);
  await disk.write(0, Buffer.alloc(4096, 2));
  for (const call of [() => disk.flush(), () => disk.flush(), () => readBytes(disk, 0, 4096)]) await expect(call()).rejects.toThrow("IO");
});

test("a file system without O_DIRECT works through its page cache", async () => {
  const bed = await fileBed(new FaultyIo({ io: await newDrive() }, [{ on: "open", path: "/v/data", nth: 1, fail: "INVALID" }]));
  await flushEachWrite((await bed.newDisk("db", MiB)).disk);
  expect((await bed.content("db"))[0]).toBe(1);
});
