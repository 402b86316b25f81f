/**
 * The master keys of a server, from a file or from the output of a command: one in each line, 32
 * bytes as hex or base64. Any of them opens a drive, and the last one wraps.
 *
 * Invariant: no message shows a part of that text, or the command, which may hold a password.
 */
import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { statSync } from "node:fs";
import { CfsError, readConfigText, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";

import { fromNodeError } from "../device/node-error.ts";

export type KeySource = { readonly file: string } | { readonly command: string };

export interface MasterKey {
  /** Names the key and tells nothing about it. */
  readonly id: string;
  readonly bytes: Buffer;
}

const keysMax = 64;
const outputCharsMax = 65_536;
const complaintCharsMax = 300;
const commandTimeoutMs = 30_000;

export function noKey(text: string, next: string): CfsError {
  return new CfsError("NO_KEY", text, { details: { next } });
}

export function sourceName(source: KeySource): string {
  return "file" in source ? `the key file ${source.file}` : "the output of --drive-key-command";
}

/** At least one. `name` is for messages. */
export function parseMasterKeys(text: string, name: string): MasterKey[] {
  const next = "a key is a line of 64 hex digits, or 32 bytes in base64; this prints a new one: openssl rand -hex 32";
  const keys: MasterKey[] = [];
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    const word = (line.split("#", 1)[0] ?? "").trim();
    if (word === "") continue;
    const isHex = /^[\da-f]{64}$/i.test(word);
    if (!isHex && !/^[\w+/-]{43}=?$/.test(word)) throw noKey(`line ${index + 1} of ${name} is not a key`, next);
    if (keys.length === keysMax) throw noKey(`${name} has more than ${keysMax} keys`, "remove those that no drive needs");
    const bytes = Buffer.from(word, isHex ? "hex" : "base64");
    keys.push({ id: createHmac("sha256", bytes).update("cfs key id").digest("hex").slice(0, 16), bytes });
  }
  if (keys.length === 0) throw noKey(`${name} has no key`, next);
  return keys;
}

export async function readMasterKeys(clock: Clock, source: KeySource): Promise<MasterKey[]> {
  return parseMasterKeys("file" in source ? textOf(source.file) : await outputOf(clock, source.command), sourceName(source));
}

function textOf(file: string): string {
  try {
    // A pipe could be read only once, and would block the server.
    if (!statSync(file).isFile()) throw new Error("it is not a regular file");
    return readConfigText(file, "a key file");
  } catch (reason) {
    if (/\/[\da-f]{64}$|[\w+/-]{43}=$/i.test(file))
      throw noKey("the key file cannot be read, and its name looks like a key", "write the key into a file, and name that file");
    const { text } = fromNodeError(reason, `the key file ${file} cannot be read`);
    throw noKey(text, "name a text file with the key that the user of the server may read, or use --drive-key-command");
  }
}

function outputOf(clock: Clock, command: string): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  // In a group of its own, so that its children end with it.
  const child = spawn("/bin/sh", ["-c", command], { stdio: ["ignore", "pipe", "pipe"], detached: true });
  let [output, complaint] = ["", ""];
  const fail = (what: string): void => {
    const said =
      complaint.trim() === ""
        ? ""
        : `: ${shownText(
            complaint
              .trim()
              .replaceAll(/[\w+/-]{43,}/g, "[redacted]")
              .slice(0, complaintCharsMax),
          )}`;
    reject(noKey(`--drive-key-command ${what}${said}`, "try the command as the user of the server; it must print the key"));
  };
  const stop = (what: string): void => {
    fail(what);
    for (const stream of [child.stdout, child.stderr]) stream.destroy();
    if (child.pid !== undefined && child.exitCode === null && child.signalCode === null) process.kill(-child.pid, "SIGKILL");
  };
  child.on("error", ({ message }) => fail(`did not start (${message})`));
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
    if (output.length > outputCharsMax) stop("has printed more than 64 KiB");
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => (complaint = (complaint + text).slice(0, outputCharsMax)));
  child.on("close", (code, signal) => (code === 0 ? resolve(output) : fail(`has ended with ${signal ?? `exit code ${code}`}`)));
  return promise.finally(clock.after(commandTimeoutMs, () => stop(`has not ended within ${commandTimeoutMs / 1000} s`)));
}
