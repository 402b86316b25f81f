/**
 * Compare-and-swap on a name, which POSIX lacks: for conditional writes of the S3 gateway.
 *
 * Invariant: the comparison and the change are one step, under the write leases of the change. So
 * no other client comes between them. A file that replaces another one is linked as `swapName` and
 * renamed in that step. Only a crash between these two commands leaves that name, and the next swap
 * in the directory removes it.
 */
import { draftName } from "@cfs/core";
import type { CfsError, InodeNumber, Name } from "@cfs/core";
import { removeError } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import type { LatchedErrors } from "../hand-over/latched-errors.ts";
import { attributesOf, mountCaller } from "../kernel/attributes.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Attributes, Awaitable, Caller, DurableScope } from "../ports/vfs.ts";
import type { Tree } from "./tree.ts";

export const swapName: Name = draftName("s3", "swap");

/** Release 0.2.0 has another name for it. */
export function isSwapName(name: string): boolean {
  return name === swapName || name === oldSwapName;
}

export const oldSwapName = ".cfs-s3-new" as Name;

export interface NameSwap {
  readonly parent: InodeNumber;
  readonly name: Name;
  /** The file that gets the name. Null removes the name, also that of an empty directory. */
  readonly ino: InodeNumber | null;
  /** Judges what has the name now. It may be called several times. */
  readonly isExpected: (current: Attributes | null, xattrNames: readonly string[]) => boolean;
}

export interface NameSwapsParts {
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly durability: Durability;
  readonly tree: Tree;
  readonly errors: LatchedErrors;
}

export class NameSwaps {
  readonly #parts: NameSwapsParts;

  constructor(parts: NameSwapsParts) {
    this.#parts = parts;
  }

  /** If it is the same before a change and after `whenDurable`, the server has made that change. */
  get newestError(): CfsError | null {
    return this.#parts.errors.newest;
  }

  /** To be taken before a change, for its `whenDurable`. */
  get fromNow(): DurableScope {
    const { epoch, unseenSeq } = this.#parts.durability;
    return { epoch, unseenSeq };
  }

  /** Returns false, and changes nothing, if the name does not have what was expected. */
  swap({ parent, name, ino, isExpected }: NameSwap, caller: Caller): Awaitable<boolean> {
    const { commands, tree } = this.#parts;
    return commands.change(() => {
      const current = this.#parts.commands.changing(() => this.#named(parent, name));
      if (!isExpected(current && attributesOf(current), current?.xattrNames ?? [])) return false;
      if (current === null) {
        if (ino !== null) tree.addName(ino, parent, name, caller);
      } else if (ino === null) this.#unlink(parent, name, current, caller);
      else if (ino !== current.ino) this.#replace(parent, name, current, ino, caller);
      return true;
    });
  }

  #replace(parent: InodeNumber, name: Name, current: Inode, ino: InodeNumber, caller: Caller): void {
    const { state, commands, tree } = this.#parts;
    // The rename must neither wait nor fail behind the link, so all that it reads is read here.
    const left = this.#parts.commands.changing(() => {
      const directory = tree.rightsOf(parent);
      const refusal = removeError(state, directory, current, caller) ?? removeError(state, directory, tree.inodeOf(ino), caller);
      if (refusal !== null) throw quickError(refusal, `replacing ${name} in directory ${parent}`);
      if (current.kind === "directory") throw quickError("IS_DIRECTORY", `${name} in directory ${parent}`);
      return this.#named(parent, swapName);
    });
    if (left !== null) this.#unlink(parent, swapName, left, mountCaller);
    tree.addName(ino, parent, swapName, caller);
    commands.apply({
      type: "rename",
      parent,
      name: swapName,
      newParent: parent,
      newName: name,
      flags: 0,
      whiteout: 0,
      caller,
      time: commands.now(),
    });
  }

  #unlink(parent: InodeNumber, name: Name, { kind }: Inode, caller: Caller): void {
    const { commands } = this.#parts;
    commands.apply({ type: "unlink", parent, name, directory: kind === "directory", caller, time: commands.now() });
  }

  #named(parent: InodeNumber, name: Name): Inode | null {
    const { state, tree } = this.#parts;
    tree.rightsOf(parent);
    return state.dirent(parent, name) === null ? null : tree.find(parent, name, mountCaller);
  }
}
