/** How every command begins: its name, `--json`, and examples at the end of its help. */
import { Command } from "commander";
import { exitCodes } from "../exit.ts";
import type { Ended } from "../program.ts";

export interface CommandText {
  readonly name: string;
  readonly description: string;
  /** Command lines with what they do, shown by `--help`. */
  readonly examples: readonly (readonly [line: string, meaning: string])[];
}

const exampleLines = new WeakMap<Command, readonly string[]>();

export function examplesOf(command: Command): readonly string[] {
  return exampleLines.get(command) ?? [];
}

export function newCommand({ name, description, examples }: CommandText): Command {
  const width = Math.max(...examples.map(([line]) => line.length));
  const lines = examples.map(([line, meaning]) => `  ${line.padEnd(width)}  ${meaning}`);
  const command = new Command(name);
  exampleLines.set(
    command,
    examples.map(([line]) => line),
  );
  return command
    .description(description)
    .helpOption("-h, --help", "show this help")
    .option("--json", "print the result as one JSON value")
    .addHelpText("after", `\nExamples:\n${lines.join("\n")}`);
}

/** Awaits a command that tells whether all is healthy, and sets the exit code by its answer. */
export async function exitByHealth(ended: Ended, isHealthy: Promise<boolean>): Promise<void> {
  if (!(await isHealthy)) ended.exitCode = exitCodes.unhealthy;
}
