/**
 * The directory of volumes without a cluster. One process uses it at a time.
 *
 *     volumes.json         what kind it is; written once
 *     lock                 the process that uses it has a lock on this file
 *     api.sock, nbd.sock   how commands reach that process, if it is a gateway
 *     data, map            the file back end
 *     log-N                the S3 back end
 */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { CfsError, shellWord } from "@cfs/core";
import type { Io } from "@cfs/storage";

export interface BucketChoice {
  readonly url: string;
  readonly endpoint?: string | undefined;
}

export interface DirectoryChoice {
  readonly directory: string;
  /** Needed only the first time. */
  readonly bucket: BucketChoice | null;
  readonly mayTakeOver: boolean;
  /** A command that only looks makes no directory. */
  readonly mayCreate: boolean;
}

export interface DirectorySettings {
  readonly format: number;
  readonly owner: string;
  readonly bucket: BucketChoice | null;
}

export const format = 1;
const settingsName = "volumes.json";

export function socketOf(directory: string, kind: "api" | "nbd"): { readonly path: string } {
  return { path: join(directory, `${kind}.sock`) };
}

/** Changes nothing in a directory that has other files. */
export function prepareDirectory({ directory, mayCreate, bucket }: DirectoryChoice): void {
  if (existsSync(join(directory, settingsName))) return;
  if (!mayCreate && bucket === null) {
    throw new CfsError("NOT_FOUND", `${directory} has no volumes that this user can read`, {
      details: { next: `check the path, or make one: cfs volume create NAME --size SIZE --dir ${shellWord(directory)}` },
    });
  }
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const names = readdirSync(directory);
  if (!names.includes(settingsName) && names.some((name) => !["lock", "lost+found", `${settingsName}.new`].includes(name)))
    throw new CfsError("NOT_EMPTY", `${directory} has other files`, { details: { next: "name an empty or a new directory" } });
}

/** Null for a new directory. Throws if the directory has other volumes than the chosen ones. */
export function readSettings({ directory, bucket }: DirectoryChoice): DirectorySettings | null {
  const path = join(directory, settingsName);
  if (!existsSync(path)) return null;
  const text = readFileSync(path, "utf8");
  let settings: DirectorySettings | null;
  try {
    settings = JSON.parse(text) as DirectorySettings | null;
  } catch (cause) {
    throw new CfsError("CORRUPT", `${path} is damaged`, { cause, details: { next: "restore it from a backup" } });
  }
  if (settings?.format !== format)
    throw new CfsError("NOT_SUPPORTED", `${path} has an unknown format`, { details: { next: "upgrade cfs" } });
  if (bucket === null) return settings;
  if (bucket.url === settings.bucket?.url) return { ...settings, bucket: bucket.endpoint === undefined ? settings.bucket : bucket };
  throw new CfsError("INVALID", `${directory} keeps its volumes in ${settings.bucket?.url ?? "a local file"}, not in ${bucket.url}`, {
    details: { next: "leave out --s3, or name another directory" },
  });
}

export async function writeSettings(io: Io, { directory, bucket }: DirectoryChoice): Promise<DirectorySettings> {
  const path = join(directory, settingsName);
  const settings = { format, owner: `${hostname()}:${directory} (${randomBytes(8).toString("hex")})`, bucket };
  writeFileSync(`${path}.new`, `${JSON.stringify(settings, null, 2)}\n`, { flush: true, mode: 0o600 });
  await io.rename(`${path}.new`, path);
  await io.syncDirectory(join(directory, ".."));
  return settings;
}
