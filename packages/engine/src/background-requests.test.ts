/** Which requests of an engine reach the drives as background work. */
import { randomBytes } from "node:crypto";
import { Containers } from "@cfs/storage";
import { expect, onTestFinished, test, vi } from "vitest";
import { byChunk } from "./upkeep/reclaim/compactor.ts";
import { EngineBed } from "./testing/engine-bed.ts";

test("copies, scrubs and rebuilds do, and the reads and writes of users do not", async () => {
  await using bed = await EngineBed.start({ driveCount: 6 });
  const [{ segments: store, reads }, { compactor }] = [bed.engine, bed.work];
  const spies = (["store", "read"] as const).map((name) => vi.spyOn(Containers.prototype, name));
  onTestFinished(() => void vi.restoreAllMocks());
  const marks = () => spies.map(({ mock }) => [...new Set(mock.calls.splice(0).map((call) => call.at(-1)))]);
  const ino = await bed.create(0);
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 1 << 20, bytes: randomBytes(1 << 20) });
  (await reads.read(ino, 0, 4096)).release();
  expect(marks()).toEqual([[false], [false]]);
  const [[segment], copy] = [await bed.segments(), compactor.newCopy(() => undefined)];
  await store.checkFragment(segment, 0);
  await store.repair(segment, 1);
  const goal = { target: store.layout, isResting: true };
  await copy.add(
    segment,
    byChunk(await compactor.referencesOf(segment)).map((references) => ({ references, goal })),
  );
  await copy.flush();
  expect(marks()).toEqual([[true], [true]]);
});
