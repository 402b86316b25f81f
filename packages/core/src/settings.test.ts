import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parseSettings, patchedSettings, policyNames, settingNamed, settingsOf, settingsUnder, settingText } from "./settings.ts";

const all = policyNames.flatMap(settingsOf);

test.each([
  ["trash", "1 week", "7d"],
  ["trash", "1.5s", "1500ms"],
  ["retention", "7 years", "7y"],
  ["retention", "365d", "365d"],
  ["retention", "100y", "100y"],
  ["quota.bytes", "10 TiB", "10T"],
  ["quota.bytes", "10TB", "10TB"],
  ["quota.bytes", "none", ""],
  ["quota.grace", "0", "0"],
  ["Dedupe", "No", "off"],
])("%s=%s is printed as %j", (name, text, printed) => {
  expect(settingText(settingNamed(name), parseSettings([`${name}=${text}`]))).toBe(printed);
});

test("each printed amount reads back exactly", () => {
  const values = [0, 1, 59, 1_001, 86_400, 31_536_000, 31_622_400, 2 ** 30 + 1, 1e12, Number.MAX_SAFE_INTEGER];
  for (const { type } of all.filter((one) => /^\d/.test(one.type.range)))
    for (const value of values.filter((one) => type.has(one))) expect(type.parse(type.format(value))).toBe(value);
});

test.each([
  ["trash", "has no value"],
  ["trash=", "not a duration"],
  ["trash=0", "say 1s to 3650d"],
  ["retention=101y", "out of range"],
  ["cache.size=500", "say 1M or more"],
  ["quota=1T", "expected quota.bytes"],
  ["constructor=1", "is not a setting"],
  ["trash=1d TRASH=2d", "given twice"],
])("%s is refused", (words, message) => {
  expect(() => parseSettings(words.split(" "))).toThrow(message);
});

test("a record is whole, or it is gone", () => {
  const quota = { "quota.bytes": 10, "quota.grace": 604_800 };
  expect(patchedSettings("quota", {}, { "quota.bytes": 10, trash: 1 })).toEqual(quota);
  expect(patchedSettings("quota", quota, { "quota.bytes": null })).toBeNull();
  expect(() => patchedSettings("quota", quota, { "quota.bytes": 0 })).toThrow("above 0");
  expect(() => patchedSettings("quota", quota, { "quota.soft-bytes": 10 })).toThrow("is not below");
  expect(() => patchedSettings("retention", {}, { "retention.after": 5 })).toThrow("for retention");
  expect(() => patchedSettings("schedule", {}, { "snapshots.keep": 1 })).toThrow("needs snapshots.every");
  for (const [every, keep] of [
    [59_000, 1],
    [367 * 86_400_000, 1],
    [60_000, 0],
  ])
    expect(() => patchedSettings("schedule", {}, { "snapshots.every": every, "snapshots.keep": keep })).toThrow("out of range");
  expect(settingsUnder("compress").map(({ name }) => name)).toEqual(["compress", "compress.after"]);
});

test("the manual lists each setting", () => {
  const page = readFileSync(`${import.meta.dirname}/../../../docs/operating/policies.md`, "utf8");
  expect(all.filter(({ name }) => !page.includes(`\`${name}\``))).toEqual([]);
});

test.each(["trash", "retention", "snapshots.keep"])("%s=unlimited gets the range, and no hint to remove the setting", (name) => {
  const refusal = (next: string): unknown => expect.objectContaining({ next });
  expect(() => parseSettings([`${name}=unlimited`])).toThrow(/cannot be "unlimited"; say 1\w* to/);
  expect(() => parseSettings([`${name}=unlimited`])).toThrow(refusal(""));
  expect(() => parseSettings([`${name}=off`])).toThrow(refusal(`to remove it: cfs policy unset PATH ${name}`));
});
