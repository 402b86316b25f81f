/** The warning that numbers run out. */
import { expect, test } from "vitest";
import { numberReasons } from "./number-health.ts";

test("it comes at three quarters, for each kind by itself", () => {
  expect(numberReasons({ inode: 0.75, snapshot: 0.74 })).toMatchObject([{ level: "warning", text: "75 % of all inode numbers are used" }]);
});
