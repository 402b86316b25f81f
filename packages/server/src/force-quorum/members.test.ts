import type { Superblock } from "@cfs/namespace";
import { expect, test } from "vitest";
import { tablesOf } from "./members.ts";
import type { Found } from "./others.ts";

test("a repair ends the maintenance of a survivor", () => {
  const node = { number: 1, id: "a", address: "n1:9400", state: "ok" };
  const before = { nodes: [{ ...node, maintenanceUntilSec: 1000 }], drives: [], mapEpoch: 1 } as unknown as Superblock;
  const survivor = { address: null, greeting: { node: 1, nodeId: "a", driveIds: [] } } as unknown as Found;
  expect(tablesOf(before, [survivor]).nodes).toEqual([node]);
});
