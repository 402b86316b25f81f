/**
 * The values that people type in flags, variables and files.
 *
 * Invariant: an ordinary form gives the same result as the clean one. Every other text is a
 * UsageError that says what is expected. A text with two readings is refused with a spelling for
 * each. Each type has one reader, here or in a file `typed-*.ts` beside this one.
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

/**
 * For a limit or an interval that can be lifted: the words for "no limit" give `lifted`, and so
 * does 0. Tables show "-" for it.
 */
export function orNoLimit(parse: (text: string) => number, lifted = 0): (text: string) => number {
  const words = /^(?:none|off|no|false|never|unlimited|no[ -]?limit|inf(?:inity|inite)?|-|0)$/i;
  return (text) => (words.test(text.trim()) ? lifted : parse(text) || lifted);
}

/** For an amount of which 0 is the least, and not the most: "none" is 0, and "unlimited" is not. */
export function orNone(parse: (text: string) => number): (text: string) => number {
  return (text) => (/^(?:none|off|no)$/i.test(text.trim()) ? 0 : parse(text));
}

/** Both ends are in the form that `parse` reads. Without `max`, only `parse` has a limit. */
export function within(parse: (text: string) => number, min: string, max?: string): (text: string) => number {
  return (text) => {
    const value = parse(text);
    if (value >= parse(min) && (max === undefined || value <= parse(max))) return value;
    throw new UsageError(`"${text}" is out of range; say ${min} ${max === undefined ? "or more" : `to ${max}`}`);
  };
}

export function parseSwitch(text: string): boolean {
  if (/^(?:true|yes|on|1)$/i.test(text.trim())) return true;
  if (/^(?:false|no|off|0)$/i.test(text.trim())) return false;
  throw new UsageError(`"${text}" is neither true nor false; expected on, off, yes, no, true or false`);
}

/** A parser of one of these words, in any case. `what` is like "a log level". */
export function oneOf<Word extends string>(words: readonly Word[], what: string): (text: string) => Word {
  return (text) => {
    const word = words.find((one) => one === text.trim().toLowerCase());
    if (word === undefined) throw new UsageError(`"${text}" is not ${what}; expected ${words.join(", ")}`);
    return word;
  };
}

/** NAME=VALUE, such as rack=r7. */
export function parseLabel(text: string): string {
  if (/,\s*[\w.-]+=/.test(text)) throw new UsageError(`"${text}" has several labels; repeat --label, or write a list: [rack=r7, host=a]`);
  if (/^[!-<>-~]{1,32}=[!-~]{1,64}$/.test(text.trim())) return text.trim();
  throw new UsageError(`"${text}" is not a label; expected NAME=VALUE, such as rack=r7`);
}
