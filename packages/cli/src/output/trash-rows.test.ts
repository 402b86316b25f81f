import { expect, test } from "vitest";
import { newestFirst, treeRows } from "./trash-rows.ts";

test("a tree has one row for each time that it was deleted, and what went earlier has its own", () => {
  const deleted = (path: string, sec: number) =>
    ({ path: path.replace(/\/$/, ""), kind: path.endsWith("/") ? "directory" : "file", sizeBytes: 10, deletedMs: sec * 1000 }) as const;
  const tree = (sec: number) => [deleted("/t/a/f", sec), deleted("/t/a/", sec + 4), deleted("/t/g", sec + 8), deleted("/t/", sec + 8)];
  const rows = treeRows([deleted("/t/lock", 1), ...tree(10), deleted("/other", 19), ...tree(20)].sort(newestFirst));
  expect(rows.map(({ item, insideCount, sizeBytes }) => `${item.path} ${insideCount} ${sizeBytes}`)).toEqual([
    "/t 3 20",
    "/other 0 10",
    "/t 3 20",
    "/t/lock 0 10",
  ]);
});
