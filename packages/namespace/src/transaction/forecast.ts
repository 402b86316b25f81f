/**
 * Records as they will be after commands that have only been tried. The home of a chain plans on
 * them, and each other shard checks its own records in the same way.
 */
import type { InodeNumber } from "@cfs/core";
import type { Command } from "../commands.ts";
import type { RecordCopy } from "./record-copy.ts";
import { keyOf } from "./scratch-state.ts";
import type { RecordSource, ScratchState } from "./scratch-state.ts";

export class Forecast {
  readonly #present: RecordSource;
  readonly #changed: Map<string, RecordCopy> = new Map();
  /** False when a directory has moved between trees. Only its shard knows where it counts then. */
  isCertain = true;

  constructor(present: RecordSource) {
    this.#present = present;
  }

  readonly source: RecordSource = (wanted) => {
    if (wanted.kind !== "place") return this.#changed.get(keyOf(wanted)) ?? this.#present(wanted);
    const whole = this.#changed.get(keyOf({ kind: "inode", ino: wanted.ino, withInline: false }));
    return whole?.kind === "inode" ? { kind: "place", ino: wanted.ino, parent: whole.inode?.parent ?? 0 } : this.#present(wanted);
  };

  /** The command has succeeded on `scratch`, which is of no further use. */
  follow(command: Command, scratch: ScratchState): void {
    if (command.type === "makeNode") this.#enter(scratch, command.ino, command.parent, true);
    if (command.type === "rename") {
      this.#enter(scratch, scratch.dirent(command.newParent, command.newName)?.ino, command.newParent, false);
      this.#enter(scratch, scratch.dirent(command.parent, command.name)?.ino, command.parent, false);
    }
    const mayRemove = command.type === "unlink" || command.type === "rename";
    for (const copy of scratch.changes) {
      // If the session ends before the finish, an inode goes with its last name.
      const isGone = mayRemove && copy.kind === "inode" && copy.inode?.nlink === 0;
      this.#changed.set(keyOf(copy), isGone ? { ...copy, inode: null } : copy);
    }
  }

  /** A state without content does not follow trees, but copies are compared in theirs. */
  #enter(scratch: ScratchState, ino: InodeNumber | undefined, directory: InodeNumber, isNew: boolean): void {
    const [inode, tree] = [ino === undefined ? null : scratch.inode(ino), scratch.inode(directory)?.tree];
    if (inode === null || inode.tree === tree) return;
    if (isNew || inode.nlink === 1) inode.tree = tree;
    else if (inode.kind === "directory") this.isCertain = false;
  }
}
