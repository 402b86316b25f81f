import { expect, test } from "vitest";
import { checkMaintenance, maintenanceCalls } from "./maintenance-calls.ts";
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

test("no stop is approved on reports that have become old during the census", async () => {
  const nodes = { lagging: [], areVotersKnown: true, awaitReports: async () => {} };
  const engine = {
    others: { isGivenUp: () => false },
    overview: { current: async () => void (nodes.areVotersKnown = false) },
    outlook: { refresh: async () => {}, toleranceOf: () => ({ drives: 1, nodes: 1, domains: 1 }) },
    table: { nodes: [] },
  };
  const replicas = { voters: [1, 2, 3], inMaintenance: [] };
  const clock = { monotonicMs: () => 0 };
  const parts = { engine, nodes, replicas, keeper: { shards: [] }, book: { node: () => ({}) }, isUp: () => true, clock };
  const checking = checkMaintenance(parts as unknown as MaintenanceParts, [3], { durationSec: 60, force: false });
  await expect(checking).rejects.toThrow("not all servers have reported");
});
