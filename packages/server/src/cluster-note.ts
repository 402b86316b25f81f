/**
 * `~/.cfs/CLUSTER/server-NUMBER.json`: which directories of this machine are drives of a server, as
 * { "data": those in service, "registry": the text of their drives.json, "starts": the lists of
 * directories with which it was started, the newest first }.
 *
 * Drives that were replaced, or are not mounted, look like those of a first start. Without this
 * note the server would make a second file system there, at the address of the cluster's server.
 * And when all drives that the configuration names are gone, only the note leads to the new ones.
 */
import { existsSync, globSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { CfsError, Serial, shellWord, syncPath } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { parseRegistry, presentDrives, readRegistry, registryText, writePrivate } from "@cfs/drives";
import type { DriveRegistry, OpenDrives } from "@cfs/drives";
import { holdFileSystem, serviceHome } from "@cfs/trust";

interface Note {
  readonly path: string;
  readonly data: readonly unknown[];
  /** Release 0.5.0 wrote neither of these. */
  readonly registry: DriveRegistry | null;
  readonly starts: readonly unknown[];
}

/** A start by hand must not make the note forget the list of the configuration. */
const startsMax = 16;
const startOf = (data: readonly string[]): string => JSON.stringify(data.map((path) => resolve(path)).sort());
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

/** The start and the changes of the drives write the same file. */
const writes = new Serial();

/** Empty for the note of another user, and for one that another server has just removed. */
function readNote(path: string): Note {
  try {
    const { data, registry, starts } = JSON.parse(readFileSync(path, "utf8")) as Readonly<Record<string, unknown>>;
    return { path, data: listOf(data), starts: listOf(starts), registry: typeof registry === "string" ? parseRegistry(registry) : null };
  } catch {
    return { path, data: [], starts: [], registry: null };
  }
}

function notesIn(home: string): Note[] {
  const folder = join(home, ".cfs");
  return globSync("*/server-*.json", { cwd: folder }).map((note) => readNote(join(folder, note)));
}

const uses = (note: Note, data: readonly string[]): boolean => data.some((path) => note.data.includes(resolve(path)));

/** Root also sees those of the service, for the doctor and for rescues. */
function notesFor(home: string): Note[] {
  return [...new Set([home, ...(process.geteuid?.() === 0 ? [serviceHome] : [])])].flatMap(notesIn);
}

/** A server that uses one of the directories comes before one that has used it earlier. */
function noteOn(notes: readonly Note[], data: readonly string[]): Note | undefined {
  const knows = ({ registry }: Note): boolean => data.some((path) => registry?.drives.some((one) => one.path === resolve(path)));
  return notes.find((note) => uses(note, data)) ?? notes.find(knows);
}

/** The server that has last run on these directories. */
export function notedServer(home: string, data: readonly string[]): { readonly clusterId: string; readonly node: number } | null {
  const path = noteOn(notesIn(home), data)?.path;
  return path === undefined ? null : { clusterId: basename(dirname(path)), node: Number(/\d+/.exec(basename(path))?.[0]) };
}

/**
 * As `presentDrives`. Empty directories lead to a server only as the whole list of one of its
 * starts, because a removed drive may be meant for another server.
 */
export function presentDrivesOf(home: string, data: readonly string[]): Promise<string[]> {
  const note = noteOn(notesFor(home), data);
  const counts = holdFileSystem(data) || note?.starts.includes(startOf(data)) === true;
  return presentDrives(
    data.map((path) => resolve(path)),
    counts ? note?.registry : null,
  );
}

/** For empty directories that are about to get a new file system. */
export function mustNotBeOfCluster(home: string, data: readonly string[]): void {
  const note = noteOn(notesFor(home), data);
  if (note === undefined) return;
  const step = "mount them, or name the drives that have replaced them; if they are new, join again: cfs setup join --help";
  throw new CfsError("NOT_FOUND", "the drives hold no file system, but a server of a cluster has used these directories", {
    details: { next: `${step}, or cfs server join --help; for a new file system: rm ${shellWord(note.path)}` },
  });
}

const pathOf = (home: string, { clusterId, node }: OpenDrives): string => join(home, ".cfs", clusterId, `server-${node}.json`);

async function writeNote(logger: Logger, home: string, drives: OpenDrives, registry: DriveRegistry | null): Promise<void> {
  const [note, data] = [pathOf(home, drives), drives.list.map(({ path }) => path)];
  try {
    mkdirSync(dirname(note), { recursive: true, mode: 0o700 });
    const starts = [...new Set([startOf(drives.named), ...readNote(note).starts])].slice(0, startsMax);
    await writePrivate(note, `${JSON.stringify({ data, starts, ...(registry && { registry: registryText(registry) }) })}\n`);
    await syncPath(dirname(note));
    for (const old of notesIn(home)) if (old.path !== note && uses(old, data)) rmSync(old.path, { force: true });
  } catch (reason) {
    const next = "if you have replaced drives, name the new ones in the configuration";
    logger.warn("the drives of this server were not noted", { path: note, reason: CfsError.from(reason).message, next });
  }
}

/** Replaces the notes of earlier servers on these directories. */
export function noteCluster(logger: Logger, home: string, drives: OpenDrives): Promise<void> {
  const paths = drives.list.map(({ path }) => path);
  return writes.run(async () => writeNote(logger, home, drives, await readRegistry(paths, drives.nodeId)));
}

/** For each new registry. A server without a note gets one when its first drive has left. */
export async function noteDrives(logger: Logger, home: string, drives: OpenDrives, registry: DriveRegistry): Promise<void> {
  if (existsSync(pathOf(home, drives)) || registry.drives.some(({ state }) => state === "removed"))
    await writes.run(() => writeNote(logger, home, drives, registry));
}
