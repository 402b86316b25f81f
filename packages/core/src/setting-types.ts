/**
 * The types of the values in the table of settings.
 *
 * Invariant: `parse(format(value))` is the same value, so an exported file loses nothing.
 */
import { parseDuration } from "./typed-durations.ts";
import { parseCount, parseSize } from "./typed-numbers.ts";
import { oneOf, parseSwitch } from "./typed-values.ts";

export interface SettingType<Value> {
  /** The values that `has` accepts, for people. */
  readonly range: string;
  has(value: Value): boolean;
  /** Throws a UsageError. It does not check the range. */
  parse(text: string): Value;
  format(value: Value): string;
}

/** `units` has the preferred one first, and the last one fits every value. */
function amount(parse: (text: string) => number, units: readonly string[], min: string, max?: string): SettingType<number> {
  return {
    range: max === undefined ? `${min} or more` : `${min} to ${max}`,
    has: (value) => Number.isSafeInteger(value) && value >= parse(min) && (max === undefined || value <= parse(max)),
    parse,
    format: (value) => {
      for (const unit of units) {
        // Four years have one leap day.
        const count = Math.floor(value / (parse(`4${unit}`) / 4));
        if (count > 0 && parse(`${count}${unit}`) === value) return `${count}${unit}`;
      }
      return String(value);
    },
  };
}

export function bytes(min: string): SettingType<number> {
  return amount(parseSize, ["P", "T", "TB", "G", "GB", "M", "MB", "K", ""], min);
}

export function count(min: string, max?: string): SettingType<number> {
  return amount(parseCount, ["M", ""], min, max);
}

export function milliseconds(min: string, max: string): SettingType<number> {
  return amount(parseDuration, ["y", "d", "h", "m", "s", "ms"], min, max);
}

export function seconds(min: string, max: string, parseMs: (text: string) => number = parseDuration): SettingType<number> {
  return amount((text) => Math.ceil(parseMs(text) / 1000), ["y", "d", "h", "m", "s"], min, max);
}

export function choice<Word extends string>(words: readonly Word[]): SettingType<Word> {
  return { range: words.join(" or "), has: (word) => words.includes(word), parse: oneOf(words, "a choice"), format: (word) => word };
}

export const onOrOff: SettingType<boolean> = {
  range: "on or off",
  has: () => true,
  parse: parseSwitch,
  format: (isOn) => (isOn ? "on" : "off"),
};
