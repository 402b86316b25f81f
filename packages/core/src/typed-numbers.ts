/**
 * The sizes, rates, counts and ids that people type. They keep the invariant of typed-values.ts.
 */
import { UsageError } from "./typed-values.ts";

/** The digits of a number with the marks between them, as a part of a pattern. */
export const numberSource: string = String.raw`\d+(?:[.,_'’ \u00A0\u2009\u202F]\d+)*`;

const sizePattern = new RegExp(String.raw`^(${numberSource})\s*(?:([kmgtp])(ib?|b)?|i?b|bytes?)?$`, "i");
const countPattern = new RegExp(String.raw`^(${numberSource})\s*([kmg])?$`, "i");
/** The next number means "no id" to the kernel. */
const idMax = 0xffff_fffe;

/**
 * The digits of `number` in the form of JavaScript, or "NaN". One mark before three digits is a
 * decimal mark in some countries, and groups thousands in the others. So `text`, which contains the
 * number, is refused, unless that mark is `clearMark`.
 */
export function decimalOf(number: string, text: string, clearMark: "." | "," | null = null): string {
  const [, whole, mark, rest = ""] = /^([1-9]\d{0,2})([.,])(\d{3})$/.exec(number) ?? [];
  if (whole !== undefined) {
    if (mark === clearMark) return mark === "," ? whole + rest : number;
    const fraction = rest.endsWith("0") ? String(Number(`${whole}.${rest}`)) : `${whole}.${rest}0`;
    const [grouped, decimal] = [whole + rest, fraction].map((digits) => text.trim().replace(number, digits));
    throw new UsageError(`"${text}" has two readings; write ${grouped} or ${decimal}`);
  }
  if (/^\d+(?:[.,]\d+)?$/.test(number)) return number.replace(",", ".");
  const [, groups, separator = "", decimalMark, decimals = "0"] =
    /^([1-9]\d{0,2}(\D)\d{3}(?:\2\d{3})*)(?:([.,])(\d+))?$/.exec(number) ?? [];
  return groups === undefined || decimalMark === separator ? "NaN" : `${groups.replaceAll(separator, "")}.${decimals}`;
}

/** A small amount must not become 0, which often means "no limit". */
export function roundedAboveZero(amount: number): number {
  return amount > 0 ? Math.max(1, Math.round(amount)) : amount;
}

function bytesOf(size: string, text: string): number {
  const [, number, prefix = "", suffix = ""] = sizePattern.exec(size) ?? [];
  // cfs prints 1,234 MB/s, and nobody means a part of a byte.
  const isPrinted = prefix === "" || /^\d+,\d+ MB\/s$/.test(text.trim());
  // Eighths of a unit need three digits, and configurations of release 0.2.0 may have them.
  const isEighths = /\.(?:125|375|625|875)$/.test(number ?? "");
  const clearMark = isPrinted ? "," : isEighths ? "." : null;
  const amount = number === undefined ? Number.NaN : Number(decimalOf(number, text, clearMark));
  if (Number.isNaN(amount)) throw new UsageError(`"${text}" is not a size; expected a number with K, M, G or T, such as 256M or 1.5G`);
  const exponent = prefix === "" ? 0 : "kmgtp".indexOf(prefix.toLowerCase()) + 1;
  const bytes = roundedAboveZero(amount * (suffix.toLowerCase() === "b" ? 1000 : 1024) ** exponent);
  if (!Number.isSafeInteger(bytes)) throw new UsageError(`"${text}" is above the largest size, 8P`);
  return bytes;
}

/** 4096, 64K, 20Gi and 256MiB have binary units. 1MB is decimal. Returns bytes. */
export function parseSize(text: string): number {
  return bytesOf(text.trim(), text);
}

/**
 * A size, with or without "/s". Returns bytes per second. Networks are quoted in bits, so Gb and
 * mb/s are refused. In 50mb the small b says nothing, because all letters are small.
 */
export function parseRate(text: string): number {
  const word = text.trim();
  const size = word.replace(/(?:\s*\/\s*s(?:ec(?:ond)?)?|(?<=b|bit)ps)$/i, "");
  const [, number = "", prefix = "", unit] = /^(.*\d)\s*([kmgtpKMGTP]i?|)(b|[bB]its?|BITS?)$/s.exec(size) ?? [];
  if (unit === undefined || (unit === "b" && size === word && prefix === prefix.toLowerCase())) return bytesOf(size, text);
  const asBytes = `${number}${prefix.replace(/^./, (letter) => letter.toUpperCase())}B`;
  const eighth = bytesOf(asBytes, text) / 8;
  const asBits = eighth >= 1e6 ? `${Number((eighth / 1e6).toFixed(2))}MB` : `${Math.ceil(eighth)}B`;
  throw new UsageError(`"${text}" may mean bits; write ${asBytes}/s for bytes, or ${asBits}/s for so many bits`);
}

/** NaN for a text that is no whole number. */
function countOf(text: string): number {
  const [, number, unit = ""] = countPattern.exec(text.trim()) ?? [];
  if (number === undefined) return Number.NaN;
  const exponent = unit === "" ? 0 : 3 * ("kmg".indexOf(unit.toLowerCase()) + 1);
  const count = Number(`${decimalOf(number, text, unit === "" ? "," : null)}e${exponent}`);
  return Number.isSafeInteger(count) ? count : Number.NaN;
}

/** 5000, 5,000 or 5k. K, M and G are powers of 1,000 here. */
export function parseCount(text: string): number {
  const count = countOf(text);
  if (Number.isNaN(count)) throw new UsageError(`"${text}" is not a whole number, such as 5000, 5k or 50M`);
  return count;
}

function between(read: (text: string) => number, min: number, max: number): (text: string) => number {
  return (text) => {
    const number = read(text);
    if (!(number >= min && number <= max)) throw new UsageError(`"${text}" is not a whole number from ${min} to ${max}`);
    return number;
  };
}

/** A parser of counts from `min` to `max`. */
export function countBetween(min: number, max: number): (text: string) => number {
  return between(countOf, min, max);
}

/** A parser of numbers that name something, such as a server. They have nothing but digits. */
export function numberBetween(min: number, max: number): (text: string) => number {
  return between((text) => (/^\d+$/.test(text.trim()) ? Number(text) : Number.NaN), min, max);
}

/** The number of a user or a group. */
export const parseOwnerId: (text: string) => number = numberBetween(0, idMax);

/**
 * The id of a drive, a mount or a token, in any case. Some commands also take a name in its place,
 * such as the host DB01, so a text stays as it is unless it has the eight digits that lists show.
 */
export function parseHexId(text: string): string {
  return /^[\da-f]{8}[\da-f-]*$/i.test(text.trim()) ? text.trim().toLowerCase() : text;
}
