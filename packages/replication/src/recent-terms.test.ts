/** The terms outlast a restart, and follow a log that has lost entries. */
import { MemoryKv } from "@cfs/namespace";
import { expect, test } from "vitest";
import { RecentTerms } from "./recent-terms.ts";

test("an index has the term of the entry that was applied last", () => {
  const kv = new MemoryKv();
  const apply = (index: number, ...terms: number[]): void => terms.forEach((term, at) => new RecentTerms(kv, 1).note(index + at, term));
  const known = (): number[] => [1, 2, 3, 4, 5].map((index) => new RecentTerms(kv, 1).of(index));
  apply(2, 1, 1, 2, 3);
  apply(3, 1, 2);
  expect(known()).toEqual([0, 1, 1, 2, 3]);
  apply(3, 4);
  expect(known()).toEqual([0, 1, 4, 4, 4]);
  for (let index = 6; index < 100; index++) apply(index, index);
  expect(known()).toEqual([0, 0, 0, 0, 0]);
});
