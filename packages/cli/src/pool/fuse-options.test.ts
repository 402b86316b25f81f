import { expect, test } from "vitest";
import { allowsOthers } from "./fuse-options.ts";

test("an option of FUSE takes effect, or is refused", () => {
  expect([[], ["rw"], ["default_permissions, allow_other", "rw"]].map(allowsOthers)).toEqual([false, false, true]);
  expect(() => allowsOthers(["allow_other,ro"])).toThrow("no option ro");
});
