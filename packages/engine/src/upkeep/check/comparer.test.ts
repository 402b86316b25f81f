/** When replicas are compared, and what nodes that fail do to a comparison. */
import { CfsError, scrubPeriodMsDefault as periodMs, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { HashStep } from "@cfs/replication";
import { setImmediate } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Comparer } from "./comparer.ts";
import type { ComparerParts } from "./comparer.ts";

const never = new AbortController().signal;
const same: HashStep = { costBytes: 0, digest: "same" };

/** The shards are real, and seem to have replicas on three nodes. */
async function cluster(shardCount = 2) {
  const bed = await EngineBed.start({ shardCount });
  const { shards } = bed.engine;
  const clock = new ManualClock();
  const configuration = { voters: [1, 2, 3], votersOutgoing: [], learners: [] };
  const replicas = { driver: { status: () => ({ id: 1, configuration }), ranks: { isUp: () => true } } };
  const others = { away: 0, isAway: (node: number): boolean => node === others.away, isGivenUp: () => false };
  const third = vi.fn<() => Promise<HashStep>>().mockResolvedValue(same);
  const calls = vi.spyOn(shards.team, "callNode");
  calls.mockImplementation(async (node, name) => (node === 3 && name === "continueHash" ? third() : same));
  const parts = { shards, replicas, others, clock, random: { next: Math.random }, logger: silentLogger };
  const comparer = new Comparer(parts as unknown as ComparerParts);
  /** Time passes while the work waits for the third node, or for its rate. */
  const hurry = async <Result>(work: Promise<Result>): Promise<Result> => {
    while (await Promise.race([work.then(() => false), setImmediate(true)])) clock.advance(100);
    return work;
  };
  const activity = (): number[] => [calls.mock.calls.length, ...shards.list.map(({ appliedIndex }) => appliedIndex)];
  const stepAfter = async (periods: number): Promise<void> => {
    clock.advance(periods * periodMs);
    await comparer.step();
  };
  return {
    shards,
    clock,
    configuration,
    others,
    third,
    calls,
    comparer,
    hurry,
    activity,
    stepAfter,
    [Symbol.asyncDispose]: () => bed[Symbol.asyncDispose](),
  };
}

test("replicas are compared once in a period, and nothing happens in between", async () => {
  await using bed = await cluster();
  await bed.stepAfter(0);
  for (const count of [0, 2, 4]) {
    expect(bed.third).toHaveBeenCalledTimes(count);
    const before = bed.activity();
    for (let look = 0; look < 8; look++) await bed.stepAfter(0.1);
    expect([bed.activity(), bed.comparer.lateAgeMs]).toEqual([before, 0]);
    await bed.stepAfter(0.15);
  }
});

test("a comparison that lacks a replica blames nobody, is tried again later, and becomes late", async () => {
  await using bed = await cluster(1);
  await bed.stepAfter(0);
  bed.others.away = 2;
  await bed.stepAfter(2);
  expect(bed.calls).not.toHaveBeenCalled();
  // This node has no replica of the shard.
  bed.others.away = 9;
  bed.third.mockRejectedValueOnce(new CfsError("IO", "the drive failed"));
  await bed.stepAfter(0);
  await bed.stepAfter(0);
  expect([bed.third.mock.calls.length, bed.comparer.differing, bed.comparer.lateAgeMs]).toEqual([1, [], 2 * periodMs]);
  await bed.stepAfter(0.2);
  expect(bed.comparer.lateAgeMs).toBe(0);
});

test("a node that is behind holds a scrub up once, and one that is busy is asked again", async () => {
  await using bed = await cluster(32);
  bed.third.mockReturnValue(new Promise(() => undefined));
  expect(await bed.hurry(bed.comparer.compareAll(0, never))).toEqual({ shardsCompared: 0, shardsIncomplete: 32, differingReplicas: [] });
  expect(bed.third).toHaveBeenCalledTimes(16);
  bed.third.mockResolvedValue(same).mockRejectedValueOnce(new CfsError("BUSY", "it opens a snapshot"));
  expect(await bed.hurry(bed.comparer.compareAll(0, never))).toMatchObject({ shardsCompared: 32 });
});

test("a finding stays until its node has left the shard", async () => {
  await using bed = await cluster(1);
  const differingReplicas = [{ shard: 0, node: 3, isOutvoted: true }];
  bed.third.mockResolvedValueOnce({ costBytes: 0, digest: "other" }).mockRejectedValueOnce(new CfsError("AGAIN", "it is down"));
  expect(await bed.comparer.compareAll(0, never)).toMatchObject({ shardsCompared: 1, differingReplicas });
  expect(await bed.comparer.compareAll(0, never)).toMatchObject({ shardsCompared: 0, differingReplicas });
  bed.configuration.voters = [1, 2, 4];
  expect(bed.comparer.differing).toEqual([]);
  await bed.stepAfter(0);
  expect(bed.shards.first.state.comparison()?.differing).toEqual([]);
});

test("a manual scrub keeps its rate, and ends all hashes when it is stopped", async () => {
  await using bed = await cluster(1);
  const stop = new AbortController();
  const timesMs: number[] = [];
  bed.third.mockImplementation(async () => {
    if (timesMs.push(bed.clock.monotonicMs()) === 11) stop.abort();
    return { costBytes: 2 << 20, digest: null };
  });
  await expect(bed.hurry(bed.comparer.compareAll(2 << 20, stop.signal))).rejects.toThrow("INTERRUPTED");
  expect(Math.round((Math.max(...timesMs) - Math.min(...timesMs)) / 1000)).toBe(10);
  expect(bed.calls.mock.calls.filter(([, name]) => name === "endHash").map(([node]) => node)).toEqual([1, 2, 3]);
});

test("the automatic comparison goes on with its hashes after a change of the roster", async () => {
  await using bed = await cluster(1);
  await bed.stepAfter(0);
  bed.third.mockRejectedValueOnce(new CfsError("TIMED_OUT", "the epoch has ended")).mockRejectedValueOnce(new CfsError("AGAIN", "not yet"));
  await bed.hurry(bed.stepAfter(2));
  expect(bed.comparer.lateAgeMs).toBe(0);
  expect(bed.calls.mock.calls.flatMap(([, name, [, , isLasting]]) => (name === "beginHash" ? isLasting : []))).toEqual([true, true, true]);
});
