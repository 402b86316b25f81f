/**
 * `~/.cfs/CLUSTER/server-NUMBER.json`: which directories of this machine were drives of a cluster.
 *
 * Drives that were replaced, or are not mounted, look like those of a first start. Without this
 * note the server would make a second file system there, at the address of the cluster's server.
 * The note is only a guard: a server runs without it.
 */
import { globSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { CfsError, shellWord } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { writePrivate } from "@cfs/drives";
import type { OpenDrives } from "@cfs/drives";

/** The notes that name one of the directories. */
function notesOn(home: string, data: readonly string[]): string[] {
  const folder = join(home, ".cfs");
  const names = data.map((path) => JSON.stringify(resolve(path)));
  const notes = globSync("*/server-*.json", { cwd: folder }).map((note) => join(folder, note));
  return notes.filter((note) => names.some((name) => textOf(note).includes(name)));
}

/** Empty for the note of another user, and for one that another server has just removed. */
function textOf(note: string): string {
  try {
    return readFileSync(note, "utf8");
  } catch {
    return "";
  }
}

/** The server that has last run on these directories. */
export function notedServer(home: string, data: readonly string[]): { readonly clusterId: string; readonly node: number } | null {
  const [note] = notesOn(home, data);
  return note === undefined ? null : { clusterId: basename(dirname(note)), node: Number(/\d+/.exec(basename(note))?.[0]) };
}

/** For empty directories that are about to get a new file system. */
export function mustNotBeOfCluster(home: string, data: readonly string[]): void {
  const [note] = notesOn(home, data);
  if (note === undefined) return;
  const step = "mount them; if they are new, join again: cfs setup join --help, or cfs server join --help";
  throw new CfsError("NOT_FOUND", "the drives hold no file system, but a server of a cluster has used these directories", {
    details: { next: `${step}; for a new file system: rm ${shellWord(note)}` },
  });
}

/** Replaces the notes of earlier servers on these directories. */
export async function noteCluster(logger: Logger, home: string, { clusterId, node, list }: OpenDrives): Promise<void> {
  const [folder, data] = [join(home, ".cfs", clusterId), list.map(({ path }) => path)];
  const note = join(folder, `server-${node}.json`);
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    await writePrivate(note, `${JSON.stringify({ data })}\n`);
    for (const old of notesOn(home, data)) if (old !== note) rmSync(old, { force: true });
  } catch (reason) {
    logger.warn("the drives of this server were not noted", { path: note, reason: CfsError.from(reason).message });
  }
}
