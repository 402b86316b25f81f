/**
 * A draft is unfinished work of cfs: a file or a directory that gets its real name when it is
 * complete. A rename finishes it, and a removal drops it.
 *
 * Its name is its only mark. So a program can make one through every door, also `cfs sync` through
 * the kernel, and no crash leaves a draft without its mark, or a finished file with it.
 * Invariant: a draft is born with its name. No rename makes one of a user's file, so a service that
 * leaves drafts out loses nothing (docs/adr/0068-drafts.md).
 */
import { assert } from "./assert.ts";
import type { Name } from "./brand.ts";
import { bucketFolder } from "./own-folders.ts";

export type DraftKind = "clone" | "discard" | "restore" | "s3" | "site" | "sync";

/** For other languages too, so it uses only what all regular expressions have. */
export const draftNameSource = "\\.cfs-draft-(?:clone|discard|restore|s3|site|sync)-[0-9a-z-]{1,100}";
const draftPattern = new RegExp(`^${draftNameSource}$`);
const oldDraftPattern = /^\.cfs-(?:s3-new|sync-[\da-f]{24}|clone-\d+-\d+|site-[\da-z-]+)$/;

/** `id` has up to 100 small letters, digits and hyphens. */
export function draftName(kind: DraftKind, id: string): Name {
  const name = `.cfs-draft-${kind}-${id}`;
  assert(isDraftName(name), "the id of a draft has only small letters, digits and hyphens");
  return name as Name;
}

export function isDraftName(name: string): boolean {
  return name.startsWith(".cfs-") && draftPattern.test(name);
}

/**
 * Uploads in parts keep their place in a bucket, because gateways of release 0.2.0 must find them.
 * `directoryName` is the name of the directory that has the entry.
 */
export function isDraftIn(directoryName: string | undefined, name: string): boolean {
  return isDraftName(name) || (name === "uploads" && directoryName === bucketFolder);
}

/** Whether the path leads to a draft, or through one. */
export function isDraftPath(path: string): boolean {
  return path.includes(".cfs-") && path.split("/").some((name, at, names) => isDraftIn(names[at - 1], name));
}

/**
 * Release 0.2.0 names its unfinished files so. It also parks files of users under such names, so
 * they prove nothing: such a file is ordinary, except that no retention default locks it.
 */
export function isOldDraftName(name: string): boolean {
  return name.startsWith(".cfs-") && oldDraftPattern.test(name);
}
