/** What the pool keeps in its own directory on a data drive. */
import { createHash, randomBytes } from "node:crypto";
import { createReadStream } from "node:fs";
import { constants, copyFile, readdir, rename, rm, rmdir } from "node:fs/promises";
import { syncPath } from "@cfs/core";
import { type Body, ownDirectory } from "../catalog/body.ts";

/** A new place for a version of a file that differs from that of the pool. */
export function keptPath(root: string, body: Body): string {
  return `${root}/${ownDirectory}/changed-${body.id}-${randomBytes(4).toString("hex")}`;
}

/**
 * Copies the file durably, and returns the path of the copy. Its name has a hash of the content,
 * so repairs that fail again and again do not fill the drive.
 */
export async function keepCopy(root: string, body: Body): Promise<string> {
  const draft = keptPath(root, body);
  try {
    await copyFile(`${root}/${body.path}`, draft, constants.COPYFILE_FICLONE);
    const hash = createHash("sha256");
    for await (const chunk of createReadStream(draft)) hash.update(chunk as Buffer);
    const copy = `${root}/${ownDirectory}/changed-${body.id}-${hash.digest("hex").slice(0, 16)}`;
    await syncPath(draft);
    await rename(draft, copy);
    await syncPath(`${root}/${ownDirectory}`);
    return copy;
  } finally {
    await rm(draft, { force: true });
  }
}

/** Kept versions stay, because they may be somebody's only copy. This returns their paths. */
export async function removeOwnFiles(root: string): Promise<string[]> {
  const directory = `${root}/${ownDirectory}`;
  for (const name of ["files", "intent", "label"]) await rm(`${directory}/${name}`, { recursive: true, force: true });
  const kept = await readdir(directory);
  if (kept.length === 0) await rmdir(directory);
  return kept.map((name) => `${directory}/${name}`);
}
