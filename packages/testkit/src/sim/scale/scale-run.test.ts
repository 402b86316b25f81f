/** The run of `pnpm sim:growth`, in the smallest cluster that has storage nodes. */
import { expect, test } from "vitest";

import { Simulation } from "../engine/simulation.ts";
import { runAtScale } from "./scale-run.ts";

test("34 nodes lose their coordinator and a rack, and no synced file", { timeout: 300_000 }, async () => {
  const phases = await Array.fromAsync(runAtScale(new Simulation({ seed: 1 }), { serverCount: 34, mountCount: 6, shardCount: 6 }));
  const stallsSec = phases.filter(({ name }) => name.startsWith("lost")).map(({ durationUs }) => durationUs / 1e6);
  expect(stallsSec).toHaveLength(2);
  // Simulated time does not depend on the machine.
  expect(Math.max(...stallsSec)).toBeLessThan(15);
});
