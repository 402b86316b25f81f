/**
 * Gives sibling commands the same verbs, and keeps hints away from commands that destroy something.
 *
 * Invariant: a verb becomes another name only for a command with its meaning, and a name that a
 * group has itself always wins.
 */
import type { Command } from "commander";
import { examplesOf } from "./commands/command.ts";

interface Family {
  /** What people type. */
  readonly words: readonly string[];
  /** They mean the first of these that the group has. */
  readonly meanings: readonly string[];
  /** Without it, all groups. */
  readonly groups?: readonly string[];
}

const families: readonly Family[] = [
  { words: ["list", "ls"], meanings: ["list", "status", "show"] },
  { words: ["show", "status", "describe", "info", "get"], meanings: ["show", "describe", "status", "list"] },
  { words: ["remove", "delete", "rm"], meanings: ["remove", "delete", "off"] },
  { words: ["create", "add"], meanings: ["create", "add", "set"] },
  { words: ["unmount"], meanings: ["umount"] },
  // Elsewhere, a client can be evicted or revoked, and only its administrator knows which is meant.
  { words: ["remove", "delete", "rm"], meanings: ["revoke"], groups: ["key", "token"] },
  { words: ["remove", "delete", "rm"], meanings: ["drain"], groups: ["pool"] },
  { words: ["remove", "delete", "rm"], meanings: ["unset"], groups: ["policy"] },
  { words: ["purge"], meanings: ["empty"], groups: ["trash"] },
  // To switch off sounds harmless, so it never means to remove a drive, a server or a snapshot.
  { words: ["off", "unset"], meanings: ["off", "remove"], groups: ["cache", "feed", "quota", "rate", "reduce", "retention", "trash"] },
];

/** Commands and flags that delete data, take access away, or cannot be undone. */
const destructive: ReadonlySet<string> = new Set(
  [
    "remove delete rm off unset purge empty drop discard revoke evict deny disconnect detach drain replace retire rollback release",
    "restore resolve promote take-back rotate rotate-key rebuild repair gather stop shutdown umount unmount sync",
    "--force --force-quorum --yes --delete --remove --repair --reset --take-over --snapshots --spread --existing --lazy",
    "--accept-old-drives --degraded --insecure --prune --stop apply",
  ].flatMap((line) => line.split(" ")),
);

const valueFlagsMax = 4;

/** A command that takes an argument itself gets none, because `show` could be a directory there. */
export function addSiblingVerbs(group: Command): void {
  if (group.registeredArguments.length > 0) return;
  const named = (word: string): Command | undefined => group.commands.find((one) => one.name() === word);
  for (const { words, meanings, groups } of families) {
    const meant = meanings.map(named).find((one) => one !== undefined);
    if (meant === undefined || groups?.includes(group.name()) === false) continue;
    const taken = new Set(group.commands.flatMap((one) => [one.name(), ...one.aliases()]));
    meant.aliases(words.filter((word) => !taken.has(word)));
  }
}

export function isVerb(word: string): boolean {
  return word === "set" || families.some(({ words }) => words.includes(word));
}

/**
 * An example of a command without subcommands. After an unknown `flag` it is one with that word,
 * also of a sibling. None shows a way to destroy something.
 */
export function safeExample(command: Command, flag = ""): string | undefined {
  if (command.commands.length > 0) return undefined;
  const { parent } = command;
  // The commands right below cfs and cfs admin have nothing in common.
  const siblings = !parent?.parent || parent.name() === "admin" ? [] : parent.commands;
  const safe = (one: Command): string[] => examplesOf(one).filter((line) => !line.split(" ").some((word) => destructive.has(word)));
  const hasWord = (line: string): boolean => line.split(" ").some((word) => word === `--${flag}` || word === flag);
  return (flag === "" ? undefined : [command, ...siblings].flatMap(safe).find(hasWord)) ?? safe(command)[0];
}

/** For a word too many: the flags that take a value in the examples of a command. */
export function valueFlags(command: Command): string[] {
  const names = new Set(examplesOf(command).flatMap((line) => line.split(" ")));
  const options = [...names].flatMap((name) =>
    command.options.filter(({ long, required }) => required && long === name && !destructive.has(name)),
  );
  return options.slice(0, valueFlagsMax).map(({ flags }) => flags.replace(/^-\w, /, ""));
}

/** Commander chooses its hints by spelling alone. `message` ends with them. */
export function withSafeHint(message: string, command: Command): string {
  return message.replace(/\s*\(Did you mean (?:one of )?([^?]*)\?\)$/, (_hint, list: string) => {
    const nameOf = (word: string): string => command.commands.find((one) => one.aliases().includes(word))?.name() ?? word;
    const safe = [...new Set(list.split(", ").map(nameOf))].filter((word) => !destructive.has(word));
    return safe.length === 0 ? "" : ` (Did you mean ${safe.join(" or ")}?)`;
  });
}
