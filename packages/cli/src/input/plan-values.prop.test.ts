/** The spellings of `cfs admin plan`, and random texts. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { UsageError } from "./parse.ts";
import { parseDriveGroups, parseNetwork, parseRedundancy } from "./plan-values.ts";

test.each(["2x3.84TB:ssd,1x20T:hdd", " 2 X 3,84 tb : SSD , 20TiB ", "2×3840GB ssd + 1*20t hdd", "２x3.84TB:ssd;20T"])(
  "%j is read",
  (text) => {
    expect(parseDriveGroups(text)).toEqual([
      { count: 2, sizeBytes: 3.84e12, driveClass: "ssd" },
      { count: 1, sizeBytes: 20 * 2 ** 40, driveClass: "hdd" },
    ]);
  },
);

test.each(["sdd", "hhd", "hd", "ssds", "nmve", "nvm"])("the class %s is a slip", (name) =>
  expect(() => parseDriveGroups(`4T:${name}`)).toThrow("looks like a slip for"),
);

test("other classes are free", () => expect(parseDriveGroups("4T:sas,4T:qlc,4T:ssd2")).toHaveLength(3));

test("a class can end with a digit", () => expect(parseDriveGroups("4T:box1,2T:box2")).toHaveLength(2));

test.each([
  "",
  "12",
  "2x4",
  "0x4T",
  "129x4T",
  "100x4T,29x1T",
  "2x4M",
  "2x2P",
  "2x4T:",
  "4T:<b>",
  "4T,,4T",
  "1,920T",
  `${"1T,".repeat(8)}1T`,
])("%j is refused", (text) => expect(() => parseDriveGroups(text)).toThrow(UsageError));

test.each(["25G", "25GbE", "25 Gbit/s", "25gbps", "3125MB/s"])("the network %j", (text) => expect(parseNetwork(text)).toBe(25e9 / 8));

test("any change of a good text is read within the limits, or is wrong usage", () => {
  const inserted = fc.oneof(
    fc.constantFrom(...",.:x+ 09TP-".split(""), "99999999999999999999"),
    fc.nat(0xffff).map((code) => String.fromCharCode(code)),
  );
  const cases: [string, (text: string) => boolean][] = [
    ["2x4T:ssd,10x20TB", (text) => parseDriveGroups(text).every(({ count, sizeBytes }) => count >= 1 && count <= 128 && sizeBytes >= 1e9)],
    ["25Gbit", (text) => parseNetwork(text) >= 1.25e6],
    ["16+3", (text) => parseRedundancy(text).m <= 8],
  ];
  const { counterexample } = fc.check(
    fc.property(
      fc.constantFrom(...cases),
      fc.array(fc.tuple(fc.nat(16), fc.nat(2), inserted), { maxLength: 3 }),
      ([good, isFit], edits) => {
        try {
          return isFit(edits.reduce((text, [at, cut, added]) => text.slice(0, at) + added + text.slice(at + cut), good));
        } catch (reason) {
          return reason instanceof UsageError;
        }
      },
    ),
    { numRuns: 2_000, seed: 1 },
  );
  expect(counterexample).toBeNull();
});
