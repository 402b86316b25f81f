/**
 * From the directories that a command line or a configuration names to the drives that the server
 * has now. Drives come and go while it runs, and nobody has to edit that list. It only reads.
 *
 * A removed drive keeps an old registry in which it is still a member. So only the newest registry
 * counts: of the named directories, of the drives that these lead to, and of the server's note.
 */
import { readFile } from "node:fs/promises";
import { readRegistry } from "./drive-registry.ts";
import type { DriveRegistry } from "./drive-registry.ts";

interface Named {
  readonly path: string;
  readonly nodeId?: unknown;
  readonly driveId?: unknown;
}

/** Whoever opens the drive checks its identity, and reports one that is damaged. */
async function namedAt(path: string): Promise<Named> {
  try {
    const { nodeId, driveId } = JSON.parse(await readFile(`${path}/identity.json`, "utf8")) as Omit<Named, "path">;
    return { path, nodeId, driveId };
  } catch {
    return { path };
  }
}

const membersOf = ({ drives }: DriveRegistry): DriveRegistry["drives"] => drives.filter(({ state }) => state === "member");

async function newestRegistry(paths: readonly string[], nodeId: string, noted: DriveRegistry | null): Promise<DriveRegistry | null> {
  const seen = new Set<string>();
  let newest = noted?.nodeId === nodeId ? noted : null;
  for (let next = paths; next.length > 0;) {
    const found = await readRegistry(next, nodeId);
    if (found !== null && found.sequence >= (newest?.sequence ?? 0)) newest = found;
    for (const path of next) seen.add(path);
    next = newest === null ? [] : membersOf(newest).flatMap(({ path }) => (seen.has(path) ? [] : path));
  }
  return newest;
}

/** For a directory without an identity: no other drive was seen there since. */
function isRemoved({ path, driveId }: Named, { drives }: DriveRegistry): boolean {
  const entries = drives.filter((entry) => (driveId === undefined ? entry.path === path : entry.driveId === driveId));
  return entries.length > 0 && entries.every(({ state }) => state === "removed");
}

/**
 * The named directories without those of removed drives, and then the drives that came later. The
 * paths are absolute. `noted` is a copy of the registry that lies on no drive.
 */
export async function presentDrives(paths: readonly string[], noted: DriveRegistry | null = null): Promise<string[]> {
  const named = await Promise.all(paths.map(namedAt));
  const isNoted = noted !== null && named.some((one) => isRemoved(one, noted));
  const nodeId = named.find((one) => one.nodeId !== undefined)?.nodeId ?? (isNoted ? noted.nodeId : null);
  const registry = typeof nodeId === "string" ? await newestRegistry(paths, nodeId, noted) : null;
  if (registry === null) return [...paths];
  const kept = named.filter((one) => !isRemoved(one, registry));
  const later = membersOf(registry).filter(({ driveId, path }) => !kept.some((one) => one.driveId === driveId || one.path === path));
  const found = await Promise.all(later.map(({ path }) => namedAt(path)));
  // The successors of all named drives are needed as those were, so a start names a missing one.
  const wanted = later.filter(({ driveId }, at) => kept.length === 0 || found[at]?.driveId === driveId);
  const present = new Set([...kept, ...wanted].map(({ path }) => path));
  return present.size === 0 ? [...paths] : [...present];
}
