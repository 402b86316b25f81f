/**
 * The address of a bucket on the command line, and the file with its key.
 *
 * A key file has one key in each line, the newest one last. A new key is in the file before the
 * cluster gets it, so no crash leaves a bucket whose key nobody has.
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, open } from "node:fs/promises";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { createInterface } from "node:readline/promises";
import { CfsError, placeOf, readConfigText, syncPath } from "@cfs/core";
import { Option } from "commander";
import type { Command } from "commander";
import { confirm } from "../input/confirm.ts";
import { flag, parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";

const keyPattern = /^cfs-tier-[\da-f]{64}$/;

export interface BucketFlags {
  readonly s3Endpoint?: string;
  readonly keyFile?: string;
  readonly keySaved?: true;
}

export function parseBucket(text: string, lengthMax = 200): string {
  const url = text.trim().replace(/^S3:/, "s3:").replace(/\/+$/, "");
  if (/^s3:\/\/[\w.-]+(\/[\w@=+-][\w@=+.-]*)*$/.test(url) && url.length <= lengthMax) return url;
  throw new UsageError(`"${text}" names no bucket; expected s3://BUCKET/PREFIX, with letters, digits and . _ - in the prefix`);
}

export function parseEndpoint(text: string): string {
  if (/^https?:\/\/[^@]+$/.test(text) && URL.canParse(text)) return text;
  throw new UsageError("an endpoint is http://HOST:PORT or https://HOST, without credentials");
}

export function keyFileOption(): Option {
  return new Option("--key-file <file>", "the file with the key of the tier (default: a file in ~/.cfs/tier-keys)").argParser(
    flag(parsePath),
  );
}

export function endpointOption(): Option {
  return new Option("--s3-endpoint <url>", "another store than AWS, such as https://s3.example.org").argParser(flag(parseEndpoint));
}

export function withBucketFlags(command: Command): Command {
  return command.addOption(endpointOption()).addOption(keyFileOption());
}

export function keyFileOf(url: string, { keyFile }: BucketFlags): string {
  return resolve(keyFile ?? join(homedir(), ".cfs", "tier-keys", `${url.slice("s3://".length).replaceAll("/", "_")}.key`));
}

function keysIn(text: string, source: string): string[] {
  const keys = text.split(/\s+/).filter((word) => word !== "");
  if (keys.every((key) => keyPattern.test(key))) return keys;
  throw new CfsError("KEY_REJECTED", `${source} does not hold the key of a tier`, {
    details: { next: "name the key file, whose lines are cfs-tier- and 64 hex digits; for a new key, name a file that does not exist" },
  });
}

function readKeys(path: string): string[] {
  return existsSync(path) ? keysIn(readConfigText(path, "a key file"), path) : [];
}

export async function addKey(path: string): Promise<string> {
  if (placeOf(path).mount !== null) throw new UsageError(`${path} is in cfs itself, and would be lost with the cluster`);
  const isFirst = readKeys(path).length === 0;
  const key = `cfs-tier-${randomBytes(32).toString("hex")}`;
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await using file = await open(path, "a", 0o600);
  await file.appendFile(`${isFirst ? "" : "\n"}${key}\n`);
  await file.sync();
  await syncPath(dirname(path));
  return key;
}

/** The newest key of the file. Makes the file if there is none. */
export async function keyForNewTier(path: string): Promise<string> {
  return readKeys(path).at(-1) ?? addKey(path);
}

export function keyAdvice(path: string): string[] {
  return [
    `the key of the bucket is in ${path}`,
    `  copy this file to a safe place outside the cluster now: without it, nobody can restore anything`,
  ];
}

export const keySavedAdvice = "  the status warns until you then run: cfs admin tier set --key-saved";

/** The operator has named the place of the key, or has said that it has a second one. */
export function hasChosenPlace({ keyFile, keySaved }: BucketFlags): boolean {
  return keyFile !== undefined || keySaved === true;
}

/**
 * Before the bucket depends on a new key. Its usual file may lie on the machine whose loss the tier
 * covers, so a person must take the key first. False: a script must get it with the result.
 */
export async function handOverKey(key: string, flags: BucketFlags, ui: Ui): Promise<boolean> {
  if (hasChosenPlace(flags)) return true;
  if (!process.stdin.isTTY || !process.stderr.isTTY) return false;
  ui.note(`nobody can restore from the bucket without this key:`);
  ui.note(`  ${key}`);
  await confirm("have you saved it outside the cluster, for example in a password manager?", ui);
  return true;
}

/** From the key file, or from the person at the terminal. */
export async function keysForRestore(url: string, flags: BucketFlags, { signal }: Ui): Promise<string[]> {
  const path = keyFileOf(url, flags);
  const keys = readKeys(path);
  if (keys.length > 0) return keys;
  if (flags.keyFile !== undefined || !process.stdin.isTTY)
    throw new CfsError("NOT_FOUND", `the bucket is encrypted, and there is no key in ${path}`, {
      details: { next: "name the file that cfs wrote when the tier was set: --key-file FILE" },
    });
  using terminal = createInterface({ input: process.stdin, output: process.stderr, terminal: false });
  return keysIn(await terminal.question("the last line of the key file (cfs-tier-…): ", { signal }), "the answer");
}
