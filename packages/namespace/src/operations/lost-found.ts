/**
 * The directory in the root that keeps the data of late changes which conflict with the work of
 * other mounts. Like /tmp, it takes entries of all users, and nobody can remove those of others.
 */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Caller, MakeNode } from "../commands.ts";

/** The later names are for a root in which the first one is something else. */
export const lostFoundNames: readonly Name[] = ["lost+found", "lost+found.1", "lost+found.2"] as Name[];
export const lostFoundMode: number = 0o1777;
export const lostFoundOwner: Caller = { uid: 0, gid: 0, groups: null };

/** Every machine may send this one command as root. */
export function makesLostFound({ parent, name, kind, mode, umask, caller }: MakeNode): boolean {
  const isPlain = kind === "directory" && mode === lostFoundMode && umask === 0 && caller.uid === 0 && caller.gid === 0;
  return isPlain && parent === rootInode && name !== null && lostFoundNames.includes(name);
}
