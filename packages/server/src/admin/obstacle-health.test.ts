import { expect, test } from "vitest";
import { ownView } from "../notices/verdict-view.ts";
import { obstacleReason } from "./obstacle-health.ts";
import { ownHealth } from "./own-health.ts";

test.each([
  ["voters-wait", { unsure: [1, 3], awaited: [2] }, "within 3 minutes"],
  ["logs-contradict", { witness: 2, leader: 3 }, "server 2 has writes that server 3 lacks"],
])("%s is one critical problem, and one notice of an outage", (code, found, advice) => {
  const obstacle = obstacleReason("all shards", found, () => 130_000);
  const nodes = () => [{ number: 2, address: "n2:9400", state: "NODE_DOWN" as const }];
  const own = { self: 1, hasCoordinator: false, nodes, drives: [], stoppedWorkers: [], waits: () => [], fatal: null };
  const { level, reasons } = ownHealth({ ...own, lostMajority: obstacle.text, obstacle });
  expect([level, reasons.filter(({ isConsequence }) => !isConsequence).map((one) => one.code)]).toEqual(["critical", [code]]);
  const { findings } = ownView(1, "n1", reasons);
  expect(findings).toMatchObject([{ code: "no-majority", level: "critical" }]);
  expect(findings[0]?.advice).toContain(advice);
});
