/** The objects of a tier in a store in memory, with a clock that the test moves. */
import { ManualClock } from "@cfs/core/testing";
import { CfsError, systemRandom } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { Breaker, MemoryStore } from "@cfs/object-store";
import { expect, test } from "vitest";
import { BlobBuilder, blobKey, sealedBytesOf } from "./blob.ts";
import { Bucket } from "./bucket.ts";
import { retained, setAt } from "./catalog.ts";
import type { ConsistentSet, TierOptions } from "./catalog.ts";
import { dueForDeletion, unitOf } from "./garbage.ts";
import { Keyring, rotatedKeys } from "./keyring.ts";
import { claim } from "./owner.ts";

const random = systemRandom();
const sizes = { nodeCount: 1, snapshot: { partCount: 1, sizeBytes: 1 } };
const hourMs = 3_600_000;
const options: TierOptions = {
  mode: "cache",
  ageMs: 0,
  intervalMs: 0,
  retentionMs: 24 * hourMs,
  uploadBytesPerSecond: 0,
  downloadBytesPerSecond: 0,
  drillEveryMs: 0,
};

test("a segment in a blob is secret, and no changed, short or other one is accepted", async () => {
  const bucket = new Bucket({ store: new MemoryStore(), clock: new ManualClock(), random }, ["old"]);
  const [one, other] = [
    { id: 1 as SegmentId, segmentBytes: 6 },
    { id: 2 as SegmentId, segmentBytes: 6 },
  ];
  const blob = new BlobBuilder(bucket, [one]);
  const copy = blob.add(one, 1, [Buffer.from("sec"), Buffer.from("ret")]);
  const bytes = Buffer.from(blob.finish());
  expect(bytes.includes("secret")).toBe(false);
  const index = bucket.keyring.open(`index ${bytes.toString("hex", 0, 12)} of ${blobKey(blob.id)}`, bytes.subarray(bytes.readUInt32LE(8)));
  expect([...index]).toEqual([one.id, copy.offsetBytes, one.segmentBytes, copy.tableBytes]);
  await bucket.put(blobKey(blob.id), bytes);
  bucket.keyring = new Keyring(["old", "new"], random);
  expect(String(await bucket.readSegment(one, copy))).toBe("secret");
  await expect(bucket.readSegment(other, copy)).rejects.toThrow("CORRUPT");
  for (let at = copy.offsetBytes; at < copy.offsetBytes + sealedBytesOf(one); at++) {
    for (const wrong of [bytes.with(at, bytes.readUInt8(at) ^ 1), bytes.subarray(0, at)]) {
      await bucket.put(blobKey(blob.id), wrong);
      await expect(bucket.readSegment(one, copy)).rejects.toThrow("CORRUPT");
    }
  }
});

test("all attempts of one rotation give the same data keys", () => {
  const keys = rotatedKeys(["first"], "key");
  expect([rotatedKeys(["first"], "key"), rotatedKeys(keys, "key")]).toEqual([keys, keys]);
  expect(new Set(rotatedKeys(keys, "next key")).size).toBe(3);
});

test("of two clusters that claim a prefix at once, one gets it", async () => {
  const clock = new ManualClock();
  const bucket = new Bucket({ store: new MemoryStore(), clock, random });
  const claims = Promise.allSettled([claim(bucket, "a", "key"), claim(bucket, "b", "key")]);
  await clock.run(2_000);
  expect((await claims).map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
});

test("a store gets few requests in an outage of an hour, and all of them afterwards", async () => {
  const clock = new ManualClock({ startMs: 0 });
  const breaker = new Breaker(clock);
  let [requestCount, waitingCount] = [0, 0];
  const ended = (): number => waitingCount--;
  const request = async (): Promise<void> => {
    requestCount++;
    if (clock.monotonicMs() < hourMs) throw new CfsError("UNREACHABLE", "down");
  };
  while (clock.monotonicMs() < hourMs + 6_000) {
    waitingCount++;
    Promise.any([breaker.run(request), breaker.run(request)]).then(ended, ended);
    clock.advance(999);
    await clock.run(1);
    if (clock.monotonicMs() > 30_000) expect(waitingCount).toBe(0);
  }
  expect(requestCount).toBeLessThan(800);
  expect(breaker.problem).toBeNull();
});

test("sets get sparse with their age, and cover the retention time", () => {
  const endMs = 48 * hourMs;
  let sets: ConsistentSet[] = [];
  for (let timeMs = 0; timeMs <= endMs; timeMs += 30_000)
    sets = retained([...sets, { number: timeMs, timeMs, ...sizes, streams: [] }], timeMs, options.retentionMs);
  expect(sets.length).toBeLessThan(400);
  expect(sets[0]?.timeMs).toBeGreaterThan(22 * hourMs);
  for (let ageMs = 0; ageMs <= options.retentionMs; ageMs += 60_000)
    expect(endMs - ageMs - setAt(sets, endMs - ageMs).timeMs).toBeLessThanOrEqual(ageMs / 25);
  expect(retained(sets, 100 * endMs, 1)).toEqual(sets.slice(-1));
});

test("a jump of the clocks ends no set, and sets from the future go in their turn", () => {
  const setOf = (timeMs: number): ConsistentSet => ({ number: timeMs, timeMs, ...sizes, streams: [] });
  const [before, jumpMs] = [[0, hourMs, 2 * hourMs].map(setOf), 10_000 * hourMs];
  let sets = before;
  for (let timeMs = 3 * hourMs; timeMs <= 20 * hourMs; timeMs += 30_000)
    sets = retained([...sets, setOf(timeMs + jumpMs)], timeMs, options.retentionMs, timeMs + jumpMs);
  expect(sets.slice(0, 3)).toEqual(before);
  expect(sets.length).toBeLessThan(400);
  expect(retained([...sets, setOf(21 * hourMs)], 46 * hourMs, options.retentionMs)).toEqual([setOf(21 * hourMs)]);
});

test("an object stays during its quarantine, and while a set may use it", () => {
  const sets = [5, 9].map((number) => ({ number, timeMs: 0, ...sizes, streams: [{ id: `s${number}`, partCount: 1, sizeBytes: 1 }] }));
  const isDue = (unit: string, setNumber: number, nowMs = hourMs): boolean =>
    dueForDeletion({ unit, setNumber, timeMs: 0 }, { sets, options }, nowMs);
  expect([isDue("blobs/b", 5), isDue("meta/s1", 9)]).toEqual([true, true]);
  expect([isDue("blobs/b", 6), isDue("blobs/b", 5, hourMs - 1), isDue("meta/s5", 1)]).toEqual([false, false, false]);
  expect(["owner", "blobs/x", `other/blobs/${"0".repeat(32)}`].map(unitOf)).toEqual([null, null, null]);
});
