import { expect, test } from "vitest";
import { maintenanceCalls } from "./maintenance-calls.ts";
import type { MaintenanceParts } from "./maintenance-calls.ts";

test("a repeated stop says that it has changed nothing", async () => {
  let untilSec: number | null = 100;
  const parts = {
    book: {
      changeMaintenance: async (_number: number, change: (before: number | null) => number | null) => void (untilSec = change(untilSec)),
    },
    engine: { overview: {}, table: { nodes: [] }, outlook: { toleranceOf: () => ({ drives: 2, nodes: 2, domains: 1 }) } },
    replicas: { inMaintenance: [], voters: [1, 2, 3] },
    keeper: { shards: [] },
    nodes: { lagging: [] },
    isUp: () => true,
  };
  const { maintenanceStop } = maintenanceCalls(parts as unknown as MaintenanceParts);
  const stop = maintenanceStop as (request: { number: number }) => Promise<unknown>;
  expect(await stop({ number: 3 })).toMatchObject({ isUnchanged: false });
  expect(await stop({ number: 3 })).toMatchObject({ isUnchanged: true });
});

test.each([
  [[], true, /^$/],
  [[3], true, /^$/],
  [[2], true, /servers 2, 3 would be missing; server 2 must catch up first$/],
  [[], false, /^not all servers have reported/],
])("the risk of stopping server 3 while %j lag, and all have reported: %s", async (lagging, areVotersKnown, risk) => {
  const outlook = { toleranceOf: () => ({ drives: 1, nodes: 1, domains: 1 }) };
  const parts = {
    book: { node: () => ({}) },
    clock: { wallTime: () => ({ sec: 0 }) },
    engine: { overview: {}, table: { nodes: [] }, outlook, shards: { team: { shardCountOf: () => 0 } } },
    replicas: { inMaintenance: [3], voters: [1, 2, 3] },
    keeper: { shards: [] },
    nodes: { lagging, areVotersKnown, awaitReports: async () => undefined },
    isUp: () => true,
  };
  const list = maintenanceCalls(parts as unknown as MaintenanceParts).maintenanceList as () => Promise<{ risk: string }>;
  expect((await list()).risk).toMatch(risk);
});
