/**
 * The file of a named key: one version in each line, the newest last. With it, a second site, a
 * restored cluster and `cfs decrypt` read the objects of that key.
 *
 * Invariant: a version is in the file before the cluster gets it, so no crash leaves objects whose
 * key exists only in the cluster.
 */
import { existsSync } from "node:fs";
import { mkdir, open } from "node:fs/promises";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { CfsError, decodeText, placeOf, readSmallFile, shownText, syncPath, UsageError } from "@cfs/core";

const linePrefix = "cfs-kms-";
const keyBytes = 32;

export function usualKeyFile(name: string, tenant: string): string {
  return join(homedir(), ".cfs", "kms-keys", `${`${tenant && `${tenant}@`}${name}`.replaceAll("/", "+")}.key`);
}

function secretOf(word: string): string | null {
  if (/^[A-Za-z0-9+/]{43}=$/.test(word)) return Buffer.from(word, "base64").toString("hex");
  return /^(?:cfs-kms-)?([0-9a-f]{64})$/i.exec(word)?.[1]?.toLowerCase() ?? null;
}

function secretsIn(bytes: Buffer, path: string): string[] {
  const words = decodeText(bytes, path).replaceAll(/#.*/g, "").split(/\s+/);
  const secrets = words.filter((word) => word !== "").map(secretOf);
  if (secrets.every((secret) => secret !== null)) return secrets;
  throw new CfsError("KEY_REJECTED", `${shownText(path)} is no key file`, {
    details: { next: `name a file with a key in each line: ${linePrefix} and 64 hex digits, or ${keyBytes} bytes in hex or base64` },
  });
}

/** In hexadecimal. `mayBeRaw`: clients keep a key of SSE-C as its 32 bytes. */
export function readKeyFile(path: string, mayBeRaw = false): string[] {
  const next = "name the file of the key with --key-file";
  if (!existsSync(path)) throw new CfsError("NOT_FOUND", `there is no key file ${shownText(path)}`, { details: { next } });
  const bytes = readSmallFile(path, "a key file");
  if (mayBeRaw && bytes.length >= keyBytes && /^(\r?\n)?$/.test(bytes.toString("latin1", keyBytes)))
    return [bytes.toString("hex", 0, keyBytes)];
  const secrets = secretsIn(bytes, path);
  if (secrets.length === 0) throw new CfsError("KEY_REJECTED", `${shownText(path)} has no key`, { details: { next } });
  return secrets;
}

/** Appends those that the file lacks, so that the last one ends it. It is durable on return. */
export async function addToKeyFile(path: string, secrets: readonly string[]): Promise<void> {
  if (placeOf(path).mount !== null) throw new UsageError(`${shownText(path)} is in cfs itself, and would be lost with the cluster`);
  const old = existsSync(path) ? readSmallFile(path, "a key file") : Buffer.alloc(0);
  const known = secretsIn(old, path);
  if (old.includes(0)) throw new UsageError(`${shownText(path)} is in UTF-16, so cfs cannot add to it`, "save it as UTF-8");
  const missing = secrets.filter((secret) => !known.includes(secret));
  if ((missing.at(-1) ?? known.at(-1)) !== secrets.at(-1)) missing.push(...secrets.slice(-1));
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await using file = await open(path, "a", 0o600);
  const gap = old.length === 0 || old.toString().endsWith("\n") ? "" : "\n";
  await file.appendFile(gap + missing.map((secret) => `${linePrefix}${secret}\n`).join(""));
  await file.sync();
  for (const directory of [dirname(path), dirname(dirname(path))]) await syncPath(directory).catch(unlessClosed);
}

/** A user may write below a directory that only its owner can read. */
function unlessClosed(reason: unknown): void {
  if (CfsError.from(reason).code !== "ACCESS_DENIED") throw reason;
}
