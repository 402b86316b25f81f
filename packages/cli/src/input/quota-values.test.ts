/** What `cfs admin quota` takes as a user. */
import { expect, test } from "vitest";
import { ownerId, ownerNames } from "./quota-values.ts";

test("an owner is a number or a known name", async () => {
  const { signal } = new AbortController();
  expect([await ownerId("user", "root", signal), await ownerId("group", "4000", signal)]).toEqual([0, 4000]);
  for (const text of ["", "-1", "+0", "no such user"]) await expect(ownerId("user", text, signal)).rejects.toThrow(/knows no user/);
  await expect(ownerId("group", "4294967295", signal)).rejects.toThrow(/0 to 4294967294/);
  for (const kind of ["user", "group"] as const) expect([...(await ownerNames(kind, [4_000_000_123, 0], signal))]).toEqual([[0, "root"]]);
});
