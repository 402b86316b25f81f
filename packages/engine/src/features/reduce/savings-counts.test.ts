/** When the worker reads the segments of a large shard. */
import { rootInode, slicesOf, systemClock } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { SavingsCounts } from "./savings-counts.ts";

test("a count outlives its server until the shard has changed by a hundredth, and a question corrects it", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { shards, views, savings, reduction } = bed.engine;
  vi.spyOn(savings, "countIfDue").mockResolvedValue();
  vi.spyOn(bed.work, "compact").mockReturnValue(Promise.resolve(undefined));
  await reduction.set(rootInode, "/", { dedupe: false });
  const add = async (length: number): Promise<void> => {
    for (const inos of slicesOf(await Promise.all(Array.from({ length }, () => bed.create())), 16))
      await Promise.all(inos.map((ino) => bed.write({ ino, offsetBytes: 0, lengthBytes: 10_000 })));
  };
  const afterStart = async (): Promise<number | undefined> => {
    const next = new SavingsCounts({ shards, views, clock: systemClock() });
    await next.countIfDue();
    return next.latest?.logicalBytes;
  };
  await add(260);
  expect(await afterStart()).toBe(2_600_000);
  await add(2);
  expect(await afterStart()).toBe(2_600_000);
  await add(1);
  expect(await afterStart()).toBe(2_630_000);

  await bed.run({ type: "changeFigures", kind: "savings", basis: shards.first.state.figures.get("savings")?.basis ?? [], amounts: [7] });
  expect((await Array.fromAsync(savings.ofAll())).at(-1)?.logicalBytes).toBe(2_630_000);
  expect(await afterStart()).toBe(2_630_000);
});
