/** No package of cfs uses all exports of the two libraries, so only this test misses them early. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { exportsOf } from "./declared-surface.ts";

test("raft-ts and membership export all that a release has exported", async () => {
  const present = new Set(await exportsOf(join(import.meta.dirname, "../..")));
  const released = globSync(join(import.meta.dirname, "*/surface.txt"))
    .flatMap((path) => readFileSync(path, "utf8").split("\n"))
    .filter((line) => line.startsWith("export "));
  expect(released).toContain("export membership Swim");
  expect(released.filter((line) => !present.has(line))).toEqual([]);
});
