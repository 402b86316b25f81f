import { expect, test } from "vitest";
import { firstUndoSnapshot } from "./restore-runs.ts";
import type { Run } from "./restore-runs.ts";

function run(state: Run["state"], undoSnapshot: string, target = "/data"): Run {
  return { state, undoSnapshot, target, request: { snapshot: "monday" } };
}

test("an undo goes back to before the first run, and not into an earlier restore", () => {
  const jobs = [
    run("done", "e"),
    run("done", "d", "/other"),
    run("repeated", "c"),
    run("repeated", ""),
    run("done", "b"),
    run("repeated", "a"),
  ];
  expect(jobs.map((job) => firstUndoSnapshot(job, jobs))).toEqual(["c", "d", "c", "", "a", "a"]);
});
