/**
 * Decides what becomes of each late change, and applies that. docs/internals/outages.md has the
 * rules as a table.
 *
 * Invariants: a late change never overwrites or removes what another mount has changed since this
 * one saw it. Data that cannot go where it was meant to goes below lost+found.
 * `redo` runs inside a step, and may run again after it has stopped for a missing record.
 */
import { CfsError, unreachable } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { isAtimeUpdate, needsRoot, needsSpill, renameExchange, setGid, setUid } from "@cfs/namespace";
import type {
  Allocate,
  Caller,
  ClientCommand,
  CopyRange,
  Inode,
  Link,
  MakeNode,
  Moment,
  Rename,
  SetAttributes,
  SetFlags,
  SetXattr,
  Unlink,
  Write,
} from "@cfs/namespace";
import type { Conflicts } from "../conflicts/conflicts.ts";
import { LostFound } from "../conflicts/lost-found.ts";
import type { LostFoundParts, Shelter } from "../conflicts/lost-found.ts";
import type { FileContent } from "../operations/file-content.ts";
import { isSwapName } from "../operations/name-swaps.ts";
import { hasSameContent, isAsSeen } from "../ports/basis.ts";
import type { SeenInode } from "../ports/basis.ts";
import type { Finding, Place } from "../ports/finding.ts";
import type { LateChange, Remote } from "../ports/remote.ts";
import { bringsData, targetOf, unknownId } from "./refused-files.ts";

export interface LateRedoParts extends LostFoundParts {
  readonly content: Pick<FileContent, "writeBytes" | "spill" | "inodeToWrite">;
  readonly remote: Pick<Remote, "setAside">;
  readonly conflicts: Pick<Conflicts, "placeOf" | "notePlace" | "mustKnowName" | "leaveToFrontEnd">;
}

type ContentChange = Write | Allocate | CopyRange | SetAttributes | SetXattr;
type Named = Pick<Link, "parent" | "name">;

/** Only a reap asks for it. */
const anyClient = "" as ClientId;

function keyOf({ parent, name }: Named): string {
  return `${parent}/${name}`;
}

export class LateRedo {
  readonly #parts: LateRedoParts;
  readonly #lostFound: LostFound;
  readonly #lockedByOthers: ReadonlySet<InodeNumber>;
  /** Inodes that were found to differ from a basis. A later change may hide that in their times. */
  readonly #changed: Set<InodeNumber> = new Set();
  /**
   * Inodes that late changes have made. Only these count as unchanged for a change without basis.
   */
  readonly #made: Set<InodeNumber> = new Set();
  /** By inode: the file below lost+found that gets its late changes. */
  readonly #copies: Map<InodeNumber, InodeNumber> = new Map();
  /** By the name that later changes use: the entry that went below lost+found instead. */
  readonly #sheltered: Map<string, { readonly shelter: Shelter; readonly finding: Finding }> = new Map();
  /** By inode: why its bytes cannot change, although no other mount has touched it. */
  readonly #refusals: Map<InodeNumber, string> = new Map();
  readonly #findings: Set<Finding> = new Set();
  /** The change that is being redone. */
  #change!: LateChange;

  /** `lockedByOthers` can grow while the redo runs. */
  constructor(parts: LateRedoParts, lockedByOthers: ReadonlySet<InodeNumber>) {
    this.#lockedByOthers = lockedByOthers;
    this.#parts = parts;
    this.#lostFound = new LostFound(parts);
  }

  /** Only at the end, because a later rename or unlink can resolve a conflict. */
  get findings(): Iterable<Finding> {
    return this.#findings;
  }

  /**
   * Reads what `redo` will read first. Many such steps can wait for the server at the same time.
   */
  look({ command, basis }: LateChange): void {
    const { state, commands } = this.#parts;
    commands.changing(() => {
      for (const { ino } of basis?.inodes ?? []) state.inode(ino);
      if ("ino" in command) state.inode(command.ino);
      if (command.type === "rename" && command.whiteout !== 0) state.inode(command.whiteout);
      if ("parent" in command && command.name !== null && state.inode(command.parent) !== null) state.dirent(command.parent, command.name);
      if (command.type === "rename" && state.inode(command.newParent) !== null) state.dirent(command.newParent, command.newName);
    });
  }

