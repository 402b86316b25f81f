import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { ReplicaOverview } from "./replicas/replica-overview.ts";
import { reviewRoster } from "./roster-review.ts";

test("the plan of leaders follows each change of the reports and of the nodes", () => {
  const [nodes, owners] = [
    [1, 2, 3],
    [1, 2],
  ];
  const [unfit, resting] = [new Set<number>(), new Set<number>()];
  const overview = new ReplicaOverview(owners, () => "", { shards: [], missing: [] });
  const report = (shard: number, fit: number[]) =>
    overview.note(shard + 1, {
      basis: "",
      shards: [{ shard, voters: nodes, learners: [], fit, isMoving: false, floor: null }],
      hasExposedPayloads: false,
    });
  const parts = {
    replicas: { self: 1, voters: nodes },
    isBusy: () => false,
    isResting: (node: number) => resting.has(node),
    isUnfit: (node: number) => unfit.has(node),
    clock: new ManualClock({ startMs: 0 }),
    logger: silentLogger,
  };
  const round = { owners, overview, pulses: new Map(nodes.map((node) => [node, { unreached: [] }])), found: { text: "" } };
  const wanted = () => reviewRoster(parts as never, round as never, { up: nodes, voters: nodes } as never)?.wanted;
  report(0, nodes);
  report(1, nodes);
  expect(wanted()).toBeUndefined();
  unfit.add(2);
  expect(wanted()).toEqual([1, 3]);
  resting.add(3);
  expect(wanted()).toEqual([1, 1]);
  resting.clear();
  expect(wanted()).toEqual([1, 3]);
  report(1, [1, 2]);
  expect(wanted()).toEqual([1, 1]);
});
