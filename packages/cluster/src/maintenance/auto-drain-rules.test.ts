import type { Disk } from "@cfs/api";
import { blankDrive } from "@cfs/drives";
import { expect, test } from "vitest";
import { whyNoAutoDrain } from "./auto-drain-rules.ts";
import type { DrainFacts, DriveOnDisks } from "./auto-drain-rules.ts";

const bad = { health: { failure: "yes", measuredMs: 0 } } as Disk;
const sizes = { capacityBytes: 110, reservedBytes: 10, usedBytes: 40, fragmentBytes: 40 };
const sound: DriveOnDisks = { ...blankDrive("", 1), ...sizes, index: 0, state: "DRIVE_ONLINE", disks: [] };
const calm = { failingDiskCount: 2, isAnyMoving: false, areServersWell: true, isDataWhole: true, nowMs: 3_600_000 };

type Change = Partial<DrainFacts & Record<"own" | "beside" | "far", Partial<DriveOnDisks>>>;

function why({ own, beside, far, ...facts }: Change): string | null {
  const drive = { ...sound, disks: [bad], ...own };
  return whyNoAutoDrain(drive, { ...calm, drives: [drive, { ...sound, ...beside }, { ...sound, node: 2, ...far }], ...facts });
}

test("a drain begins at the edge of all limits", () => expect(why({ far: { usedBytes: 80 } })).toBeNull());

test.each<[string, Change]>([
  ["several disks", { own: { disks: [bad, bad] } }],
  ["too many", { failingDiskCount: 3 }],
  ["a server is down", { areServersWell: false }],
  ["being emptied", { isAnyMoving: true }],
  ["lack redundancy", { isDataWhole: false }],
  ["not read", { nowMs: 3_600_001 }],
  ["out of service", { far: { state: "DRIVE_FAILED" } }],
  ["no other healthy", { beside: { driveClass: "hdd" } }],
  ["no other healthy", { beside: { disks: [bad] } }],
  ["no other healthy", { beside: { state: "DRIVE_SUSPECT" } }],
  ["80 % full", { beside: { usedBytes: 41 } }],
  ["80 % full", { far: { usedBytes: 81 } }],
])("it waits: %s", (text, change) => expect(why(change)).toContain(text));