  /** Returns true if a new command has taken over the payload. */
  redo(change: LateChange): boolean {
    const { state } = this.#parts;
    const { command, basis } = change;
    this.#change = change;
    this.look(change);
    for (const seen of basis?.inodes ?? []) {
      // The list of orphans is ahead of this change, and the state hides those that it lacks.
      if (seen.nlink > 0) state.orphans.delete(seen.ino);
      else if (state.peekInode(seen.ino)?.inode?.nlink === 0) state.orphans.add(seen.ino);
      const inode = this.#inode(seen.ino);
      if (inode === null || !isAsSeen(inode, seen) || this.#lockedByOthers.has(seen.ino)) this.#changed.add(seen.ino);
    }
    return this.#redo(command) === true;
  }

  /** Its step has failed. A change of bytes stays on the list once, and then goes to a copy. */
  fail(change: LateChange, { code, text }: CfsError): void {
    const { command } = change;
    const [ino, reason] = [targetOf(command), `${text} has failed (${code})`];
    const changesBytes = command.type === "write" || command.type === "allocate" || command.type === "copyRange";
    if (ino !== 0 && changesBytes && !this.#refusals.has(ino)) return void this.#refusals.set(ino, reason);
    const place = "parent" in command && command.name !== null ? (command as Named) : this.#parts.conflicts.placeOf(ino as InodeNumber);
    this.#parts.remote.setAside?.(change, reason);
    this.#find(ino, place, `it was not applied, because ${reason}${bringsData(command) ? "; its data goes to lost+found later" : ""}`);
    change.done(false);
  }

  #redo(command: ClientCommand): true | void {
    switch (command.type) {
      case "makeNode":
      case "link":
        return this.#newName(command);
      case "unlink":
        return this.#unlink(command);
      case "rename":
        return this.#rename(command);
      case "setAttributes":
        return this.#setAttributes(command);
      case "setFlags":
        return this.#setFlags(command);
      case "setXattr":
        return this.#setXattr(command);
      case "copyRange":
        return this.#copyRange(command);
      case "write":
      case "allocate":
        return this.#content(command.ino, command);
      case "reap":
        return this.#parts.commands.reap(command.ino);
      default:
        return unreachable(command, "late change");
    }
  }

  /** With a lease to write, so that nobody changes it before the step has ended. */
  #inode(ino: InodeNumber): Inode | null {
    return this.#parts.commands.changing(() => this.#parts.state.inode(ino));
  }

