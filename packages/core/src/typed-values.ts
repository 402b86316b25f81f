/**
 * The values that people type in flags, variables and files.
 *
 * Invariant: an ordinary form gives the same result as the clean one. Every other text is a
 * UsageError that says what is expected.
 */

/**
 * A word on the command line or in a file that means nothing here; the message says what is
 * expected.
 */
export class UsageError extends Error {
  override readonly name: string = "UsageError";
  /** What to do; empty where the message says it all. */
  readonly next: string;

  constructor(message: string, next = "") {
    super(message);
    this.next = next;
  }
}

/** 4096, 64K, 20Gi and 256MiB have binary units. 1MB is decimal. Returns bytes. */
export function parseSize(text: string): number {
  const [, digits, unit = "", suffix = ""] = /^(\d+(?:\.\d+)?)\s*(?:([kmgtp])(ib?|b)?|i?b)?$/i.exec(text.trim()) ?? [];
  if (digits === undefined) throw new UsageError(`"${text}" is not a size; expected a number with K, M, G or T, such as 256M or 1.5G`);
  const exponent = unit === "" ? 0 : "kmgtp".indexOf(unit.toLowerCase()) + 1;
  const bytes = Math.round(Number(digits) * (suffix.toLowerCase() === "b" ? 1000 : 1024) ** exponent);
  if (!Number.isSafeInteger(bytes)) throw new UsageError(`"${text}" is above the largest size, 8P`);
  return bytes;
}

/** A size, with or without "/s". Returns bytes per second. */
export function parseRate(text: string): number {
  if (/(?:b\/s|bps|bit(?:\/s)?)$/.test(text.trim()))
    throw new UsageError(`"${text}" may mean bits; expected bytes per second, such as 200MB/s`);
  return parseSize(text.trim().replace(/\/s$/i, ""));
}

const durationUnits: readonly (readonly [pattern: RegExp, ms: number])[] = [
  [/^ms$/i, 1],
  [/^s(?:ec(?:ond)?s?)?$/i, 1_000],
  // "M" is missing, because it is a month for systemd.
  [/^m$|^[Mm]in(?:ute)?s?$/, 60_000],
  [/^h(?:(?:ou)?rs?)?$/i, 3_600_000],
  [/^d(?:ays?)?$/i, 86_400_000],
  [/^w(?:eeks?)?$/i, 604_800_000],
  [/^y(?:(?:ea)?rs?)?$/i, 365 * 86_400_000],
];

/** 500ms, 10s, 1h30m, 2 days, 1w, 1y (365 days). Returns milliseconds. */
export function parseDuration(text: string): number {
  const parts = [...text.trim().matchAll(/(\d+(?:\.\d+)?)\s*([a-z]+)\s*|.+/gis)];
  const amounts = parts.map(([, digits, unit = ""]) => Number(digits) * (durationUnits.find(([one]) => one.test(unit))?.[1] ?? Number.NaN));
  const totalMs = Math.round(amounts.reduce((sum, ms) => sum + ms, 0));
  if (parts.length > 0 && Number.isSafeInteger(totalMs)) return totalMs;
  throw new UsageError(`"${text}" is not a duration; expected numbers with ms, s, m (minutes), h, d, w or y, such as 10s or 1h30m`);
}

export function parseSwitch(text: string): boolean {
  if (/^(?:true|yes|on|1)$/i.test(text.trim())) return true;
  if (/^(?:false|no|off|0)$/i.test(text.trim())) return false;
  throw new UsageError(`"${text}" is neither true nor false`);
}

/** A parser of one of these words, in any case. `what` is like "a log level". */
export function oneOf<Word extends string>(words: readonly Word[], what: string): (text: string) => Word {
  return (text) => {
    const word = words.find((one) => one === text.trim().toLowerCase());
    if (word === undefined) throw new UsageError(`"${text}" is not ${what}; expected ${words.join(", ")}`);
    return word;
  };
}

/** A parser of whole numbers from `min` to `max`. */
export function countBetween(min: number, max: number): (text: string) => number {
  return (text) => {
    const count = /^\d+$/.test(text.trim()) ? Number(text) : Number.NaN;
    if (!(count >= min && count <= max)) throw new UsageError(`"${text}" is not a whole number from ${min} to ${max}`);
    return count;
  };
}

/** NAME=VALUE, such as rack=r7. */
export function parseLabel(text: string): string {
  if (/,\s*[\w.-]+=/.test(text)) throw new UsageError(`"${text}" has several labels; repeat --label, or write a list: [rack=r7, host=a]`);
  if (/^[!-<>-~]{1,32}=[!-~]{1,64}$/.test(text.trim())) return text.trim();
  throw new UsageError(`"${text}" is not a label; expected NAME=VALUE, such as rack=r7`);
}
