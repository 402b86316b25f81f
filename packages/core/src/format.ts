/**
 * Numbers as people read them: sizes in binary units, rates, durations, counts. Machine output
 * (`--json`) never passes through here.
 */
import type { Progress } from "./progress.ts";

const binaryUnits = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"] as const;

/** Three significant digits: 0 B, 4.00 KiB, 12.3 MiB, 512 GiB. */
export function formatBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (Math.abs(value) >= 1023.5 && unit < binaryUnits.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 ? String(Math.round(value)) : threeDigits(value)} ${binaryUnits[unit] ?? "B"}`;
}

export function percent(part: number, whole: number): string {
  const share = whole > 0 ? (100 * part) / whole : 0;
  return share > 0 && share < 1 ? "< 1 %" : `${Math.round(share)} %`;
}

function threeDigits(value: number): string {
  const size = Math.abs(value);
  if (size < 9.995) return value.toFixed(2);
  return size < 99.95 ? value.toFixed(1) : value.toFixed(0);
}

/** 12,345,678 whatever the locale of the terminal. */
export function formatCount(count: number): string {
  const whole = Math.round(count);
  // The first use of a locale loads the tables of all, which takes a tenth of a short command.
  return Number.isSafeInteger(whole) ? String(whole).replace(/\B(?=(?:\d{3})+$)/g, ",") : whole.toLocaleString("en-US");
}

/** Decimal megabytes per second, as drives and networks are quoted: 1,234 MB/s. */
export function formatThroughput(bytesPerSecond: number): string {
  const megabytes = bytesPerSecond / 1e6;
  return `${megabytes < 100 ? threeDigits(megabytes) : formatCount(megabytes)} MB/s`;
}

/** 850 µs, 12.3 ms, 4.20 s. */
export function formatLatency(microseconds: number): string {
  if (microseconds < 999.5) return `${microseconds < 9.995 ? threeDigits(microseconds) : microseconds.toFixed(0)} µs`;
  if (microseconds < 999_500) return `${threeDigits(microseconds / 1e3)} ms`;
  return `${threeDigits(microseconds / 1e6)} s`;
}

/** The two largest units: 45 s, 3 min 20 s, 2 h 05 min, 3 d 4 h, 7 y, 1 y 35 d. */
export function formatDuration(seconds: number): string {
  const whole = Math.max(0, Math.round(seconds));
  if (whole < 60) return `${whole} s`;
  if (whole < 3_600) return `${Math.floor(whole / 60)} min ${pad(whole % 60)} s`;
  if (whole < 86_400) return `${Math.floor(whole / 3_600)} h ${pad(Math.floor((whole % 3_600) / 60))} min`;
  const days = Math.floor(whole / 86_400);
  if (days < 365) return `${days} d ${Math.floor((whole % 86_400) / 3_600)} h`;
  // Years have up to as many leap days as a period of retention gives them.
  const years = Math.floor((days + 1) / 365.25);
  const restDays = days - Math.ceil(years * 365.25);
  return restDays > 0 ? `${years} y ${restDays} d` : `${years} y`;
}

/** 1.00 GiB of 4.00 GiB at 50.0 MiB/s, about 1 min 01 s left. */
export function paceText({ doneBytes, totalBytes, bytesPerSecond, remainingMs }: Omit<Progress, "remainingBytes">): string {
  const pace = ` at ${formatBytes(bytesPerSecond)}/s, about ${formatDuration((remainingMs ?? 0) / 1000)} left`;
  return `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}${bytesPerSecond === 0 ? "" : pace}`;
}

/** A moment for people. It is in UTC, as in the names of snapshots. */
export function shownMoment(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}

function pad(value: number): string {
  return String(value).padStart(2, "0");
}

/** "1 file", "2,000 files". */
export function counted(count: number, word: string, several = `${word}s`): string {
  return `${formatCount(count)} ${count === 1 ? word : several}`;
}

/** One phase of a job: "fragments: 500 of 2,000, 100/s, about 15 s left". Unknown figures are 0. */
export function formatItemProgress(
  items: Readonly<{ phase: string } & Record<"doneCount" | "totalCount" | "countPerSecond" | "remainingMs", number>>,
): string {
  const { phase, doneCount, totalCount, countPerSecond, remainingMs } = items;
  const total = totalCount === 0 ? "" : ` of ${formatCount(totalCount)}`;
  const rate = countPerSecond === 0 ? "" : `, ${formatCount(countPerSecond)}/s`;
  return `${phase}: ${formatCount(doneCount)}${total}${rate}${remainingMs === 0 ? "" : `, about ${formatDuration(remainingMs / 1000)} left`}`;
}
