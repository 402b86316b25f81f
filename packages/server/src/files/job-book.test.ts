import { expect, test } from "vitest";
import { withinLimits } from "./job-book.ts";
import type { StoredJob } from "./job-book.ts";

const jobs = (count: number, state: string, problem = "") => Array.from({ length: count }, () => ({ state, problem }) as StoredJob);

test("old jobs that are done go first, and a running one never goes", () => {
  const open = [...jobs(1, "incomplete"), ...jobs(1, "running")];
  expect(withinLimits([...jobs(60, "done"), ...open])).toEqual([...jobs(48, "done"), ...open]);
  const large = [...jobs(1, "done"), ...jobs(9, "incomplete", "x".repeat(100_000)), ...jobs(1, "running")];
  expect(withinLimits(large).map(({ state }) => state)).toEqual(["done", "incomplete", "incomplete", "running"]);
});
