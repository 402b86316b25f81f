/** Measures the rebuild of one of seven servers. Needs root and /dev/fuse. */
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { Operator } from "./operator.ts";

test.skipIf(whySkipped("the speed of a rebuild") !== null)("six survivors share a rebuild", { timeout: 300_000 }, async () => {
  await Operator.with({ nodes: 7, drives: 1, serverFlags: ["--shards", "16"] }, async (operator) => {
    await operator.settled(({ drives }) => drives.length === 7 && drives.every(({ capacityBytes }) => capacityBytes > 0));
    for (let directory = 0; directory < 16; directory++) await operator.write(`d${directory}`, 96);
    await operator.until(({ space, healing }) => space.journalLiveBytes === 0 && healing === null);
    const rebuiltBytes = async (number: number): Promise<number> =>
      Number(/^cfs_rebuilt_here_bytes_total (\d+)/m.exec(await operator.metrics(operator.node(number)))?.[1]);
    const survivors = [1, 2, 3, 4, 5, 6];
    const before = await Promise.all(survivors.map(rebuiltBytes));
    await operator.node(7).end("SIGKILL");
    await operator.until(({ protection }) => protection.degradedBytes > 0);
    const beganMs = performance.now();
    await operator.must("admin node remove 7");
    await operator.until(({ healing, protection }) => healing === null && protection.degradedBytes === 0);
    const tookSec = (performance.now() - beganMs) / 1000;
    const shares = await Promise.all(survivors.map(async (number, at) => (await rebuiltBytes(number)) - (before[at] ?? 0)));
    console.log(`the survivors rebuilt ${shares.map((bytes) => Math.round(bytes / 1e6)).join(" + ")} MB in ${tookSec.toFixed(1)} s`);
    expect(shares).not.toContain(0);
    await operator.compare();
  });
});
