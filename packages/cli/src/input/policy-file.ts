/**
 * The YAML file of `cfs policy export` and `apply`: directories, each with its settings.
 *
 * Invariant: reading what was written gives the same paths and values, whatever the names are.
 */
import { normalize } from "node:path";
import type { PolicyDirectory, PolicyWish } from "@cfs/api";
import { CfsError, jsonText, parseSettings, UsageError } from "@cfs/core";
import { configText, parseYaml } from "./config-file.ts";
import { stdinText } from "./token-input.ts";

const directoriesMax = 10_000;
/** YAML needs a question mark before a key of more than 1,024 characters. */
const plainKeyCharsMax = 1_000;

export function policyLines(directories: readonly PolicyDirectory[]): string[] {
  if (directories.some(({ path }) => !path.startsWith("/")))
    throw new CfsError("NOT_PERMITTED", "a viewer sees no paths, and an export needs them", { details: { next: "ask an operator" } });
  const lines = directories.flatMap(({ path, settings, isDeleted }) => {
    const key = /^[\w./-]+$/.test(path) ? path : jsonText(path);
    const head = key.length > plainKeyCharsMax ? [`? ${key}`, ":"] : [`${key}:`];
    const own = [...head, ...settings.map(({ name, value }) => `  ${name}: ${value}`)];
    return isDeleted ? ["This directory is deleted:", ...own].map((line) => `# ${line}`) : own;
  });
  return directories.every(({ isDeleted }) => isDeleted) ? [...lines, "{}"] : lines;
}

function entriesOf(value: unknown): [string, unknown][] | null {
  return typeof value === "object" && value !== null && !Array.isArray(value) ? Object.entries(value) : null;
}

/** The file "-" is stdin. */
export async function readPolicyFile(file: string, signal: AbortSignal): Promise<PolicyWish[]> {
  return file === "-" ? parsePolicies(await stdinText("file of settings", signal, 1024), "stdin") : parsePolicies(configText(file), file);
}

export function parsePolicies(yaml: string, file: string): PolicyWish[] {
  if (yaml.trim() === "") throw new UsageError(`${file} is empty`, "check the command that wrote it; for no settings, write {}");
  // All values stay text, so that 1.000 and "on" mean what they mean on the command line.
  const { value, complain } = parseYaml(yaml, file, "see: cfs policy apply --help", { schema: "failsafe" });
  const directories = entriesOf(value) ?? complain([], "expected directories with their settings, such as /data: { trash: 7d }");
  if (directories.length > directoriesMax) complain([], `a file has ${directoriesMax} directories at most; split it`);
  return directories.map(([path, settings]) => {
    if (path === "directories") complain([], "this is the JSON of a list; export it without --json");
    if (!path.startsWith("/")) complain([path], "expected a path from the root of the file system; indent the settings below it");
    const set: string[] = [];
    for (const [name, text] of entriesOf(settings) ?? complain([path], "expected settings below it, such as trash: 7d")) {
      set.push(`${name}=${typeof text === "string" ? text : complain([path, name], "expected one value, as in quota.bytes: 10T")}`);
      try {
        parseSettings(set);
      } catch (reason) {
        if (!(reason instanceof UsageError)) throw reason;
        complain([path, name], reason.message.replace(`${name}: `, ""));
      }
    }
    return { path: normalize(path).replace(/(?<=.)\/$/s, ""), set, unset: [] };
  });
}
