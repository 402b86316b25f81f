/**
 * Finds the commands that somebody meant by words which name none.
 *
 * A word fits a command if it, its singular or plural, or one of its meanings in `peerWords` names
 * a part of that command. The order of the words is free. The commands win that fit the most words,
 * and among them those that need the fewest further ones.
 *
 * Invariant: a guess runs only if it is the only one and changes nothing. All others are hints.
 */
import type { Command } from "commander";
import { peerWords } from "./peer-words.ts";
import { safeExample } from "./verbs.ts";

export interface Guess {
  readonly command: Command;
  /** The words behind `cfs`. */
  readonly path: readonly string[];
  /** How many of the typed words it explains. */
  readonly wordCount: number;
  /** What the command needs to do what the typed words mean. */
  readonly flags: string;
}

interface Match extends Guess {
  readonly lackingCount: number;
  /** The sum of the places that its meanings have in their lists. */
  readonly rank: number;
}

interface Term {
  readonly wordCount: number;
  readonly meanings: readonly { readonly names: readonly string[]; readonly flags: string }[];
}

const wordsMax = 6;
/** With more, the words say too little. */
const guessesMax = 4;
/** The commands with these names only look. */
const looking: ReadonlySet<string> = new Set("list show status describe ls info top space events figures versions dashboard".split(" "));

function meaningsOf(text: string): string[] {
  const forms = [text, text.replace(/s$/, ""), text.replace(/es$/, ""), text.replace(/ies$/, "y"), `${text}s`];
  return [...new Set([...forms.flatMap((form) => peerWords.get(form) ?? []), ...forms.filter((form) => /^[^ ]+$/.test(form))])];
}

function termsOf(args: readonly string[]): Term[] {
  const words = args.slice(0, wordsMax).map((word) => word.toLowerCase());
  const terms: Term[] = [];
  for (let at = 0; at < words.length && words[at]?.startsWith("-") === false;) {
    const ofPair = at + 1 < words.length ? meaningsOf(words.slice(at, at + 2).join(" ")) : [];
    const wordCount = ofPair.length > 0 ? 2 : 1;
    const meanings = (wordCount === 2 ? ofPair : meaningsOf(words[at] ?? "")).map((meaning) => {
      const [names = "", ...flags] = meaning.split(/ (?=--)/);
      return { names: names.match(/[^ ]+/g) ?? [], flags: flags.join(" ") };
    });
    terms.push({ wordCount, meanings });
    at += wordCount;
  }
  return terms;
}

/** Each command below `group`, with those that lead to it. */
function chainsBelow(group: Command): Command[][] {
  return group.commands.flatMap((child) => [[child], ...chainsBelow(child).map((chain) => [child, ...chain])]);
}

/** Null unless a word names the command itself. */
function matchOf(chain: readonly Command[], terms: readonly Term[]): Match | null {
  const partOf = (name: string): Command | undefined => chain.findLast((part) => part.name() === name || part.aliases().includes(name));
  const named = new Set<Command | undefined>();
  let [wordCount, rank, flags] = [0, 0, ""];
  for (const term of terms) {
    const place = term.meanings.findIndex(({ names }) => names.every(partOf));
    const meaning = term.meanings[place];
    if (meaning === undefined) break;
    for (const name of meaning.names) named.add(partOf(name));
    [wordCount, rank, flags] = [wordCount + term.wordCount, rank + place, flags || meaning.flags];
  }
  const command = chain.at(-1);
  if (command === undefined || !named.has(command)) return null;
  const lackingCount = chain.filter((part) => !named.has(part) && part.name() !== "admin").length;
  return { command, path: chain.map((part) => part.name()), wordCount, flags, lackingCount, rank };
}

/** The likeliest is the first. The first `knownCount` of `args` name a command as they are. */
export function guessesFor(program: Command, args: readonly string[], knownCount: number): Guess[] {
  const terms = termsOf(args);
  // For the same words, only a command that takes the next one as an argument is a better reading.
  const isBetter = ({ wordCount, lackingCount, command }: Match): boolean =>
    wordCount > knownCount || (wordCount === knownCount && lackingCount === 0 && command.registeredArguments.length > 0);
  const matches = chainsBelow(program)
    .flatMap((chain) => matchOf(chain, terms) ?? [])
    .filter(isBetter)
    .toSorted((one, two) => two.wordCount - one.wordCount || one.lackingCount - two.lackingCount || one.rank - two.rank);
  const best = matches.filter((one) => one.wordCount === matches[0]?.wordCount && one.lackingCount === matches[0].lackingCount);
  // Some commands exist with and without `admin`. The one at the typed level stays.
  const guesses = [...Map.groupBy(best, ({ path }) => path.join(" ").replace(/^admin /, "")).values()].flatMap((twins) =>
    twins.filter(({ path }) => twins.length === 1 || (path[0] === "admin") === args.includes("admin")),
  );
  return guesses.length > guessesMax ? [] : guesses;
}

export function onlyLooks({ command, flags }: Guess): boolean {
  return flags === "" && command.commands.length === 0 && looking.has(command.name());
}

/** It repeats no argument, because one can be a secret, or have the syntax of another program. */
export function hintFor(guesses: readonly Guess[]): string {
  const lines = guesses.map(({ command, path, flags }) => {
    const names = command.registeredArguments.map((one) => (one.required ? one.name().toUpperCase() : `[${one.name().toUpperCase()}]`));
    const verbs = path.join() === "admin" ? "--help" : command.commands.map((child) => child.name()).join("|");
    return ["cfs", ...path, names.join(" ") || verbs, flags].filter((part) => part !== "").join(" ");
  });
  const [only] = guesses.length === 1 ? guesses : [];
  const example = only?.flags === "" ? safeExample(only.command) : undefined;
  return `use: ${lines.join(", or ")}${example?.includes(" --") === true ? `; for example: ${example}` : ""}`;
}
