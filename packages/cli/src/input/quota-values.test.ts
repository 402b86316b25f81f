/** What `cfs admin quota` takes as a number and as a user. */
import { expect, test } from "vitest";
import { ownerId, ownerNames, parseCount } from "./quota-values.ts";

test("a number of inodes is whole, and its units are decimal", () => {
  expect(["0", "7", "50M", "1.1k", "2G"].map(parseCount)).toEqual([0, 7, 50_000_000, 1_100, 2_000_000_000]);
  for (const text of ["", "-1", "1.5", "1e3", "5T", "1,000", "9".repeat(20)]) expect(() => parseCount(text)).toThrow(/not a number/);
});

test("an owner is a number or a known name", async () => {
  const { signal } = new AbortController();
  expect([await ownerId("user", "root", signal), await ownerId("group", "4000", signal)]).toEqual([0, 4000]);
  for (const text of ["", "-1", "+0", "no such user"]) await expect(ownerId("user", text, signal)).rejects.toThrow(/knows no user/);
  await expect(ownerId("group", "4294967295", signal)).rejects.toThrow(/largest/);
  for (const kind of ["user", "group"] as const) expect([...(await ownerNames(kind, [4_000_000_123, 0], signal))]).toEqual([[0, "root"]]);
});
