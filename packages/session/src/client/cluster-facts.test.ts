import { expect, test } from "vitest";
import { ClusterFacts } from "./cluster-facts.ts";

class Facts extends ClusterFacts {
  constructor(rulesVersion: number, shardCount: number, others: readonly string[]) {
    super(() => undefined);
    this.learn({ rulesVersion, placement: { shardCount, isScattered: false }, map: { epoch: 1, others, servers: [] } } as never);
  }

  protected ask(): never {
    return expect.unreachable();
  }

  raise(rulesVersion: number): void {
    this.followRules(rulesVersion);
  }
}

test("files of the root leave the first shard only in a cluster whose upgrade is final", () => {
  expect(new Facts(11, 256, []).placesRootFiles).toBe(false);
  expect(new Facts(11, 1, ["b:9400"]).placesRootFiles).toBe(false);
  const held = new Facts(10, 256, ["b:9400"]);
  expect(held.placesRootFiles).toBe(false);
  held.raise(11);
  expect(held.placesRootFiles).toBe(true);
});

test("records bring plans only in a cluster whose upgrade is final", () => {
  const [single, held] = [new Facts(12, 256, []), new Facts(11, 256, [])];
  held.hasOthers = true;
  expect([single.carriesPlans, held.carriesPlans]).toEqual([false, false]);
  held.raise(12);
  expect(held.carriesPlans).toBe(true);
});
