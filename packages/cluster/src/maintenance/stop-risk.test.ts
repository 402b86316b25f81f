/** When nodes may stop for a while. */
import { expect, test } from "vitest";
import { riskOfStopping } from "./stop-risk.ts";
import type { StopFacts } from "./stop-risk.ts";

const five = [1, 2, 3, 4, 5];
const well: StopFacts = { voterSets: [five], isWorking: () => true, tolerance: { nodes: 2, domains: 2 }, domainOf: () => undefined };

test("each shard keeps its majority", () => {
  expect(riskOfStopping(well, [1, 2])).toBeNull();
  expect(riskOfStopping({ ...well, isWorking: (node) => node !== 5 }, [2, 1])).toMatch("servers 1, 2, 5 would be missing");
  expect(riskOfStopping({ ...well, voterSets: [five, [5, 6, 7]] }, [6, 7])).toMatch("majority of the servers 5, 6, 7");
  expect(riskOfStopping({ ...well, voterSets: [[1]] }, [1])).toMatch("no other server can take over");
});

test("all data stays readable, and a rack counts once", () => {
  const racks = { ...well, tolerance: { nodes: 1, domains: 1 }, domainOf: (node: number) => `rack=${node % 3}` };
  expect(riskOfStopping(racks, [1, 4])).toBeNull();
  expect(riskOfStopping(racks, [1, 2])).toMatch("too few fragments without servers 1, 2");
  expect(riskOfStopping({ ...well, tolerance: { nodes: 0, domains: 0 } }, [6])).toMatch("too few fragments");
});
