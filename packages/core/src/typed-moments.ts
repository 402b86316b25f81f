/**
 * The moments that people type or paste. They keep the invariant of typed-values.ts.
 *
 * Each form becomes ISO 8601 first, because Date.parse guesses at all others.
 */
import { parseDuration } from "./typed-durations.ts";
import { UsageError } from "./typed-values.ts";

export interface MomentOptions {
  /** For a flag that release 0.2.0 read in local time. Scripts rely on that. */
  readonly wasLocal?: boolean;
}

type Fields = Partial<Record<string, string>>;

const textLengthMax = 100;
const monthNames = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const weekday = String.raw`(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?`;
const month = String.raw`(?<month>${monthNames.join("|")})[a-z]*`;
const clock = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?(?: ?(?<half>[ap]m))?`;
const zone = String.raw`(?: ?(?<zone>(?:utc|gmt)?[+-]\d\d(?::?\d\d)?|[a-z]{1,5}))?`;
const time = String.raw`(?:(?:t|,? )${clock})?${zone}`;

const forms: readonly RegExp[] = [
  // cfs, stat, ls --full-time, git log --date=iso
  String.raw`(?<year>\d{4})[-/](?<month>\d\d?)[-/](?<day>\d\d?)${time}`,
  // The names of snapshots, and the compact form of ISO 8601.
  String.raw`(?<year>\d{4})-?(?<month>\d\d)-?(?<day>\d\d)[-t](?<hour>\d\d)(?<minute>\d\d)(?<second>\d\d)${zone}`,
  String.raw`(?<day>\d\d?)\.(?<month>\d\d?)\.(?<year>\d{4})${time}`,
  // Mail, HTTP, date -R
  String.raw`${weekday}(?<day>\d\d?) ${month} (?<year>\d{4})${time}`,
  String.raw`${weekday}${month} (?<day>\d\d?),? (?<year>\d{4})${time}`,
  // git log, and then date
  String.raw`${weekday}${month} (?<day>\d\d?) ${clock} (?<year>\d{4})${zone}`,
  String.raw`${weekday}${month} (?<day>\d\d?) ${clock}${zone} (?<year>\d{4})`,
].map((source) => new RegExp(`^${source}$`));

const twoDigits = (value: string | number = 0): string => String(value).padStart(2, "0");

function notAMoment(text: string): UsageError {
  const [, first = "", second = "", year] = /^(\d\d?)[/-](\d\d?)[/-](\d{4})\b/.exec(text.trim()) ?? [];
  if (year === undefined) return new UsageError(`"${text}" is not a moment; expected a day such as 2026-03-01, or 2026-03-01T14:30 in UTC`);
  const days = [`${twoDigits(first)}-${twoDigits(second)}`, `${twoDigits(second)}-${twoDigits(first)}`].filter((one) => one < "13");
  return new UsageError(
    `"${text}" needs its year first; write ${[...new Set(days)].map((one) => `${year}-${one}`).join(" or ") || "2026-03-01"}`,
  );
}

/** Without a zone. Null if the calendar has no such moment. */
function isoOf({ year, month: name = "", day, hour = "0", minute, second, fraction = "", half }: Fields): string | null {
  if (half !== undefined && Number(hour) > 12) return null;
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === "pm" ? 12 : 0);
  const date = `${year}-${twoDigits(monthNames.includes(name) ? monthNames.indexOf(name) + 1 : name)}-${twoDigits(day)}`;
  const iso = `${date}T${twoDigits(hours)}:${twoDigits(minute)}:${twoDigits(second)}`;
  // Date.parse takes the 30th of February for a day in March.
  if (new Date(`${date}T00:00Z`).toJSON()?.slice(0, 10) !== date || Number.isNaN(Date.parse(`${iso}Z`))) return null;
  return fraction === "" ? iso : `${iso}.${fraction.padEnd(3, "0").slice(0, 3)}`;
}

function offsetOf(name: string, text: string): string {
  if (["z", "utc", "gmt"].includes(name)) return "Z";
  const [, hours, minutes = "00"] = /([+-]\d\d):?(\d\d)?$/.exec(name) ?? [];
  if (hours !== undefined) return `${hours}:${minutes}`;
  throw new UsageError(`"${text}" is not a moment that is the same everywhere; write its zone as UTC, or as an offset such as +02:00`);
}

/** A moment without a zone is in UTC, as those that cfs shows. Returns milliseconds since 1970. */
export function parseMoment(text: string, { wasLocal = false }: MomentOptions = {}): number {
  const word = text.length > textLengthMax ? "" : text.trim().toLowerCase().replaceAll(/\s+/g, " ");
  if (/^@\d{1,11}(?:\.\d+)?$/.test(word)) return Math.floor(Number(word.slice(1)) * 1000);
  const fields: Fields | undefined = forms.map((form) => form.exec(word)?.groups).find((groups) => groups !== undefined);
  const iso = fields === undefined ? null : isoOf(fields);
  if (fields === undefined || iso === null) throw notAMoment(text);
  const isLocal = wasLocal && fields["zone"] === undefined && word.includes(":");
  const timeMs = Date.parse(isLocal ? iso : iso + offsetOf(fields["zone"] ?? "z", text));
  if (Number.isNaN(timeMs)) throw notAMoment(text);
  return Math.max(0, timeMs);
}

/** A moment, or a duration back from now, such as 2h or "3 days ago". */
export function parseMomentOrAge(text: string, nowMs: number, options: MomentOptions = {}): number {
  const word = text.trim();
  if (/^@|[:/]|\d-\d|\.\d+\.|\b\d{4}$|\dT\d/i.test(word)) return parseMoment(text, options);
  const backMs = /^now$/i.test(word) ? 0 : parseDuration(word.replace(/\s+ago$/i, ""));
  return Math.max(0, nowMs - backMs);
}
