/**
 * Decides whether an upgrade may read these old drives and write to these new ones. It changes
 * nothing.
 */
import { existsSync } from "node:fs";
import { readdir, readFile, realpath, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { CfsError, UsageError } from "@cfs/core";
import { z } from "zod";
import { markName, readMark } from "./unfinished-mark.ts";

const identityName = "identity.json";
const identityBytesMax = 65_536;
/** What the identities of all formats have in common. */
const identitySchema = z.object({ clusterId: z.string().regex(/^[0-9a-f]{32}$/) });

/** Names a directory by device and inode, which links and bind mounts do not change. */
export async function directoryKey(path: string): Promise<string> {
  const info = await stat(path, { bigint: true });
  if (!info.isDirectory()) throw new CfsError("NOT_DIRECTORY", `${path} is not a directory`);
  return `${info.dev}-${info.ino}`;
}

async function keysUpwards(path: string): Promise<string[]> {
  const key = await directoryKey(path);
  return path === "/" ? [key] : [key, ...(await keysUpwards(dirname(path)))];
}

export async function mustNotOverlap(drives: readonly string[]): Promise<void> {
  const places = await Promise.all(drives.map(async (path) => ({ path, keys: await keysUpwards(await realpath(path)) })));
  for (const outer of places) {
    const inner = places.find((place) => place !== outer && place.keys.includes(outer.keys[0] ?? ""));
    if (inner === undefined) continue;
    throw new UsageError(`${inner.path} and ${outer.path} overlap`, "give each old and each new drive a directory of its own");
  }
}

/** Null if the directory is no drive. */
async function fileSystemId(drive: string): Promise<string | null> {
  const path = join(drive, identityName);
  if (!existsSync(path)) return null;
  const info = await stat(path);
  const text = info.isFile() && info.size <= identityBytesMax ? await readFile(path, "utf8") : "";
  try {
    return identitySchema.parse(JSON.parse(text)).clusterId;
  } catch {
    const next = "restore this file; or leave this drive out, and add --degraded if it is an old one";
    throw new CfsError("CORRUPT", `${path} does not describe a drive`, { details: { next } });
  }
}

/** On empty directories the old program would make a new file system, with nothing to copy. */
export async function oldFileSystemId(drives: readonly string[]): Promise<string> {
  const ids = await Promise.all(drives.map(fileSystemId));
  const [first = null] = ids;
  if (first === null || ids.includes(null)) {
    throw new CfsError("NOT_FOUND", `${drives[ids.indexOf(null)]} has no ${identityName}, so it is no drive of cfs`, {
      details: { next: "mount the drive there, or correct --from" },
    });
  }
  const other = ids.findIndex((id) => id !== first);
  if (other !== -1) throw new UsageError(`${drives[0]} and ${drives[other]} belong to different file systems`, "correct --from");
  return first;
}

function notEmpty(drive: string, what: string): CfsError {
  return new CfsError("NOT_EMPTY", `${drive} ${what}`, { details: { next: "give --data empty directories" } });
}

export interface EarlierRuns {
  readonly isResumed: boolean;
  readonly hasDiffered: boolean;
}

/** Each new drive must be empty, or belong to an unfinished upgrade of the same old file system. */
export async function checkNewDrives(drives: readonly string[], oldId: string): Promise<EarlierRuns> {
  const found = await Promise.all(drives.map(async (path) => ({ path, id: await fileSystemId(path), mark: await readMark(path) })));
  const marked = found.filter(({ mark }) => mark !== null);
  for (const { path, id, mark } of found) {
    if (mark !== null) {
      if (mark.oldId !== oldId) throw notEmpty(path, "holds a part of the upgrade of another file system");
    } else if (id === null) {
      const name = (await readdir(path)).find((entry) => entry !== "lost+found" && entry !== markName);
      if (name !== undefined) throw notEmpty(path, `is not empty: it contains ${name}`);
    } else if (!marked.some((other) => other.id === id)) {
      // A kill at the very end leaves the mark on only some drives of a file system.
      throw notEmpty(path, "holds a file system already: another one, or that of a finished upgrade");
    }
  }
  return { isResumed: marked.length > 0, hasDiffered: marked.some(({ mark }) => mark?.hasDiffered === true) };
}
