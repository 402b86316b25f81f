/** Each snapshot gets a time of its own. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test } from "vitest";
import { namedByTime } from "./names-by-time.ts";

test("snapshots of one second stay apart, and a clock that went back moves none", () => {
  const list = [59_100, 59_900, 60_000, 5_000].map((timeMs, cut) => ({ name: `s${cut}` as Name, cut, ino: rootInode, timeMs }));
  const times = ["00.59", "01.00", "01.01", "00.05"];
  expect(namedByTime(list).map(({ name }) => name)).toEqual(times.map((time) => `@GMT-1970.01.01-00.${time}`));
});
