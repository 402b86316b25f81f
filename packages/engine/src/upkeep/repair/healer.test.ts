import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Healer } from "./healer.ts";

test("a drive is not empty while a segment on it waits for its record", async () => {
  await using bed = await EngineBed.start({ driveCount: 2 });
  const { table } = bed.engine;
  const { writer, healer } = bed.work;
  const ino = await bed.create();
  const { segment } = await writer.write([{ ino, offsetBytes: 0, lengthBytes: 5_000, views: [Buffer.alloc(5_000, 1)] }]);
  await bed.run({ type: "setDrive", drive: { index: 1, id: "1".repeat(32), node: 1, state: "draining" } });
  await table.follow();
  for (let look = 0; look < 2; look++) expect((await healer.current()).loadOf(1).fragments).toBe(0);
  expect(healer.isEmpty(1)).toBe(false);
  const { shards, segments: store } = bed.engine;
  const [clock, unnamed] = [{ monotonicMs: () => 2 }, { prune: () => 1 }];
  const parts = { shards, store, clock, unnamed, repairer: { oldestMs: 2, progress: { queued: 0, problems: [] } } };
  const ofNextRoster = new Healer({
    ...parts,
    finder: bed.work.finder,
    compactor: bed.work.compactor,
    logger: { info: () => undefined },
    startRepairs: () => undefined,
  });
  await ofNextRoster.current();
  expect(ofNextRoster.isEmpty(1)).toBe(false);

  await bed.run({ type: "publish", segment, swaps: [] });
  expect((await healer.current()).loadOf(1).fragments).toBe(1);
  await vi.waitFor(() => expect(healer.isEmpty(1)).toBe(true), { timeout: 25_000, interval: 50 });
});
