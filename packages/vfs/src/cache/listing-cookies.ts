/**
 * Cookies as programs get them, made of those in which a directory is sorted (namespace,
 * cookie.ts).
 *
 * A 32-bit program without large file support has 31 bits for where it is in a directory
 * (telldir(3)), and its C library fails a listing with EOVERFLOW when a cookie has more. So the
 * names are taken in 2^31 groups by the upper bits of their place. The last name of a group has the
 * number of the group as its cookie: "after all of this group". The others, one pair in 43
 * directories of ten thousand names, have a long one.
 *
 *     0 the start | 1 "." | 2 ".." | 3 to 2^31-1 after that group | from 2^31 on: after that place, plus 2^31
 *
 * Invariant: a cookie leads to the same place for as long as its name exists, whatever else comes
 * and goes.
 */
import { assert } from "@cfs/core";
import { firstNameCookie, nameHashMax } from "@cfs/namespace";

const groupPlaces = 0x20_0000;
const groupMax = 0x7fff_ffff;
const longBegin = 0x8000_0000;
const placeMax = nameHashMax + firstNameCookie;

function groupOf(place: number): number {
  return Math.min(groupMax, Math.max(firstNameCookie, Math.floor(place / groupPlaces)));
}

/** The place just before the group that `place` is in. */
export function endBefore(place: number): number {
  const group = groupOf(place);
  return group === firstNameCookie ? firstNameCookie - 1 : group * groupPlaces - 1;
}

/**
 * The cookie of a name at `place`; `next` is the place of the name that follows it, null when none
 * does.
 */
export function cookieOf(place: number, next: number | null): number {
  assert(place >= firstNameCookie && place <= placeMax, "a name has a place in its directory");
  const group = groupOf(place);
  if (next === null || groupOf(next) !== group) return group;
  // Of two names at one place the first leads before both: a listing cut between them shows one
  // twice rather than none.
  return longBegin + (next === place ? place - 1 : place);
}

/** The place behind which a listing goes on. */
export function placeAfter(cookie: number): number {
  if (cookie < firstNameCookie) return cookie;
  if (cookie >= longBegin) return cookie - longBegin;
  return cookie === groupMax ? placeMax : (cookie + 1) * groupPlaces - 1;
}
