/** The durations that people type. They keep the invariant of typed-values.ts. */
import { decimalOf, numberSource, roundedAboveZero } from "./typed-numbers.ts";
import { UsageError } from "./typed-values.ts";

/** Months and years have no fixed length, so they stay apart from the rest. */
interface Span {
  readonly ms: number;
  readonly months: number;
  readonly years: number;
}

const dayMs = 86_400_000;
const partPattern = new RegExp(String.raw`(${numberSource})\s*([a-zµμ]+)(?:\s*(?:,|and\b)\s*(?=\d)|\s*)|.+`, "gis");

const units: readonly (readonly [pattern: RegExp, field: keyof Span, factor: number])[] = [
  [/^[uµμ]s$/i, "ms", 0.001],
  [/^ms(?:ecs?)?$|^milliseconds?$/i, "ms", 1],
  [/^s(?:ec(?:ond)?s?)?$/i, "ms", 1_000],
  [/^m(?:in(?:ute)?s?)?$/i, "ms", 60_000],
  [/^h(?:(?:ou)?rs?)?$/i, "ms", 3_600_000],
  [/^d(?:ays?)?$/i, "ms", dayMs],
  [/^w(?:(?:ee)?ks?)?$/i, "ms", 7 * dayMs],
  [/^mo(?:n(?:th)?)?s?$/i, "months", 1],
  [/^y(?:(?:ea)?rs?)?$/i, "years", 1],
];

const textByWord: ReadonlyMap<string, string> = new Map([
  ["0", "0s"],
  ["hourly", "1h"],
  ["daily", "1d"],
  ["weekly", "1w"],
  ["monthly", "1mo"],
  ["quarterly", "3mo"],
  ["yearly", "1y"],
  ["annually", "1y"],
  ...["minute", "hour", "day", "week", "month", "year"].map((word) => [word, `1 ${word}`] as const),
]);

/** The most days that 0 to 11 months in a row can have. */
const longestDays: readonly number[] = [0, 31, 62, 92, 123, 153, 184, 215, 245, 276, 306, 337];

function notADuration(text: string): UsageError {
  return new UsageError(`"${text}" is not a duration; expected numbers with ms, s, m (minutes), h, d, w, mo or y, such as 10s or 1h30m`);
}

function spanOf(text: string): Span {
  const span = { ms: 0, months: 0, years: 0 };
  const parts = [...(textByWord.get(text.trim().toLowerCase()) ?? text.trim()).matchAll(partPattern)];
  if (parts.length === 0) throw notADuration(text);
  for (const [, number = "", name = ""] of parts) {
    // It is a month for systemd, and a minute for others.
    if (name === "M") throw new UsageError(`"${text}" has two readings; write ${number}min or ${number}mo`);
    const [, field, factor] = units.find(([pattern]) => pattern.test(name)) ?? [];
    if (field === undefined || factor === undefined) throw notADuration(text);
    // Programs print seconds with three decimals.
    span[field] += factor * Number(decimalOf(number, text, factor === 1_000 ? "." : null));
  }
  return span;
}

function totalMs(text: string, ms: number, days: number): number {
  const total = roundedAboveZero(ms + days * dayMs);
  if (!Number.isSafeInteger(total)) throw notADuration(text);
  return total;
}

/**
 * 500ms, 1h30m, 2 days, 6 months, daily, or 0. A year has 365 days, and months have their share of
 * it in whole days. Returns milliseconds.
 */
export function parseDuration(text: string): number {
  const { ms, months, years } = spanOf(text);
  return totalMs(text, ms, roundedAboveZero((months * 365) / 12) + years * 365);
}

/**
 * A duration for which something is promised to stay. Months and years get as many days as they can
 * have, so it never ends before the calendar says.
 */
export function parsePeriod(text: string): number {
  const span = spanOf(text);
  const years = span.years + Math.floor(span.months / 12);
  const monthDays = (longestDays[Math.floor(span.months % 12)] ?? Number.NaN) + (span.months % 1) * 31;
  return totalMs(text, span.ms, years * 365 + Math.ceil(years / 4) + monthDays);
}
