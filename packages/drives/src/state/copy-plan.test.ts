import { expect, test } from "vitest";
import { planCopies, rankDrives } from "./copy-plan.ts";

/** s is an SSD, S one that is not fit, and h a hard disk. */
test.each([
  ["hhhhs", 1, "1 4 4"],
  ["hhhhs", 2, "2 04 04"],
  ["hhhhs", 3, "3 014 014"],
  ["hshhs", 1, "2 14 14"],
  ["hssss", 1, "3 123 1234"],
  ["hhsss", 4, "4 0234 0234"],
  ["Shhhh", 1, "3 123 1234"],
  ["Sh", 1, "3 01 01"],
  ["sssss", 1, "3  "],
  ["hhhhh", 4, "4  "],
])("%s with at least %i copies", (letters, copiesMin, expected) => {
  const drives = letters.split("").map((one, at) => ({ driveId: `${at}`, driveClass: one === "h" ? "hdd" : "ssd", isFit: one !== "S" }));
  const { copyCount, homeIds, preferredIds } = planCopies(rankDrives(drives), copiesMin);
  expect(`${copyCount} ${homeIds.join("")} ${preferredIds.join("")}`).toBe(expected);
});
