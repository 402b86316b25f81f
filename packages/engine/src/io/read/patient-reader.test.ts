/** When a failed read is reported, and when it waits. */
import { CfsError, rootInode } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { PatientReader } from "./patient-reader.ts";

class Bed {
  readonly clock: ManualClock = new ManualClock();
  readonly results: string[] = [];
  isReadable = false;
  isLogWritable = true;
  isNodeAway = false;
  isClosed = false;
  readonly #reader: PatientReader = new PatientReader({
    reader: { read: () => this.#unless(!this.isReadable, { lengthBytes: 0, parts: [], release: () => undefined }) },
    writeLog: () => this.#unless(!this.isLogWritable, null),
    isNodeAway: () => this.isNodeAway,
    isClosed: () => this.isClosed,
    clock: this.clock,
  });

  #unless<Result>(fails: boolean, result: Result): Promise<Result> {
    return fails ? Promise.reject(new CfsError("IO", "the drive has failed")) : Promise.resolve(result);
  }

  read(): void {
    this.#reader.read(rootInode, 0, 1).then(
      () => this.results.push("data"),
      (reason: unknown) => this.results.push(CfsError.from(reason).code),
    );
  }
}

test("lost data is an error, and only the first read waits for that", async () => {
  const bed = new Bed();
  bed.read();
  await bed.clock.run(3_000);
  bed.read();
  await bed.clock.run(1);
  expect(bed.results).toEqual(["IO", "IO"]);
});

test("a server that loses all drives, one after the other, reports no error before it ends", async () => {
  const bed = new Bed();
  bed.read();
  await bed.clock.run(1_000);
  bed.isLogWritable = false;
  await bed.clock.run(10_000);
  expect(bed.results).toEqual([]);
  bed.isClosed = true;
  await bed.clock.run(1_000);
  expect(bed.results).toEqual(["IO"]);
});

test("a read waits for a node that is away", async () => {
  const bed = new Bed();
  bed.isNodeAway = true;
  bed.read();
  await bed.clock.run(10_000);
  bed.isReadable = true;
  await bed.clock.run(1_000);
  expect(bed.results).toEqual(["data"]);
});

test("a mount gets EIO for a segment that is lost, and the server goes on", async () => {
  await using bed = await EngineBed.start();
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 1 << 20 });
  for (const place of (await bed.segments())[0]?.places ?? []) await bed.damage(place);
  await expect((await bed.connect()).read(ino, 0, 4096)).rejects.toMatchObject({ code: "IO" });
  await expect(bed.create()).resolves.toBeDefined();
});
