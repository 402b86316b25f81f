/** Ranges of a sparse file. */
import { rootInode } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { KvState } from "../kv-state.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { regionBytes } from "../records.ts";
import { Accounts } from "./accounting.ts";
import { reservedSource } from "./extents.ts";
import { dropFrom, placeRange } from "./file-ranges.ts";

test("a truncate drops the last region first, so it never moves the list of runs", () => {
  const state = new KvState(new MemoryKv());
  const accounts = new Accounts(state);
  for (const index of [0, 2, 4]) placeRange(state, accounts, rootInode, index * regionBytes, index * regionBytes + 1, reservedSource);
  const setRegion = vi.spyOn(state, "setRegion");
  dropFrom(state, accounts, rootInode, 0);
  expect(setRegion.mock.calls.flatMap(([, index, region]) => (region === null ? [index] : []))).toEqual([4, 2, 0]);
});
