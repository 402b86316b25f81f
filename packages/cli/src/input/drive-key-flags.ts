/** The flags that say where the master key of encrypted drives comes from. */
import { resolve } from "node:path";
import { shellWord } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import type { Command } from "commander";
import { flag, parsePath, UsageError } from "./parse.ts";

export interface DriveKeyFlags {
  readonly driveKeyFile?: string | undefined;
  readonly driveKeyCommand?: string | undefined;
}

const commandCharsMax = 4096;

export function parseKeyCommand(text: string): string {
  if (text.trim() !== "" && text.length <= commandCharsMax && !text.includes("\0")) return text;
  throw new UsageError(`a key command is a shell command of 1 to ${commandCharsMax} characters`);
}

function parseKeyFile(text: string): string {
  if (text === "") throw new UsageError("--drive-key-file needs a file, not an empty text");
  return resolve(parsePath(text));
}

export function withDriveKeyFlags(
  command: Command,
  purpose = "encrypt the drives, for good, with the key in this file; a lost key is lost data",
): Command {
  return command
    .option("--drive-key-file <file>", purpose, flag(parseKeyFile))
    .option("--drive-key-command <command>", "the same with the key that this shell command prints", flag(parseKeyCommand));
}

/** `inFile` resolves a path of the configuration file. */
export function driveKeyOf(
  { driveKeyFile: file, driveKeyCommand: command }: DriveKeyFlags,
  inFile: (text: string) => string = resolve,
): ServerOptions["driveKey"] {
  if (file !== undefined && command !== undefined)
    throw new UsageError("the key of the drives comes from a file or from a command, not from both");
  if (file !== undefined) return { file: inFile(file) };
  return command === undefined ? undefined : { command };
}

/** For a command line that cfs prints. It leaves out the command, which may hold a password. */
export function driveWords({ data, driveKey }: Pick<ServerOptions, "data" | "driveKey">): string {
  const words = data.map((path) => `--data ${shellWord(path)}`);
  if (driveKey !== undefined)
    words.push("file" in driveKey ? `--drive-key-file ${shellWord(driveKey.file)}` : "--drive-key-command COMMAND");
  return words.join(" ");
}
