/** The runs of `pnpm sim:growth`, in the smallest cluster that counts as large without one node. */
import { expect, test } from "vitest";

import { Simulation } from "../engine/simulation.ts";
import { runAtScale } from "./scale-run.ts";
import { measureSpeed } from "./speed-run.ts";

test("34 nodes need few messages for a lost one, and lose no synced file with a rack", { timeout: 300_000 }, async () => {
  const [serverCount, mountCount] = [34, 12];
  const phases = await Array.fromAsync(runAtScale(new Simulation({ seed: 1 }), { serverCount, mountCount, shardCount: 8 }));
  const countOf = (kind: string): number => phases.find(({ name }) => name === "lost node")?.messages?.get(kind) ?? 0;
  expect(countOf("Shards offer")).toBe(2 * (serverCount - 2));
  expect(countOf("Shards beat")).toBeLessThan(3 * serverCount);
  expect(countOf("Raft connect")).toBeLessThan(8 * serverCount);
  expect(countOf("Raft mark")).toBeLessThan(serverCount);
  expect(countOf("Drives connect")).toBeLessThan(2 * serverCount);
  expect(countOf("Session routes")).toBeLessThan(2 * mountCount);
  expect(countOf("Shards settleForSweep")).toBe(0);
  expect(countOf("Session servers")).toBe(0);
  // Simulated time does not depend on the machine.
  expect(phases.find(({ name }) => name === "lost rack")?.durationUs).toBeLessThan(15e6);
});

test("the measurement of the speed counts work on each node", { timeout: 60_000 }, async () => {
  const { nodes } = await measureSpeed(new Simulation({ seed: 1 }), { serverCount: 3, mountCount: 3, shardCount: 3 }, 20);
  expect(nodes.map(({ messages, cpuUs }) => messages > 0 && cpuUs > 0)).toEqual([true, true, true]);
});
