/** A directory that a repair makes, for the inodes that have lost their names. */
import { inodeNumber, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Moment } from "../commands.ts";
import { nameCame } from "../effects.ts";
import type { ContentState, State } from "../state/state.ts";
import { takeCounts } from "./inode-grants.ts";
import { addInode } from "./make-node.ts";

/** A new directory of root, in the slot of its parent. It inherits no ACL and no flags. */
export interface FolderMend {
  readonly kind: "folder";
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly mode: number;
  readonly time: Moment;
}

export function mendFolder(state: State, content: ContentState, { parent, name, mode, time }: FolderMend): void {
  const [above, superblock] = [state.inode(parent), content.superblock()];
  if (above?.kind !== "directory" || above.nlink === 0 || superblock === null || state.dirent(parent, name) !== null) return;
  const counts = takeCounts(content, superblock, 1);
  if (counts === null) return;
  const ino = inodeNumber(counts.begin, shardKeyOf(parent));
  if (state.inode(ino) !== null) return;
  const node = { ino, kind: "directory", mode, flags: 0, uid: 0, gid: 0, nlink: 2, rdev: 0, parent, target: null } as const;
  nameCame(state, addInode(state, node, time), above, name, { how: "found" });
  state.setDirent(parent, name, { ino, kind: "directory" });
  state.changeInode(above);
  above.entryCount += 1;
  above.nlink += 1;
}
