/**
 * A program that copies into live files must notice each change by others. A ctime alone does not
 * tell: clocks tick coarsely, and pages of a write-back cache arrive before their times. So the
 * program sets a ctime with a mark in the digits below the millisecond.
 *
 * Invariant: each write by others ends such a ctime (operations/file-content.ts).
 */
import type { Time } from "./vfs.ts";

const marks = ["seen", "busy", "done"] as const;
const firstMarkNs = 999_991;

export type CtimeMark = (typeof marks)[number];

export function markOf(nsec: number): CtimeMark | null {
  const index = (nsec % 1e6) - firstMarkNs;
  return index < 0 ? null : (marks[index] ?? null);
}

export function markedTime(timeMs: number, mark: CtimeMark): Time {
  const sec = Math.floor(timeMs / 1000);
  return { sec, nsec: (timeMs - sec * 1000) * 1e6 + firstMarkNs + marks.indexOf(mark) };
}
