/** A day or a moment on the command line. */
import { UsageError } from "./parse.ts";

/** A moment without a zone is in UTC, as those shown. Returns milliseconds since 1970. */
export function parseMoment(text: string): number {
  const [, day, time = "00:00", zone = "Z"] =
    /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))?(?: UTC|(Z|[+-]\d\d:\d\d))?$/.exec(text) ?? [];
  const timeMs = Date.parse(`${day}T${time}${zone}`);
  // Date.parse takes the 30th of February for a day in March.
  if (Number.isNaN(timeMs) || new Date(`${day}T00:00Z`).toISOString().slice(0, 10) !== day)
    throw new UsageError(`"${text}" is not a moment; expected a day such as 2026-03-01, or 2026-03-01T14:30 in UTC`);
  return Math.max(0, timeMs);
}
