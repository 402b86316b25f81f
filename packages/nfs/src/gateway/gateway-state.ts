/**
 * What a gateway keeps over a restart. The gateways of one user share the directory.
 *
 * "key" signs the handles of shared directories. "locks-PORT.json" lists the clients with locks
 * or open files. "verifiers-PORT" exists only after an orderly stop. For "held-PORT", see
 * held-record.ts.
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { link, mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { CfsError, syncPath } from "@cfs/core";
import { decodeFileRecord } from "../locks/file-record-format.ts";
import type { LockRecords } from "../locks/grace.ts";
import { nlmClientOf } from "../locks/status-monitor.ts";

export const keyBytes = 32;

/** Makes a directory that only this user may enter, and that survives a power cut. */
export async function makePrivateDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: 0o700 });
  for (let at = path; first !== undefined && at.length >= first.length; at = dirname(at)) await syncPath(dirname(at));
}

export async function writeWhole(path: string, content: string | Uint8Array, publish: typeof rename = rename): Promise<void> {
  const draft = `${path}.${process.pid}`;
  try {
    await writeFile(draft, content, { mode: 0o600, flush: true });
    await publish(draft, path);
    await syncPath(dirname(path));
  } finally {
    await rm(draft, { force: true });
  }
}

/** Reads a secret, and makes it first if it does not exist. */
export async function keyAt(path: string): Promise<Uint8Array> {
  if (!existsSync(path))
    await writeWhole(path, randomBytes(keyBytes), link).catch((reason: unknown) => existsSync(path) || Promise.reject(reason));
  const key = await readFile(path);
  if (key.length === keyBytes) return key;
  throw new CfsError("CORRUPT", `${path} is damaged`, { details: { next: "restore it; or delete it, and mount again on all clients" } });
}

export async function openLockRecords(directory: string, port: number): Promise<LockRecords> {
  const path = join(directory, `locks-${port}.json`);
  const earlier = existsSync(path) ? parseRecords(await readFile(path, "utf8"), path) : { startCount: 0, clients: [] };
  const startCount = earlier.startCount + 1;
  const save = (clients: readonly string[]): Promise<void> =>
    writeWhole(path, JSON.stringify({ startCount, clients }), rename).catch((reason: unknown) => Promise.reject(CfsError.from(reason)));
  // Without clients to notify, a gateway can start on a full disk.
  if (earlier.clients.some((key) => nlmClientOf(decodeFileRecord(key)?.client ?? key) !== null)) await save(earlier.clients);
  return { startCount, clients: earlier.clients, save };
}

function parseRecords(text: string, path: string): Omit<LockRecords, "save"> {
  try {
    const { startCount, clients } = JSON.parse(text) as LockRecords;
    if (!Number.isInteger(startCount)) throw new Error("it has no count");
    return { startCount, clients: clients.map(String) };
  } catch (cause) {
    throw new CfsError("CORRUPT", `${path} is damaged`, {
      cause,
      details: { next: "delete it; clients then lose the locks that they had" },
    });
  }
}
