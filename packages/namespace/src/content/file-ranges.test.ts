import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { regionBytes } from "../records.ts";
import type { ContentState } from "../state.ts";
import { reservedSource } from "./extents.ts";
import { visitExtents } from "./file-ranges.ts";

/** The regions that a visit meets before it stops, in a file that has all regions of the runs. */
function visited(runs: { begin: number; end: number }[], countMax: number): number[] {
  const region = { extents: [{ offsetBytes: 0, lengthBytes: 1, source: reservedSource }] };
  const content = { runs: () => ({ runs }), region: () => region } as unknown as ContentState;
  const found: number[] = [];
  visitExtents(content, 2 as InodeNumber, 0, 2 ** 46, (offset) => found.push(offset / regionBytes) < countMax);
  return found;
}

test("a visit that stops early does not list the rest of the file", () => {
  const far = {
    begin: 1000,
    get end(): number {
      throw new Error("the visit has looked at a far run");
    },
  };
  expect(visited([{ begin: 0, end: 100 }, { begin: 200, end: 300 }, far], 2)).toEqual([0, 1]);
});

test("a long visit meets each region once", () => {
  const runs = [
    { begin: 0, end: 64 },
    { begin: 70, end: 198 },
  ];
  expect(visited(runs, Infinity)).toEqual([...new Array(198).keys()].filter((index) => index < 64 || index >= 70));
});
