/**
 * Where the data of conflicting late changes goes: /lost+found/TIME-uid-USER/NAME.
 *
 * Each redo makes a new directory for each user, which only that user may enter. So nothing becomes
 * readable that a private directory has protected, and nobody can prepare the place for others.
 * `shelter` and `makeFile` run inside a step, and may run again after they have stopped for a
 * missing record.
 */
import { CfsError, mayActAs } from "@cfs/core";
import type { IdRange, InodeNumber, Name } from "@cfs/core";
import { lostFoundMode, lostFoundNames, lostFoundOwner, nameBytesMax, setGid, setUid } from "@cfs/namespace";
import type { Caller, Inode, MakeNode } from "@cfs/namespace";
import type { PartialState } from "../cache/partial-state.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import type { SeenInode } from "../ports/basis.ts";
import type { Awaitable } from "../ports/vfs.ts";
import { textOf } from "./conflicts.ts";

export interface LostFoundParts {
  readonly state: PartialState;
  readonly commands: CommandRunner;
  /** The users and groups that this machine may act as. Default: all. */
  readonly ids?: IdRange | null;
}

/** A free name below lost+found. */
export interface Shelter {
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly path: string;
}

interface Directory {
  readonly ino: InodeNumber;
  readonly names: readonly Name[];
}

type NewEntry = Pick<MakeNode, "kind" | "mode" | "caller">;

export class LostFound {
  readonly #parts: LostFoundParts;
  /** By user. */
  readonly #directories: Map<number, Directory & { readonly parent: InodeNumber }> = new Map();

  constructor(parts: LostFoundParts) {
    this.#parts = parts;
  }

  /** A place for something that was called `name`. */
  shelter(name: Name, caller: Caller): Shelter {
    const { ino, names } = this.#directoryOf(caller);
    const free = this.#freeName(ino, name);
    return { parent: ino, name: free, path: `/${textOf([...names, free])}` };
  }

  /** As `shelter`, outside of a step. */
  find(name: Name, caller: Caller): Awaitable<Shelter> {
    const { commands } = this.#parts;
    return commands.change(() => commands.changing(() => this.shelter(name, caller)));
  }

  /** Those of the users. They must be empty. */
  async removeDirectories(): Promise<void> {
    const { commands } = this.#parts;
    for (const [uid, { parent, names }] of this.#directories) {
      const what = { type: "unlink", parent, name: names.at(-1) as Name, directory: true, caller: { uid, gid: 0, groups: null } } as const;
      await commands.change(() => commands.apply({ ...what, time: commands.now() }));
    }
  }

  /**
   * Makes an empty file with the owner and mode of `seen`, but without set-id bits: other users may
   * have written the bytes. It gets the slot of `ino`, so that it can share the data of that shard.
   */
  makeFile({ parent, name }: Shelter, ino: InodeNumber, seen: SeenInode | undefined, caller: Caller): InodeNumber {
    const { ids = null } = this.#parts;
    const { uid, gid, mode } = seen ?? { ...caller, mode: 0o600 };
    const mayOwn = ids === null || (mayActAs(ids, uid) && mayActAs(ids, gid));
    const owner = mayOwn ? { uid, gid, groups: null } : { ...caller, groups: null };
    return this.#make(parent, name, { kind: "file", mode: mode & ~(setUid | setGid), caller: owner }, ino);
  }

  #directoryOf({ uid, gid }: Caller): Directory {
    const known = this.#directories.get(uid);
    if (known !== undefined && (this.#parts.state.inode(known.ino)?.nlink ?? 0) > 0) return known;
    const top = this.#top();
    const time = new Date(this.#parts.commands.now().sec * 1000).toISOString().replaceAll(":", "-").replace(".000", "");
    const name = this.#freeName(top.ino, `${time}-uid-${uid}` as Name);
    const ino = this.#make(top.ino, name, { kind: "directory", mode: 0o700, caller: { uid, gid, groups: null } });
    const directory = { ino, parent: top.ino, names: [...top.names, name] };
    this.#directories.set(uid, directory);
    return directory;
  }

  #top(): Directory {
    const { state } = this.#parts;
    for (const name of lostFoundNames) {
      const dirent = state.dirent(state.root, name);
      if (dirent === null)
        return { ino: this.#make(state.root, name, { kind: "directory", mode: lostFoundMode, caller: lostFoundOwner }), names: [name] };
      if (this.#isUsable(state.inode(dirent.ino))) return { ino: dirent.ino, names: [name] };
    }
    throw new CfsError("EXISTS", `none of ${lostFoundNames.join(", ")} in the root is a directory of root with mode 1777`);
  }

  /** Root may keep it private, for example after a copy from ext4. Then only root can use it. */
  #isUsable(inode: Inode | null): boolean {
    if (inode?.kind !== "directory" || inode.uid !== 0 || inode.flags !== 0) return false;
    // It inherits set-group-id from the root.
    return (inode.mode & ~setGid) === lostFoundMode || ((this.#parts.ids ?? null) === null && (inode.mode & 0o022) === 0);
  }

  #freeName(parent: InodeNumber, wanted: Name): Name {
    for (let count = 1; ; count++) {
      const suffix = count === 1 ? "" : `.${count}`;
      const name = `${wanted.slice(0, nameBytesMax - suffix.length)}${suffix}` as Name;
      if (this.#parts.state.dirent(parent, name) === null) return name;
    }
  }

  #make(parent: InodeNumber, name: Name, entry: NewEntry, beside: InodeNumber = parent): InodeNumber {
    const { commands, state } = this.#parts;
    const rest = { type: "makeNode", parent, name, umask: 0, rdev: 0, target: null, time: commands.now() } as const;
    return commands.applyNew({ kind: entry.kind, parent: beside, name }, (ino) => {
      // In another slot than that of its directory, the new inode needs a lease of its own.
      if (beside !== parent) state.inode(ino);
      return { ...rest, ...entry, ino };
    });
  }
}
