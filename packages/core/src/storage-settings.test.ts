/** The spellings of codes, classes and placements. */
import { expect, test } from "vitest";
import { compareDriveClasses, placementType, redundancyType } from "./storage-settings.ts";
import { UsageError } from "./typed-values.ts";

test.each([
  [" 8 + 2 ", "8+2"],
  ["８＋２", "8+2"],
  ["AUTO", "auto"],
  ["Copies: 3", "copies:3"],
  ["1+1", "copies:2"],
])("the redundancy %j is %s", (text, clean) => expect(redundancyType.format(redundancyType.parse(text))).toBe(clean));

test.each(["8+0", "0+2", "33+2", "8+9", "copies:1", "copies:10"])("%s is out of range", (text) => {
  expect(redundancyType.has(redundancyType.parse(text))).toBe(false);
});

test.each([
  ["HDD", "hdd"],
  ["ssd, 720h : hdd", "ssd,30d:hdd"],
])("the placement %j is %s", (text, clean) => expect(placementType.format(placementType.parse(text))).toBe(clean));

test.each(["", "8", "8+2+1", "ssd,hdd", "ssd,30d:", "ssd,soon:hdd", "a,1d:b,2d:c", "a".repeat(33), "<b>"])("%j is refused", (text) => {
  for (const type of [redundancyType, placementType]) expect(() => type.parse(text)).toThrow(UsageError);
});

test("classes sort from fast to slow", () => {
  expect(["hdd", "qlc", "ssd", "archive", "nvme"].sort(compareDriveClasses)).toEqual(["nvme", "ssd", "archive", "qlc", "hdd"]);
});