  /** 0 if the name or its directory is missing. */
  #lookUp({ parent, name }: Named): InodeNumber | 0 {
    return this.#inode(parent) === null ? 0 : (this.#parts.commands.changing(() => this.#parts.state.dirent(parent, name))?.ino ?? 0);
  }

  #seen(ino: InodeNumber): SeenInode | undefined {
    return this.#change.basis?.inodes.find((seen) => seen.ino === ino);
  }

  #isChanged(ino: InodeNumber): boolean {
    return this.#change.basis === null ? !this.#made.has(ino) : this.#changed.has(ino);
  }

  /** Whether a name has the inode that the change has found there. */
  #isFound(ino: InodeNumber, role: "named" | "replaced"): boolean {
    const { basis } = this.#change;
    return basis === null ? this.#made.has(ino) : basis[role] === ino;
  }

  /** Removing its name would destroy no work of others. A directory must be empty anyway. */
  #mayRemove(ino: InodeNumber, role: "named" | "replaced"): boolean {
    return this.#isFound(ino, role) && (!this.#isChanged(ino) || this.#inode(ino)?.kind === "directory");
  }

  /** The old time would make a file that others have changed look as this mount has left it. */
  #timeFor(ino: InodeNumber, { time }: { readonly time: Moment }): Moment {
    return this.#isChanged(ino) ? this.#parts.commands.now() : time;
  }

  /** Returns why the present state refuses the command, or null when it is applied. */
  #try(command: ClientCommand): string | null {
    const { state, ids = null } = this.#parts;
    // The server would reject it, and then its data would be lost.
    if (ids !== null && needsRoot({ stateOf: () => state, orphan: () => null, clientId: anyClient, ids }, command) !== null)
      return "another mount has taken the permission away";
    try {
      this.#parts.commands.apply(command);
      return null;
    } catch (reason) {
      if (reason instanceof CfsError) return reason.code === "EXISTS" ? "another mount has taken the name" : refusalText(reason);
      throw reason;
    }
  }

  #find(ino: InodeNumber | 0, place: Place, reason: string, keptAt: string | null = null): Finding {
    const finding = { ino, place, reason, keptAt };
    this.#findings.add(finding);
    return finding;
  }

  /** If the kernel has not said who made the change, the owner of the inode gets the data. */
  #userOf(ino: InodeNumber, caller: Caller): Caller {
    const { uid, gid } = caller.uid === unknownId ? (this.#seen(ino) ?? { uid: 0, gid: 0 }) : caller;
    return { uid, gid, groups: null };
  }

  #shelter(ino: InodeNumber, name: Name, caller: Caller): Shelter {
    return this.#parts.commands.changing(() => this.#lostFound.shelter(name, this.#userOf(ino, caller)));
  }

  #noteSheltered(ino: InodeNumber, meant: Named, shelter: Shelter, reason: string): void {
    this.#sheltered.set(keyOf(meant), { shelter, finding: this.#find(ino, meant, reason, shelter.path) });
  }

  /** Where the entry is that this mount knows under the name. */
  #whereIs(meant: Named): Named {
    const { parent, name } = this.#sheltered.get(keyOf(meant))?.shelter ?? meant;
    return { parent, name };
  }

  /** The entry has left lost+found, if it was there. */
  #resolve(meant: Named): void {
    const finding = this.#sheltered.get(keyOf(meant))?.finding;
    this.#sheltered.delete(keyOf(meant));
    if (finding !== undefined) this.#findings.delete(finding);
  }

  #newName(late: MakeNode | Link): void {
    const { ino, parent, name, caller } = late;
    const command = late.type === "link" ? { ...late, time: this.#timeFor(ino, late) } : late;
    if (late.type === "link" && this.#inode(ino) === null)
      return void this.#find(0, late, "the link was not made, because another mount has deleted the file");
    const refusal = this.#try(command);
    if (refusal !== null) {
      if (this.#parts.conflicts.leaveToFrontEnd(ino, late)) return;
      const shelter = this.#shelter(ino, name ?? ("unnamed" as Name), caller);
      const there = { parent: shelter.parent, caller: { ...caller, groups: null } };
      this.#parts.commands.apply(name === null ? { ...command, ...there } : { ...command, ...there, name: shelter.name });
      if (name !== null) this.#noteSheltered(ino, { parent, name }, shelter, refusal);
    }
    if (late.type === "makeNode") this.#made.add(ino);
    if (name !== null) this.#parts.conflicts.notePlace(ino, { parent, name });
  }

  #unlink(command: Unlink): void {
    const at = this.#whereIs(command);
    const ino = this.#lookUp(at);
    const named = this.#change.basis?.named ?? 0;
    // Both mounts have deleted it.
    if (ino === 0 && (named === 0 || this.#inode(named) === null)) return;
    const mayRemove = ino !== 0 && this.#mayRemove(ino, "named");
    const refusal = mayRemove ? this.#try({ ...command, ...at }) : "another mount has changed, moved or replaced it";
    if (refusal === null) this.#resolve(command);
    else this.#find(0, command, `it was not deleted: ${refusal}`);
  }

  #rename(late: Rename): void {
    const meant = { parent: late.newParent, name: late.newName };
    const [from, to] = [this.#whereIs(late), this.#whereIs(meant)];
    const [ino, replaced] = [this.#lookUp(from), this.#lookUp(to)];
    if (ino === 0 || !this.#isFound(ino, "named"))
      return void this.#find(0, late, "it was not renamed, because another mount has moved, replaced or deleted it");
    const command = { ...late, ...from, newParent: to.parent, newName: to.name, time: this.#timeFor(ino, late) };
    const isExchange = (late.flags & renameExchange) !== 0;
    const isFree = replaced === 0 || (this.#mayRemove(replaced, "replaced") && !(isExchange && this.#isChanged(replaced)));
    // A swap has compared what had the name, so a deletion is a conflict too.
    const isSwap = isSwapName(late.name);
    const mayRename = isFree && !(isSwap && replaced === 0);
    const refusal = mayRename ? this.#try(command) : "another mount has changed or replaced what has this name";
    if (refusal !== null && isSwap && this.#parts.conflicts.leaveToFrontEnd(ino, late))
      return void this.#try({ type: "unlink", ...from, directory: false, caller: late.caller, time: command.time });
    if (isExchange) return refusal === null ? undefined : void this.#find(ino, late, `it was not exchanged: ${refusal}`);
    if (refusal !== null) {
      const shelter = this.#shelter(ino, meant.name, late.caller);
      this.#parts.commands.apply({
        ...command,
        newParent: shelter.parent,
        newName: shelter.name,
        caller: { ...late.caller, groups: null },
      });
      this.#noteSheltered(ino, meant, shelter, refusal);
    }
    this.#resolve(late);
    this.#parts.conflicts.notePlace(ino, meant);
  }

  /** A change of the bytes of a file that others have changed goes to a file of its own. */
  #content(ino: InodeNumber, command: ContentChange): true | void {
    const { commands, content } = this.#parts;
    const { payload, release } = this.#change;
    const inode = this.#inode(ino);
    if (inode !== null && !this.#isChanged(ino) && !this.#refusals.has(ino)) {
      // A server may have evicted the old bytes of a file of an origin.
      if (command.type !== "setAttributes" || command.sizeBytes !== 0) content.inodeToWrite(ino);
      if (payload.length === 0) return this.#try(command) === null ? undefined : this.#changeCopy(ino, command);
      commands.apply(command, { parts: payload, memoryBytes: 0, release }, (command as Write).lengthBytes);
      return true;
    }
    this.#changeCopy(ino, command);
  }

  #changeCopy(ino: InodeNumber, late: ContentChange): void {
    const { commands, content, conflicts } = this.#parts;
    if (conflicts.leaveToFrontEnd(ino, late, this.#inode(ino)?.xattrNames)) return;
    const caller = { ...late.caller, groups: null, pid: 0 };
    const copy = this.#copyOf(ino, caller);
    const common = { caller, time: commands.now() };
    if (late.type === "write") {
      const data = late.source.kind === "inline" ? late.source.bytes : Buffer.concat(this.#change.payload);
      return content.writeBytes(copy, late.offsetBytes, data, caller, false, true);
    }
    if (late.type === "setXattr") return commands.apply({ ...late, ...common, ino: copy.ino, flags: 0 });
    if (late.type === "setAttributes")
      return commands.apply({ ...late, ...common, ino: copy.ino, mode: late.mode === null ? null : late.mode & ~(setUid | setGid) });
    const offsetBytes = late.type === "copyRange" ? late.targetOffsetBytes : late.offsetBytes;
    if (needsSpill(copy, { ...late, offsetBytes })) content.spill(copy, caller);
    commands.apply(late.type === "copyRange" ? { ...late, ...common, target: copy.ino } : { ...late, ...common, ino: copy.ino });
  }

  #copyOf(ino: InodeNumber, caller: Caller): Inode {
    const known = this.#copies.get(ino);
    const copy = known === undefined ? null : this.#inode(known);
    if (copy !== null) return copy;
    this.#parts.conflicts.mustKnowName(ino);
    const place = this.#parts.conflicts.placeOf(ino);
    const did = this.#inode(ino) === null ? "deleted or replaced" : this.#lockedByOthers.has(ino) ? "locked" : "changed";
    const reason = this.#refusals.get(ino) ?? `another mount has ${did} the file`;
    const shelter = this.#shelter(ino, place.name, caller);
    const made = this.#parts.commands.changing(() => this.#lostFound.makeFile(shelter, ino, this.#seen(ino), this.#userOf(ino, caller)));
    this.#changed.add(ino);
    this.#copies.set(ino, made);
    this.#find(ino, place, reason, shelter.path);
    return this.#inode(made) as Inode;
  }

  /** The command has no bytes of its own, so only the source can give them. */
  #copyRange(command: CopyRange): true | void {
    // No mount can change a snapshot.
    if (command.cut !== undefined) return this.#content(command.target, command);
    const [source, seen] = [this.#inode(command.source), this.#seen(command.source)];
    if (source !== null && (seen === undefined || hasSameContent(source, seen))) return this.#content(command.target, command);
    if (this.#parts.conflicts.leaveToFrontEnd(command.target, command)) return;
    const place = this.#parts.conflicts.placeOf(command.target);
    this.#find(command.target, place, "a copy into it is missing, because another mount has changed or deleted the source");
  }

  #setAttributes(command: SetAttributes): true | void {
    const { ino, mode, uid, gid } = command;
    if (isAtimeUpdate(command)) return;
    if (command.sizeBytes !== null || this.#copies.has(ino)) return this.#content(ino, command);
    const [inode, seen] = [this.#inode(ino), this.#seen(ino)];
    if (inode === null) return;
    if (!this.#isChanged(ino)) return this.#parts.commands.apply(command);
    const clashes = (field: "mode" | "uid" | "gid"): boolean =>
      command[field] !== null && command[field] !== inode[field] && seen?.[field] !== inode[field];
    // Set-id bits must not go to bytes that another user may have written.
    const givesPrivileges = inode.kind === "file" && ((mode ?? 0) & (setUid | setGid)) !== 0;
    if (givesPrivileges || (["mode", "uid", "gid"] as const).some(clashes)) return this.#keptTheirs(ino, "mode or owner");
    // The other mount has made its change later, so its times stay.
    if (mode !== null || uid !== null || gid !== null || command.killSetId)
      this.#parts.commands.apply({ ...command, atime: null, mtime: null, ctime: null, time: this.#parts.commands.now() });
  }

  #setFlags(command: SetFlags): void {
    const { ino, flags } = command;
    const inode = this.#inode(ino);
    if (inode === null) return;
    if (this.#isChanged(ino) && inode.flags !== flags && inode.flags !== this.#seen(ino)?.flags) return this.#keptTheirs(ino, "flags");
    this.#parts.commands.apply({ ...command, time: this.#timeFor(ino, command) });
  }

  #setXattr(command: SetXattr): void {
    const { ino, name, value } = command;
    const inode = this.#inode(ino);
    if (inode !== null && !this.#isChanged(ino)) return this.#parts.commands.apply(command);
    const present =
      inode?.xattrNames.includes(name) === true ? this.#parts.commands.changing(() => this.#parts.state.xattr(ino, name)) : null;
    if (value === null) return present === null ? undefined : this.#keptTheirs(ino, `attribute ${name}`);
    if (present !== null && Buffer.compare(present, value) === 0) return;
    // Other attributes decide who may use a file, or with which rights it runs.
    if (!name.startsWith("user.")) {
      if (inode?.kind !== "directory" || present !== null) return inode === null ? undefined : this.#keptTheirs(ino, `attribute ${name}`);
    } else if (inode === null || present !== null || this.#copies.has(ino)) return this.#changeCopy(ino, command);
    this.#parts.commands.apply({ ...command, flags: 0, time: this.#parts.commands.now() });
  }

  #keptTheirs(ino: InodeNumber, what: string): void {
    this.#find(ino, this.#parts.conflicts.placeOf(ino), `its ${what} did not change, because another mount has changed the file`);
  }
}

function refusalText({ code, text }: CfsError): string {
  if (code === "STALE_HANDLE" || code === "NOT_FOUND") return "another mount has deleted its directory";
  return code === "NOT_EMPTY" ? "another mount has put something into the directory" : `${text} fails now (${code})`;
}
