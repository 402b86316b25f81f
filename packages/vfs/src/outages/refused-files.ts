/**
 * Which files a list of refused changes has made or filled, and with which names and rights they
 * end (docs/internals/outages.md). refused-changes.ts writes them below lost+found.
 *
 * The list is a piece of the history of a mount: it can name inodes that it has not made, and a
 * server may have applied any part of it.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { makesLostFound, renameExchange } from "@cfs/namespace";
import type { Caller, ClientCommand, MakeNode, Moment, Rename, SetAttributes } from "@cfs/namespace";
import type { SeenInode } from "../ports/basis.ts";
import type { RefusedChange } from "../ports/remote.ts";

interface Named {
  readonly parent: InodeNumber;
  readonly name: Name;
}

export interface RefusedFile {
  readonly ino: InodeNumber;
  /** Null for a file that was there before. */
  readonly made: MakeNode | null;
  /** Who has made or filled it. */
  readonly user: Caller;
  /** Those that the changes have given it. */
  readonly names: readonly Named[];
  uid: number;
  gid: number;
  mode: number;
  mtime: Moment;
}

/** With id-mapped mounts, the kernel names the caller only when it makes an inode. */
export const unknownId = 0xffff_ffff;

/** The inode whose bytes or attributes the command changes; 0 for none. */
export function targetOf(command: ClientCommand): InodeNumber | 0 {
  return command.type === "copyRange" ? command.target : "ino" in command ? command.ino : 0;
}

/** Whether a program would lose more than a name or an attribute with it. */
export function bringsData(command: ClientCommand): boolean {
  if (command.type === "makeNode") return ["file", "directory", "symlink"].includes(command.kind) && !isLostFound(command);
  if (command.type === "setXattr") return command.value !== null && command.name.startsWith("user.");
  return command.type === "copyRange" || (command.type === "write" && !command.spill);
}

/** Also that of a tenant. */
export function isLostFound(command: MakeNode): boolean {
  return makesLostFound({ ...command, parent: rootInode });
}

export class RefusedFiles {
  readonly #files: Map<InodeNumber, RefusedFile> = new Map();
  readonly #names: Map<InodeNumber, Named[]> = new Map();
  /** By parent and name. */
  readonly #inodes: Map<string, InodeNumber> = new Map();
  /** Sources and targets of copies. */
  readonly copied: Set<InodeNumber> = new Set();

  constructor(changes: readonly RefusedChange[]) {
    for (const change of changes) this.#take(change);
  }

  /** Without those that the changes have made and deleted again, unless a copy needs them. */
  get list(): RefusedFile[] {
    return [...this.#files.values()].filter(({ ino, made, names }) => made === null || names.length > 0 || this.copied.has(ino));
  }

  #take({ command, basis }: RefusedChange): void {
    const ino = targetOf(command);
    if (ino !== 0 && bringsData(command) && !this.#files.has(ino) && command.type !== "reap")
      this.#add(
        ino,
        command,
        basis?.inodes.find((seen) => seen.ino === ino),
      );
    const file = ino === 0 ? undefined : this.#files.get(ino);
    if (command.type === "makeNode" || command.type === "link") {
      if (command.name !== null) this.#name(command.ino, { parent: command.parent, name: command.name });
    } else if (command.type === "unlink") this.#unname(command);
    else if (command.type === "rename") this.#rename(command, basis?.named ?? 0);
    else if (command.type === "copyRange") this.copied.add(command.source).add(command.target);
    if (file === undefined) return;
    if (command.type === "setAttributes") setAttributes(file, command);
    else if (command.type === "copyRange" || (command.type === "write" && command.setTimes)) file.mtime = command.time;
  }

  #add(ino: InodeNumber, command: Exclude<ClientCommand, { type: "reap" }>, seen: SeenInode | undefined): void {
    const made = command.type === "makeNode" ? command : null;
    const { uid, gid } = command.caller.uid === unknownId ? (seen ?? { uid: 0, gid: 0 }) : command.caller;
    const rights = made === null ? (seen ?? { uid, gid, mode: 0o600 }) : { uid, gid, mode: made.mode & ~made.umask };
    const [user, names] = [{ uid, gid, groups: null }, this.#namesOf(ino)];
    this.#files.set(ino, { ino, made, user, names, uid: rights.uid, gid: rights.gid, mode: rights.mode, mtime: command.time });
  }

  #namesOf(ino: InodeNumber): Named[] {
    if (!this.#names.has(ino)) this.#names.set(ino, []);
    return this.#names.get(ino) as Named[];
  }

  #name(ino: InodeNumber, named: Named): void {
    this.#namesOf(ino).push(named);
    this.#inodes.set(`${named.parent}/${named.name}`, ino);
  }

  /** Returns the inode that had the name, if the changes tell. */
  #unname({ parent, name }: Named): InodeNumber | 0 {
    const ino = this.#inodes.get(`${parent}/${name}`);
    if (ino === undefined) return 0;
    const names = this.#namesOf(ino);
    const at = names.findIndex((one) => one.parent === parent && one.name === name);
    names.splice(at, 1);
    this.#inodes.delete(`${parent}/${name}`);
    return ino;
  }

  #rename({ parent, name, newParent, newName, flags }: Rename, named: InodeNumber | 0): void {
    const [from, to] = [
      { parent, name },
      { parent: newParent, name: newName },
    ];
    const [ino, replaced] = [this.#unname(from) || named, this.#unname(to)];
    if (ino !== 0) this.#name(ino, to);
    if (replaced !== 0 && (flags & renameExchange) !== 0) this.#name(replaced, from);
  }
}

function setAttributes(file: RefusedFile, { mode, uid, gid, mtime }: SetAttributes): void {
  file.mode = mode ?? file.mode;
  file.uid = uid ?? file.uid;
  file.gid = gid ?? file.gid;
  file.mtime = mtime ?? file.mtime;
}
