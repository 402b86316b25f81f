/** Walks all groups of commands. No command runs: each line asks for help, or is wrong. */
import type { Command } from "commander";
import { expect, test } from "vitest";
import { commandTree, runCli } from "./program.ts";
import { everyCommand, memoryUi } from "./testing.ts";

const all = everyCommand(await commandTree());
const groups = all.filter(({ command }) => command.commands.length > 0 && command.registeredArguments.length === 0);

function meaningOf(group: Command, word: string): string | undefined {
  return group.commands.find((one) => one.name() === word || one.aliases().includes(word))?.name();
}

async function textOf(line: string): Promise<string> {
  const memory = memoryUi({});
  await runCli(line.split(" "), memory.parts);
  return memory.outText() + memory.errText();
}

test.each([[["list", "show", "status"]], [["remove", "delete", "rm"]], [["create", "add"]]])("a group with one of %j has all", (words) => {
  const having = groups.filter(({ command }) => words.some((word) => meaningOf(command, word) !== undefined));
  expect(having.length).toBeGreaterThan(10);
  for (const { path, command } of having) for (const word of words) expect(meaningOf(command, word), `${path} ${word}`).toBeDefined();
});

test("a verb that looks never changes anything, and off removes only settings", () => {
  const switchedOff: string[] = [];
  for (const { path, command } of groups) {
    for (const word of ["list", "ls", "show", "status", "info", "get", "describe"])
      expect(meaningOf(command, word) ?? word, `${path} ${word}`).toMatch(/^(?:list|ls|show|status|info|get|describe)$/);
    if (meaningOf(command, "off") !== undefined) switchedOff.push(command.name());
  }
  expect(switchedOff.toSorted()).toEqual(["cache", "feed", "quota", "rate", "reduce", "retention", "trash"]);
});

test.each([
  ["admin snapshot remove", "admin snapshot delete"],
  ["admin index show", "admin index status"],
  ["admin trash remove", "admin trash off"],
  ["admin key delete", "admin key revoke"],
  ["volume show", "volume describe"],
  ["pool remove", "pool drain"],
])("%s is %s", async (typed, meant) => {
  expect(await textOf(`${typed} --help`)).toMatch(new RegExp(`^Usage: cfs ${meant} \\[.*Other names: .*${typed.split(" ").at(-1)}`, "s"));
});

test("no slip of a word gets a hint at a command or flag that destroys something", async () => {
  const dangerous = /^(?:--)?(?:remove|delete|restore|empty|off|stop|revoke|evict|retire|drain|shutdown|force|yes|reset|repair|take-over)$/;
  const slips = all.flatMap(({ path, command }) => {
    const names = command.registeredArguments.length > 0 ? [] : command.commands.flatMap((one) => [one.name(), ...one.aliases()]);
    const words = [...names, ...command.options.map(({ long = "" }) => long)].filter((word) => dangerous.test(word));
    return words.map((word) => `${path} ${word}x`.trim());
  });
  expect(slips.length).toBeGreaterThan(60);
  for (const slip of slips) {
    const [, hint = ""] = /Did you mean (.*)\?/.exec(await textOf(slip)) ?? [];
    expect(
      hint.split(/ or |, |one of /).filter((word) => dangerous.test(word)),
      slip,
    ).toEqual([]);
  }
  expect(await textOf("admin drive lsit")).toContain("(Did you mean list?)");
  expect(await textOf("admin feed set --keep 0")).not.toContain("feed off");
});
