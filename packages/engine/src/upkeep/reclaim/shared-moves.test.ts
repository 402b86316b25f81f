/** Copies and frees on a real engine, without its workers and their waits. */
import { smallBudget } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

test("a chunk with more users than one command can move is copied once, without a walk", async () => {
  await using bed = await EngineBed.start();
  const first = await bed.create();
  await bed.write({ ino: first, offsetBytes: 0, lengthBytes: 16 });
  for (let sizeBytes = 16; sizeBytes < 1024; sizeBytes *= 2) await bed.copy(first, 0, first, sizeBytes, sizeBytes);
  const clones = await Promise.all(Array.from({ length: 270 }, () => bed.create()));
  await Promise.all(clones.map((ino) => bed.copy(first, 0, ino, 0, 1024)));
  expect(await bed.work.compactor.compact(await bed.segments())).toBe(16);
  expect((await bed.segments()).map(({ chunks }) => chunks[0].refs)).toEqual([0, 271 * 64]);
  for (const ino of clones.slice(1, -1)) bed.files.delete(ino);
  expect([bed.work.references.walks, await bed.check()]).toEqual([0, []]);
});

test("a copy for gain that does not pay holds up no drain", async () => {
  await using bed = await EngineBed.start();
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 300_000 });
  const [segments, { compactor }] = [await bed.segments(), bed.work];
  expect(await compactor.compactForGain([segments[0].id], false)).toEqual([]);
  expect([compactor.isResting(segments[0].id), await compactor.compact(segments)]).toEqual([true, 300_000]);
});

test("with a larger budget, copies run side by side", async () => {
  await using bed = await EngineBed.start();
  using _budget = vi.spyOn(smallBudget, "windowBytes", "get").mockReturnValue(16 << 20);
  for (let count = 0; count < 17; count++) await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 100 });
  const { writer, compactor } = bed.work;
  const [write, both] = [writer.write.bind(writer), Promise.withResolvers<void>()];
  const writes = vi.spyOn(writer, "write").mockImplementation(async (...what) => {
    if (writes.mock.calls.length === 2) both.resolve();
    return both.promise.then(() => write(...what));
  });
  expect([await compactor.compact(await bed.segments()), await bed.check()]).toEqual([1_600, []]);
});

test("neighbours are freed with one call, and a header tells what is still there", async () => {
  await using bed = await EngineBed.start();
  for (let count = 0; count < 4; count++) await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 300_000 });
  const [segments, store] = [await bed.segments(), bed.engine.segments];
  const frees = vi.spyOn(store.drive(0), "free");
  await store.freeAll(segments[3], segments[1], segments[0]);
  expect(frees).toHaveBeenCalledTimes(2);
  const fragments = segments.map(({ id, fragmentBytes, places }) => ({ segment: id, fragmentBytes, place: places[0] }));
  const wrong = [{ segment: 99 }, { fragmentBytes: 1 << 20 }].map((field) => ({ ...fragments[2], ...field }));
  expect(await Promise.all([...fragments, ...wrong].map((one) => store.isStored(one)))).toEqual([false, false, true, false, false, false]);
  for (const index of segments[2].places.keys()) await store.checkFragment(segments[2], index);
});
