/** Plans against figures that were worked out from the manual. */
import type { Redundancy } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { planCluster } from "./cluster-plan.ts";
import type { DriveGroup } from "./cluster-plan.ts";

const [ssd, hdd] = [
  (count: number) => ({ count, sizeBytes: 4e12, driveClass: "ssd" }),
  (count: number) => ({ count, sizeBytes: 20e12, driveClass: "hdd" }),
];
const plan = (hosts: number, drives: DriveGroup[], more = {}) => planCluster({ hosts, racks: 1, drives, redundancy: "auto", ...more });

test.each([
  [1, 1, "auto", "4+2", 4 / 6, "2 drives"],
  [3, 1, "auto", "4+2", 4 / 6, "2 drives, or 1 server"],
  [12, 1, "auto", "8+2", 8 / 10, "2 drives, or 2 servers"],
  [12, 3, "auto", "4+2", 4 / 6, "2 drives, or 2 servers, or 1 rack"],
  [20, 1, "auto", "16+3", 16 / 19, "2 drives, or 2 servers"],
  [12, 1, { k: 1, m: 1 }, "copies:2", 1 / 2, "1 drive, or 1 server"],
  [4, 1, { k: 1, m: 3 }, "copies:4", 1 / 4, "3 drives, or 1 server"],
])("%i hosts in %i racks with %j store %s", (hosts, racks, redundancy, code, share, text) => {
  const found = plan(hosts, [hdd(6)], { racks, redundancy });
  expect(found).toMatchObject({ classes: [{ data: { code } }], mayFail: { text } });
  expect(found.usableBytes / (hosts * 120e12)).toBeCloseTo(0.98 * share, 6);
});

test("two SSDs hold no fragments, and a code that does not fit is refused", () => {
  expect(plan(1, [ssd(2), hdd(11)]).classes).toMatchObject([
    { data: null, shortage: "4+2 needs 6 drives, and the class ssd has 2" },
    { data: { code: "8+2" } },
  ]);
  expect(() => plan(9, [hdd(2)], { redundancy: { k: 8, m: 2 } })).toThrow("8+2 needs 10 servers, and the cluster has 9");
});

test("a rebuild takes as long as its narrowest limit says", () => {
  const dataOf = (...purchase: Parameters<typeof plan>) => plan(...purchase).classes[0].data;
  const lostBytes = 0.8 * 0.98 * 20e12;
  expect(dataOf(12, [hdd(10)]).driveRebuild.durationMs / 1000).toBeCloseTo((9 * lostBytes) / (119 * 100e6), 1);
  expect(dataOf(12, [hdd(10)], { rebuildBytesPerSecond: 1e7 }).hostRebuild.durationMs / 1000).toBeCloseTo((10 * lostBytes) / 11e7, 1);
  expect(dataOf(12, [hdd(10)], { networkBytesPerSecond: 125e6 }).hostRebuild.limit).toBe("network");
  expect(dataOf(1, [hdd(6)])).toMatchObject({ driveRebuild: { outcome: "waits" }, hostRebuild: { outcome: "lost" } });
  expect(dataOf(2, [hdd(6)]).hostRebuild.outcome).toBe("lost");
  expect(dataOf(10, [hdd(2)], { redundancy: { k: 8, m: 2 } }).hostRebuild.outcome).toBe("re-encoded");
});

test("a disk is rebuilt on SSDs only if they can hold it", () => {
  const outcomeOf = (...drives: DriveGroup[]) => plan(1, drives).classes.at(-1).data.driveRebuild.outcome;
  const small = { ...ssd(3), sizeBytes: 0.5e12 };
  expect(outcomeOf(small, hdd(6))).toBe("waits");
  expect(outcomeOf(small, hdd(7))).toBe("rebuilt");
  expect(outcomeOf(ssd(6), hdd(6))).toBe("rebuilt");
});

test("any hardware gets finite figures, or a refusal with the numbers", () => {
  const upTo = (max: number) => fc.integer({ min: 1, max });
  const group = fc.record({
    count: upTo(5),
    sizeBytes: fc.constantFrom(1e9, 4e12, 2 ** 50),
    driveClass: fc.constantFrom("ssd", "hdd", "qlc"),
  });
  const code = fc.oneof(fc.constant("auto"), fc.record({ k: upTo(8), m: upTo(4) }));
  const holds = (hosts: number, racks: number, drives: DriveGroup[], redundancy: Redundancy) => {
    try {
      const { usableBytes, rawBytes, classes } = plan(hosts, drives, { racks: Math.min(hosts, racks), redundancy });
      const times = classes.flatMap(({ data }) => [data?.driveRebuild.durationMs ?? 0, data?.hostRebuild.durationMs ?? 0]);
      return usableBytes > 0 && usableBytes < rawBytes && times.every(Number.isFinite);
    } catch (reason) {
      return /INVALID: .* needs \d/.test(String(reason));
    }
  };
  const { counterexample } = fc.check(fc.property(upTo(14), upTo(12), fc.array(group, { minLength: 1, maxLength: 3 }), code, holds), {
    numRuns: 300,
    seed: 1,
  });
  expect(counterexample).toBeNull();
});

test("small SSDs do not limit large disks, and the plan has both figures", () => {
  const found = plan(3, [{ ...ssd(1), sizeBytes: 0.5e12 }, hdd(1)]);
  expect(found.usableBytes / 0.98e12).toBeCloseTo(20 + 3 * 0.5);
  expect(found.conflict).toMatch(/19.2 TiB that survive 2 drives.* 36.5 TiB that survive 1 drive.*cfs admin safety one-loss/);
  for (let hosts = 1; hosts < 15; hosts++) for (const count of [1, 2, 3, 6]) expect(plan(hosts, [hdd(count)]).conflict).toBeNull();
});
