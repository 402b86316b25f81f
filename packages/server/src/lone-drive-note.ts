/**
 * `~/.cfs/CLUSTER/journal-NUMBER.json`: whether one drive alone has the last writes of the journal,
 * as { "loneDriveId": 32 hex or null, "driveIds": those in service then }. The other drives cannot
 * know it, because they were away.
 *
 * The note counts only while the drives name its home in their registry. So a start by another
 * user, or with another HOME, finds it too.
 *
 * Invariant: a note that counts is true or gone before the journal acknowledges a write on one
 * drive alone. A server that cannot keep this does not run.
 */
import { closeSync, fsyncSync, lstatSync, mkdirSync, openSync, readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { CfsError, shellWord } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { readRegistry, writeRegistry } from "@cfs/drives";
import type { OpenDrives } from "@cfs/drives";
import type { NodeOptions } from "./node-parts.ts";

const noteOf = (home: string, { clusterId, node }: OpenDrives): string => join(home, ".cfs", clusterId, `journal-${node}.json`);
const pathsOf = ({ list }: OpenDrives): string[] => list.map(({ path }) => path);

interface Note {
  readonly loneDriveId: string | null;
  readonly driveIds: readonly unknown[];
}

function readNote(path: string): Note | null {
  try {
    const { loneDriveId, driveIds } = JSON.parse(readFileSync(path, "utf8")) as Readonly<Record<string, unknown>>;
    return (loneDriveId === null || typeof loneDriveId === "string") && Array.isArray(driveIds) ? { loneDriveId, driveIds } : null;
  } catch {
    return null;
  }
}

/** The lone drive, or null for none. Undefined without a note that is true of these drives. */
export async function notedLoneDrive(drives: OpenDrives): Promise<string | null | undefined> {
  const registry = await readRegistry(pathsOf(drives), drives.nodeId);
  const note = registry?.noteHome === undefined ? null : readNote(noteOf(registry.noteHome, drives));
  if (note?.loneDriveId !== null) return note?.loneDriveId;
  // A drive that was away does not miss its successor, which has the second copy.
  return note.driveIds.every((id) => registry?.drives.some(({ driveId }) => driveId === id)) ? null : undefined;
}

function syncFolder(path: string): void {
  const folder = openSync(path, "r");
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}

/** Null when the note is durably gone, else the refusal to go on. It works on a full disk too. */
function tryRemove(note: string): CfsError | null {
  try {
    // A read-only disk refuses even to remove what it does not have.
    if (lstatSync(note, { throwIfNoEntry: false }) !== undefined) unlinkSync(note);
    syncFolder(dirname(note));
    return null;
  } catch (reason) {
    const { code } = reason as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return null;
    const text = `a drive is away, and ${note} cannot be changed (${code}), so a later boot could start without the last writes`;
    const next = `make ${shellWord(dirname(note))} writable for the user of this server, or bring back its drives; then start it again`;
    return new CfsError("IO", text, { cause: reason, details: { next } });
  }
}

/** Makes all drives name `wanted`, or no home if that fails. Returns what they name. */
async function moveNote(logger: Logger, drives: OpenDrives, named: readonly string[], wanted?: string): Promise<string | undefined> {
  const { nodeId, list, unusable } = drives;
  const members = list.map(({ driveId, path }) => ({ driveId, path, state: "member" as const }));
  const registry = (await readRegistry(pathsOf(drives), nodeId)) ?? { sequence: 0, nodeId, drives: members };
  let { sequence } = registry;
  const name = (noteHome: string | undefined): Promise<boolean> =>
    writeRegistry(pathsOf(drives), { ...registry, sequence: ++sequence, noteHome }, logger);
  for (const home of named) {
    const refusal = tryRemove(noteOf(home, drives));
    if (refusal === null) continue;
    // A note that stays does no harm once no drive names it.
    const isAway = ({ driveId, state }: (typeof registry.drives)[number]): boolean =>
      state === "member" && !members.some((one) => one.driveId === driveId);
    if (unusable.length > 0 || registry.drives.some(isAway)) throw refusal;
    if (await name(undefined)) return undefined;
    await name(home);
    throw refusal;
  }
  // A note that did not count may be wrong by now.
  const home = wanted !== undefined && tryRemove(noteOf(wanted, drives)) === null ? wanted : undefined;
  return (await name(home)) ? home : undefined;
}

/** One for each drive. */
function namedHomes(drives: OpenDrives): Promise<(string | undefined)[]> {
  return Promise.all(pathsOf(drives).map(async (path) => (await readRegistry([path], drives.nodeId))?.noteHome));
}

/** For a program that writes the journal and keeps no note. */
export async function withdrawNote(logger: Logger, drives: OpenDrives): Promise<void> {
  const named = (await namedHomes(drives)).filter((home) => home !== undefined);
  if (named.length > 0) await moveNote(logger, drives, named);
}

/** The hook for the journal. It blocks, so that no acknowledgement overtakes the note. */
export async function loneCopyNoter(
  logger: Logger,
  options: Pick<NodeOptions, "home" | "isUnattended">,
  drives: OpenDrives,
): Promise<(driveId: string | null) => void> {
  const [own, named] = [resolve(options.home), await namedHomes(drives)];
  // A start by hand keeps its own note true for the next boot.
  const wanted = options.isUnattended === true || named.includes(own) ? own : undefined;
  const old = named.filter((one) => one !== undefined);
  const home = named.every((one) => one === wanted) ? wanted : await moveNote(logger, drives, old, wanted);
  if (home === undefined) {
    if (wanted !== undefined || old.length > 0) logger.warn("the next boot needs all drives", { notKept: noteOf(old[0] ?? own, drives) });
    return () => undefined;
  }
  const note = noteOf(home, drives);
  return (loneDriveId) => {
    const [before, driveIds] = [readNote(note), drives.list.map(({ driveId }) => driveId)];
    if (before?.loneDriveId === loneDriveId && (loneDriveId !== null || driveIds.every((id) => before.driveIds.includes(id)))) return;
    const refusal = tryRemove(note);
    // While several drives have the writes, an old note can only hold up a boot.
    if (refusal !== null && loneDriveId !== null) throw refusal;
    try {
      mkdirSync(dirname(note), { recursive: true, mode: 0o700 });
      writeFileSync(note, `${JSON.stringify({ loneDriveId, driveIds })}\n`, { mode: 0o600, flush: true, flag: "wx" });
      syncFolder(dirname(note));
    } catch (reason) {
      logger.error("the drives with the last writes were not noted", { path: note, reason: CfsError.from(reason).text });
    }
  };
}
