/** A node hears from the coordinator of a shard without a majority, also if it lacks that shard. */
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { Serving } from "./serving.ts";
import type { ServingParts } from "./serving.ts";
import { ClusterTime } from "./time/cluster-time.ts";

/** The first shard has the voters 1, 2 and 3, and of all servers only these answer. */
function nodeOf(self: number, votersOfSecond: readonly number[], clock: ManualClock): Serving<never> {
  const status = (group: number): object => {
    const voters = group === 1 ? [1, 2, 3] : votersOfSecond;
    return { configuration: { voters, votersOutgoing: [] }, lastTerm: 1, stableIndex: voters.length, role: "follower" };
  };
  const map = { nodes: [1, 2, 3, 4, 5].map((number) => ({ number, state: "active" })) };
  const replicas = {
    self,
    leader: 1,
    term: 1,
    groups: [1, 2],
    map,
    driver: { status, writes: { begunCount: 0, endedCount: 0 } },
    machineClock: clock,
  };
  const time = new ClusterTime(clock, silentLogger);
  return new Serving({
    replicas,
    clock,
    time,
    logger: silentLogger,
    drivesProgress: () => null,
    isUp: (node: number) => node <= 3,
  } as unknown as ServingParts<never>);
}

test.each([
  [[1, 4, 5], "shard 1 cannot work: it takes a majority of the servers 1, 4, 5, and 4, 5 cannot be reached"],
  [[], "no server that has shard 1 can be reached"],
])("the second shard has the voters %j", async (voters, text) => {
  const clock = new ManualClock();
  const first = nodeOf(1, voters, clock);
  const nodes = [first, nodeOf(2, [], clock), nodeOf(3, [], clock)];
  const calls = nodes.map(({ streams }) => streams.call.bind(streams));
  vi.spyOn(first.streams, "call").mockImplementation(async (node, ...rest) => calls[node - 1]?.(node, ...rest));
  const reports = (): unknown[] => nodes.map(({ lostMajority }) => lostMajority);
  for (let attempt = 0; attempt < 2; attempt++) await expect(first.coordinator.begin()).rejects.toThrow("UNREACHABLE");
  expect(reports()).toEqual([text, text, text]);
  clock.advance(5_000);
  expect(reports()).toEqual([null, null, null]);
});
