/** The tier and the restore do not give up the last copy of any data. */
import { mkdtempDisposable, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import { openDrives } from "@cfs/drives";
import { EngineBed } from "@cfs/engine/testing";
import type { Segment } from "@cfs/namespace";
import { RingIo } from "@cfs/storage";
import { Evictor, Inventory, Uploader } from "@cfs/tier/recovery";
import type { TierContext } from "@cfs/tier/recovery";
import { memoryTier, setOwner } from "@cfs/tier/testing";
import { expect, test, vi } from "vitest";
import { RestoredDrives } from "./restored-drives.ts";

const parts = { clock: systemClock(), random: systemRandom(), logger: silentLogger };

async function tierWithSegment(bed: EngineBed): Promise<[TierContext, Segment]> {
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 1 << 20 });
  return [await memoryTier(bed), (await bed.segments())[0] as Segment];
}

test("a segment stays on the drives when the bucket is taken over during its upload", async () => {
  await using bed = await EngineBed.start();
  const [tier, { id }] = await tierWithSegment(bed);
  const { bucket } = tier;
  vi.spyOn(bucket, "put").mockImplementationOnce(async (key, bytes) => {
    await bucket.store.put(key, bytes);
    await setOwner(tier, "other");
  });
  const evictor = new Evictor(tier, new Uploader(tier));
  vi.spyOn(tier, "fullness", "get").mockReturnValue(0.9);
  await expect(evictor.round()).rejects.toThrow("was taken over");
  expect(await bed.check()).toEqual([]);

  await setOwner(tier, "own");
  await expect.poll(() => evictor.round().then(() => bed.engine.shards.segment(id)?.places)).toEqual([]);
});

test("a segment keeps its copy while too many of its fragments are missing", async () => {
  await using bed = await EngineBed.start();
  const [tier, { id, places }] = await tierWithSegment(bed);
  const inventory = new Inventory(tier);
  const upload = (): Promise<void> => new Uploader(tier).upload([id], { check: () => undefined });
  await upload();
  expect(await inventory.forget(null)).toEqual([]);
  await upload();
  await Promise.all(
    places.map((from, fragment) => bed.run({ type: "relocate", segment: id, fragment, from, to: { ...from, container: 0 } })),
  );
  await expect(inventory.forget(null)).rejects.toThrow("only the bucket has");
  expect(await inventory.forget([bed.engine.shards.segment(id)?.copy?.blob ?? ""])).toMatchObject([{ id }]);
});

test("a restore refuses a used drive that has no state and no log", async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), "cfs-restore-"));
  const { path } = directory;
  const io = await RingIo.open({ poolBytes: 8 << 20, threadCount: 1 });
  const drives = await openDrives({ ...parts, io }, [path], { isDegraded: false });
  drives.close();
  await io.shutDown();
  await writeFile(join(path, "segments", "1"), "fragments");
  const open = async (): Promise<void> => (await RestoredDrives.open(parts, [path]))[Symbol.asyncDispose]();
  await expect(open()).rejects.toThrow("holds a file system already");
  expect(await readdir(join(path, "state"))).toEqual([]);

  // Without fragments it is the drive of an interrupted restore.
  await rm(join(path, "segments", "1"));
  await open();
  await open();
});
