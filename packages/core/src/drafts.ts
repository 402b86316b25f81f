/**
 * A draft is unfinished work of cfs: a file or a directory that gets its real name when it is
 * complete. A rename finishes it, and a removal drops it.
 *
 * Its name is its only mark. So a program can make one through every door, also `cfs sync` through
 * the kernel, and no crash leaves a draft without its mark, or a finished file with it.
 */
import { assert } from "./assert.ts";
import type { Name } from "./brand.ts";

export type DraftKind = "clone" | "restore" | "s3" | "site" | "sync";

const draftPattern = /^\.cfs-draft-(?:clone|restore|s3|site|sync)-[\da-z-]{1,100}$/;

/** `id` has up to 100 small letters, digits and hyphens. */
export function draftName(kind: DraftKind, id: string): Name {
  const name = `.cfs-draft-${kind}-${id}`;
  assert(isDraftName(name), "the id of a draft has only small letters, digits and hyphens");
  return name as Name;
}

export function isDraftName(name: string): boolean {
  return name.startsWith(".cfs-") && draftPattern.test(name);
}
