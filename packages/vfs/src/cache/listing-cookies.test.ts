/** Cookies of listings: small, and leading to the next name. */
import { firstNameCookie, nameHashMax } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { cookieOf, endBefore, placeAfter } from "./listing-cookies.ts";

const last = nameHashMax + firstNameCookie;
/** Many in the same few groups, and at both ends. */
const places = fc.array(
  fc.oneof(
    fc.integer({ min: firstNameCookie, max: last }),
    fc.integer({ min: firstNameCookie, max: 0x100_0000 }),
    fc.integer({ min: last - 0x100_0000, max: last }),
  ),
  { minLength: 1, maxLength: 40 },
);

test("a listing that goes on at any cookie has exactly the names after it", () => {
  fc.assert(
    fc.property(places, (unsorted) => {
      const sorted = [...new Set(unsorted)].toSorted((a, b) => a - b);
      const cookies = sorted.map((place, index) => cookieOf(place, sorted[index + 1] ?? null));
      for (const [index, cookie] of cookies.entries()) {
        expect(cookie).toBeGreaterThanOrEqual(firstNameCookie);
        expect(sorted.filter((place) => place > placeAfter(cookie))).toEqual(sorted.slice(index + 1));
      }
      expect(new Set(cookies).size).toBe(cookies.length);
    }),
  );
});

test("names that are alone in their group fit the 31 bits of a 32-bit program", () => {
  const hash = 0x5_1234_5678_9abc;
  expect(cookieOf(hash, null)).toBeLessThan(2 ** 31);
  expect(cookieOf(hash, hash + 0x20_0000)).toBeLessThan(2 ** 31);
  expect(cookieOf(hash, hash + 1)).toBeGreaterThanOrEqual(2 ** 31);
  expect(cookieOf(last, null)).toBe(2 ** 31 - 1);
});

test("of two names at one place the first leads before both", () => {
  const place = 0x5_1234_5678_9abc;
  expect(placeAfter(cookieOf(place, place))).toBe(place - 1);
});

test("the end before a group is where the group before it ends", () => {
  const place = 0x5_1234_5678_9abc;
  expect(cookieOf(endBefore(place), place)).toBe(cookieOf(place, null) - 1);
  expect(placeAfter(cookieOf(endBefore(place), place))).toBe(endBefore(place));
  expect(endBefore(firstNameCookie)).toBe(2);
});
