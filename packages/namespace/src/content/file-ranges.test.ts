/** Ranges of a sparse file. */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { MemoryKv } from "../kv/memory-kv.ts";
import { KvState } from "../state/kv-state.ts";
import { regionBytes } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";
import { Accounts } from "./accounting.ts";
import { reservedSource } from "./extents.ts";
import { dropFrom, placeRange, visitExtents } from "./file-ranges.ts";
import { findInRuns } from "./region-runs.ts";

test("a truncate drops the last region first, so it never moves the list of runs", () => {
  const state = new KvState(new MemoryKv());
  const accounts = new Accounts(state);
  for (const index of [0, 2, 4]) placeRange(state, accounts, rootInode, index * regionBytes, index * regionBytes + 1, reservedSource);
  const setRegion = vi.spyOn(state, "setRegion");
  dropFrom(state, accounts, rootInode, 0);
  expect(setRegion.mock.calls.flatMap(([, index, region]) => (region === null ? [index] : []))).toEqual([4, 2, 0]);
});

/** The regions that a visit meets before it stops, in a file that has all regions of the runs. */
function visited(runs: { begin: number; end: number }[], countMax: number): number[] {
  const region = { extents: [{ offsetBytes: 0, lengthBytes: 1, source: reservedSource }] };
  const findRegions: ContentState["findRegions"] = (_ino, search) => findInRuns(runs, search);
  const content = { findRegions, region: () => region } as unknown as ContentState;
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
