/** What the pool keeps in its own directory on a data drive. */
import { randomBytes } from "node:crypto";
import { readdir, rm, rmdir } from "node:fs/promises";
import { type Body, ownDirectory } from "../catalog/body.ts";

/** A new place for a version of a file that differs from that of the pool. */
export function keptPath(root: string, body: Body): string {
  return `${root}/${ownDirectory}/changed-${body.id}-${randomBytes(4).toString("hex")}`;
}

/** Kept versions stay, because they may be somebody's only copy. This returns their paths. */
export async function removeOwnFiles(root: string): Promise<string[]> {
  const directory = `${root}/${ownDirectory}`;
  for (const name of ["files", "intent", "label"]) await rm(`${directory}/${name}`, { recursive: true, force: true });
  const kept = await readdir(directory);
  if (kept.length === 0) await rmdir(directory);
  return kept.map((name) => `${directory}/${name}`);
}
