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
