import { expect, test } from "vitest";
import { fuseOptionsIn } from "./fuse-options.ts";

test("an option of FUSE takes effect, or is refused", () => {
  expect(fuseOptionsIn(["default_permissions, allow_other", "suid"])).toEqual(["default_permissions", "allow_other", "suid"]);
  expect(() => fuseOptionsIn(["allow_other,ro"])).toThrow("no option ro");
});
