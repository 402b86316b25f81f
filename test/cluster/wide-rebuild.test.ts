/** Real servers rebuild wide fragments from partial sums. Needs root and /dev/fuse. */
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { bytesOn, Operator } from "./operator.ts";

test.skipIf(whySkipped("a wide rebuild") !== null)("servers help each other to rebuild 9+1", { timeout: 400_000 }, async () => {
  await Operator.with({ nodes: 11, drives: 1, serverFlags: ["--shards", "1"] }, async (operator) => {
    const numbers = Array.from({ length: 11 }, (_, at) => at + 1);
    await operator.settled(({ drives }) => drives.length === 11 && drives.every(({ capacityBytes }) => capacityBytes > 0));
    await operator.write("wide", 36);
    await operator.until((status) => status.space.journalLiveBytes === 0 && bytesOn(status, 11) > 0);
    await operator.must("policy set / redundancy=9+1 redundancy.after=1s");
    await operator.until((status) => numbers.reduce((sum, number) => sum + bytesOn(status, number), 0) < 42 << 20);
    await operator.node(11).end("SIGKILL");
    await operator.until(({ protection }) => protection.degradedBytes > 0);
    await operator.must("admin node remove 11");
    await operator.until(({ healing, protection }) => healing === null && protection.degradedBytes === 0);
    const texts = await Promise.all(numbers.slice(0, 10).map((number) => operator.metrics(operator.node(number))));
    const sums = texts.map((text) => Number(/^cfs_rebuild_sums_bytes_total (\d+)/m.exec(text)?.[1]));
    expect(sums.filter((bytes) => bytes > 0).length).toBeGreaterThanOrEqual(3);
    // Reads now need the rebuilt fragments.
    await operator.node(10).end("SIGKILL");
    await operator.compare();
  });
});
