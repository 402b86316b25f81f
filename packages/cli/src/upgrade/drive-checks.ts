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
const driveSchema = z.object({ driveId: z.string() });
const bookSchema = z.object({ drives: z.array(z.object({ driveId: z.string(), path: z.string(), state: z.string() })) });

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
  const missing = drives.find((path) => !existsSync(path));
  if (missing !== undefined)
    throw new CfsError("NOT_FOUND", `${missing} does not exist`, {
      details: { next: "mount the drive there, or make the directory with mkdir" },
    });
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

/** Null if the file is missing or damaged: the old server ignores it then. */
async function readHint<Hint>(path: string, schema: z.ZodType<Hint>): Promise<Hint | null> {
  try {
    const info = await stat(path);
    return info.isFile() && info.size <= identityBytesMax ? schema.parse(JSON.parse(await readFile(path, "utf8"))) : null;
  } catch {
    return null;
  }
}

/**
 * The old server also opens each drive that it finds at its last known path. Beside copies of the
 * other drives, that is an original, and the server would write to it.
 */
export async function mustNameAllDrives(drives: readonly string[]): Promise<void> {
  const idAt = async (drive: string): Promise<string | undefined> => (await readHint(join(drive, identityName), driveSchema))?.driveId;
  const named = new Set(await Promise.all(drives.map(idAt)));
  const books = await Promise.all(drives.map((drive) => readHint(join(drive, "drives.json"), bookSchema)));
  for (const { driveId, path, state } of books.flatMap((book) => book?.drives ?? [])) {
    if (state !== "member" || named.has(driveId) || (await idAt(path)) !== driveId) continue;
    throw new UsageError(
      `--from lacks the drive ${path}, and the old server would find and use it`,
      "add it to --from, or its copy if the others are copies; to do without it, unmount it and add --degraded",
    );
  }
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
