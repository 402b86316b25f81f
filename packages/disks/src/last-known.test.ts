import type { Disk } from "@cfs/api";
import { conditionOf, isFailing, warningText } from "@cfs/api/disk-texts";
import { expect, test } from "vitest";
import { diskOf } from "./disk-records.ts";
import { joinDisks } from "./last-known.ts";

const dayMs = 86_400_000;

/** Each reading has its day. Between two of them, the record is stored as JSON. */
function after(...readings: readonly (readonly [day: number, health: object | null])[]): Disk {
  let known: Disk[] = [];
  for (const [day, health] of readings) {
    const seen = [diskOf({ kernelId: "a", serial: "A", health: health && { measuredMs: 1, ...health } })];
    known = joinDisks(known, seen, seen, day * dayMs).map((disk) => diskOf(JSON.parse(JSON.stringify(disk))));
  }
  return known[0] as Disk;
}

test.each(["reallocatedSectors", "pendingSectors", "mediaErrors"])("growing %s warn for a week, also over a reboot", (name) => {
  const readings = [[1, { [name]: 2 }], [2, { [name]: 3 }], [3, null], [8, { [name]: 3 }]] as const; // prettier-ignore
  expect([conditionOf(after(...readings)), isFailing(after(...readings))]).toEqual(["degrading", false]);
  expect(warningText(after(...readings))).toMatch(/within 7 days, and now counts 3 /);
  expect(warningText(after(...readings, [10, { [name]: 3 }]))).toBe("");
});

test("old counts and errors of the cable do not warn, and hundreds of bad sectors are not ok", () => {
  expect(conditionOf(after([1, { reallocatedSectors: 8, linkErrors: 1 }], [2, { reallocatedSectors: 8, linkErrors: 9 }]))).toBe("ok");
  expect(conditionOf(after([1, {}], [2, { reallocatedSectors: 8 }]))).toBe("ok");
  expect(conditionOf(after([1, { reallocatedSectors: 300 }]))).toBe("worn");
});
