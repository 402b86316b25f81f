/**
 * Words of mount(8) for flags of a mount: `noexec`, `relatime`, `async` …
 *
 * Each speaks of one thing, and the last word about a thing counts. Source: mount(8),
 * "Filesystem-independent mount options".
 */
import { isOwnFlag, type MountFlag, mountFlags } from "@cfs/mount";
import { UsageError } from "../input/parse.ts";

type Subject = "execution" | "links" | "writes" | "names" | "access times" | "access times of directories" | "lazy times";

const subjectOf: ReadonlyMap<string, Subject> = new Map<string, Subject>([
  ["noexec", "execution"],
  ["exec", "execution"],
  ["nosymfollow", "links"],
  ["symfollow", "links"],
  ["sync", "writes"],
  ["async", "writes"],
  ["dirsync", "names"],
  ["noatime", "access times"],
  ["relatime", "access times"],
  ["strictatime", "access times"],
  ["atime", "access times"],
  ["norelatime", "access times"],
  ["nostrictatime", "access times"],
  ["nodiratime", "access times of directories"],
  ["diratime", "access times of directories"],
  ["lazytime", "lazy times"],
  ["nolazytime", "lazy times"],
]);

/** What was said so far, by subject. */
export class FlagWords {
  readonly #said = new Map<Subject, string>();

  /** False when it is none of these words. */
  say(word: string): boolean {
    const subject = subjectOf.get(word);
    if (subject === undefined) return false;
    // The newest goes last, as it was said.
    this.#said.delete(subject);
    this.#said.set(subject, word);
    return true;
  }

  get words(): readonly string[] {
    return [...this.#said.values()];
  }
}

/** The flags among the words; the others ask for what is the default. */
export function flagsAmong(words: readonly string[]): readonly MountFlag[] {
  return mountFlags.filter((flag) => words.includes(flag));
}

/** For `cfs mount -o`. */
export function parseFlagList(text: string): readonly MountFlag[] {
  const said = new FlagWords();
  for (const word of text.split(",")) {
    if (!said.say(word)) throw new UsageError(`"${word}" is no flag of a mount; there are ${mountFlags.join(", ")}`);
  }
  return flagsAmong(said.words);
}

/**
 * Words about a living mount that ask for something else than what it was mounted with, and that
 * only a new mount can have.
 */
export function fixedWords(words: readonly string[], flags: readonly MountFlag[]): readonly string[] {
  return words.filter((word) => {
    const subject = subjectOf.get(word);
    const wanted = flagsAmong([word]).find(isOwnFlag);
    const held = flags.find((flag) => isOwnFlag(flag) && subjectOf.get(flag) === subject);
    return wanted !== held;
  });
}
