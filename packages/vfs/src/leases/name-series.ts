/**
 * Guesses the next names of a program that numbers its files, as in `part-00017.dat`. Pure.
 *
 * It hears only the names that the mount has to ask for. So the distance between two of them shows
 * how many guesses were of use, and the next request names twice as many.
 */
import { nextNamesMax, RecentMap } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { nameBytesMax } from "@cfs/namespace";

/** Of names that differ only in one number. */
interface Series {
  last: number;
  step: number;
  /** The steps that it has made in a row, and those since the request before. */
  length: number;
  usedCount: number;
  guessedCount: number;
}

interface Counter {
  readonly series: Series;
  readonly before: string;
  readonly digits: string;
  readonly after: string;
}

/** Workers that take their numbers from one queue often make two equal steps by chance. */
const lengthMin = 3;
const guessedMin = 4;
/** Any of the last numbers in a name can be the counter. The others are ranks or dates. */
const countersMax = 3;
const seriesMax = 4_096;
/** After so many names that are like no earlier one, only the first of each such round count. */
const roundNames = 1_024;
const sampledNames = 128;

export class NameSeries {
  readonly #series: RecentMap<string, Series> = new RecentMap(seriesMax);
  #unlikeCount = 0;

  /** The mount asks for this name. Returns those that it likely needs next. */
  after(directory: InodeNumber, name: Name): Name[] {
    if (++this.#unlikeCount > roundNames && this.#unlikeCount % roundNames >= sampledNames) return [];
    let best: Counter | null = null;
    for (const { 0: digits, index } of [...name.matchAll(/\d{1,15}(?!\d)/g)].slice(-countersMax)) {
      const [before, after] = [name.slice(0, index), name.slice(index + digits.length)];
      const series = this.#advance(`${directory}/${before}/${after}`, Number(digits));
      if (series.length >= (best?.series.length ?? lengthMin)) best = { series, before, digits, after };
    }
    return best === null || best.series.usedCount === 0 ? [] : guess(best);
  }

  #advance(pattern: string, number: number): Series {
    const series = this.#series.get(pattern);
    if (series === undefined) return this.#series.set(pattern, { last: number, step: 0, length: 0, usedCount: 0, guessedCount: 0 });
    series.usedCount = 0;
    // A change asks again if its lookup has got the name only to read.
    if (number === series.last) return series;
    this.#unlikeCount = 0;
    const stepCount = (number - series.last) / series.step;
    if (Number.isInteger(stepCount) && stepCount >= 1 && stepCount <= series.guessedCount + 1) {
      series.usedCount = stepCount;
      // A program that is too slow for the last guesses begins anew.
      series.length = stepCount === 1 && series.guessedCount > 0 ? 0 : series.length + stepCount;
    } else [series.step, series.length] = [number - series.last, 1];
    [series.last, series.guessedCount] = [number, 0];
    return series;
  }
}

function guess({ series, before, digits, after }: Counter): Name[] {
  const count = Math.min(Math.max(guessedMin, 2 * series.usedCount), nextNamesMax);
  const width = digits.startsWith("0") ? digits.length : 0;
  const names: Name[] = [];
  for (let number = series.last + series.step; number >= 0 && names.length < count; number += series.step) {
    const name = before + String(number).padStart(width, "0") + after;
    if (name.length > nameBytesMax) break;
    names.push(name as Name);
  }
  series.guessedCount = names.length;
  return names;
}
