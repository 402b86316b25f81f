/**
 * Random commands on a tree, mostly such as succeed: drawn from a naive tree that follows what was
 * carried out.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { noAttributeChange } from "../commands.ts";
import type { Caller, Link, MakeNode, Moment, Reap, Rename, SetAttributes, Unlink } from "../commands.ts";
import { fileKinds } from "../state/records.ts";
import type { FileKind } from "../state/records.ts";
import { ada, bob, kernelAda, root } from "./callers.ts";
import { ModelTree } from "./model-tree.ts";

export type Draw = readonly [number, number, number, number, number, number];

const callers: readonly Caller[] = [root, root, root, root, ada, ada, bob, kernelAda];
const names = ["a", "b", "c", "d", "\u00ff\u0080", "e".repeat(255)] as Name[];
const modes = [0o755, 0o777, 0o777, 0o1777, 0o1777, 0o2775, 0o700, 0o644, 0o6711, 0o070, 0o2010];

function pick<T>(list: readonly T[], draw: number): T {
  return list[draw % list.length] as T;
}

export type DrawnCommand = MakeNode | Link | Unlink | Rename | SetAttributes | Reap;

export interface DrawnFrom {
  /** A moment of its own for every command. */
  time(): Moment;
  newInode(kind: FileKind, parent: InodeNumber, name: Name | null): InodeNumber;
}

export class DrawnCommands {
  readonly model: ModelTree;
  /** Every number that a command named for a new inode. */
  readonly used: InodeNumber[] = [rootInode];
  readonly #from: DrawnFrom;

  constructor(from: DrawnFrom, rootTime: Moment) {
    this.#from = from;
    this.model = new ModelTree(rootInode, rootTime);
  }

  /** Everybody may make names in the root directory. */
  openRoot(): SetAttributes {
    return { ...this.#attributes(rootInode, root), mode: 0o1777 };
  }

  #directory(draw: number): InodeNumber {
    const directories = [...this.model.nodes.values()].filter((node) => node.kind === "directory");
    // Now and then something that is no directory, or is gone.
    return draw % 16 === 0 ? pick(this.used, draw >>> 4) : pick(directories, draw >>> 4).ino;
  }

  /** Mostly a name that is there. */
  #entry(draw: number): { readonly parent: InodeNumber; readonly name: Name } {
    const full = [...this.model.nodes.values()].filter((node) => node.children.size > 0);
    if (draw % 8 === 0 || full.length === 0) return { parent: this.#directory(draw >>> 3), name: pick(names, draw >>> 7) };
    const node = pick(full, draw >>> 3);
    return { parent: node.ino, name: pick([...node.children.keys()], draw >>> 6) as Name };
  }

  /** Mostly one that is there. */
  #node(draw: number): InodeNumber {
    return draw % 8 === 0 ? pick(this.used, draw >>> 3) : pick([...this.model.nodes.keys()], draw >>> 3);
  }

  #fresh(kind: FileKind, parent: InodeNumber, name: Name | null): InodeNumber {
    const ino = this.#from.newInode(kind, parent, name);
    this.used.push(ino);
    return ino;
  }

  #attributes(ino: InodeNumber, caller: Caller): SetAttributes {
    return { ...noAttributeChange, ino, caller, time: this.#from.time() };
  }

  /** The errno that the command has to end with; the naive tree follows. */
  follow(command: DrawnCommand): number {
    const { model } = this;
    switch (command.type) {
      case "makeNode":
        return model.makeNode(command);
      case "link":
        return model.link(command);
      case "unlink":
        return model.unlink(command);
      case "rename":
        return model.rename(command);
      case "setAttributes":
        return model.setAttributes(command);
      case "reap":
        return model.reap(command.ino);
    }
  }

  /** Null: nothing this time. */
  draw([what, who, a, b, c, d]: Draw): DrawnCommand | null {
    const caller = pick(callers, who);
    const time = this.#from.time();
    switch (what % 10) {
      case 0:
      case 1:
      case 2:
      case 3:
        return this.#drawNode(what % 10 < 2 ? "directory" : pick(fileKinds, c), caller, time, [a, b, c, d]);
      case 4:
        return { type: "link", ino: this.#node(a), parent: this.#directory(b), name: pick(names, c), caller, time };
      case 5:
        return { type: "unlink", ...this.#entry(a), directory: c % 2 === 0, caller, time };
      case 6:
      case 7: {
        const to = b % 2 === 0 ? this.#entry(c) : { parent: this.#directory(c), name: pick(names, d) };
        const flags = pick([0, 0, 0, 0, 1, 2, 2, 4, 4, 5, 3, 6, 8], who + what);
        const from = this.#entry(a);
        const whiteout = (flags & 4) === 0 ? 0 : this.#fresh("character", from.parent, from.name);
        return { type: "rename", ...from, newParent: to.parent, newName: to.name, flags, whiteout, caller, time };
      }
      case 8:
        return {
          ...this.#attributes(this.#node(a), caller),
          mode: b % 2 === 0 ? pick(modes, c) : null,
          uid: b % 3 === 0 ? pick([0, 1000, 1001], d) : null,
          gid: b % 5 === 0 ? pick([0, 100, 200, 300], d) : null,
          mtime: b % 7 === 0 ? { sec: -5, nsec: 7 } : null,
          isTouch: d % 2 === 0,
          killSetId: d % 7 === 0,
        };
      default: {
        const ino = this.#node(a);
        return ino === rootInode || b % 2 === 0 ? null : { type: "reap", ino };
      }
    }
  }

  #drawNode(kind: FileKind, caller: Caller, time: Moment, [a, b, c, d]: readonly [number, number, number, number]): MakeNode {
    const parent = this.#directory(a);
    const name = kind === "file" && d % 8 === 0 ? null : pick(names, b);
    return {
      type: "makeNode",
      parent,
      name,
      ino: this.#fresh(kind, parent, name),
      kind,
      mode: pick(modes, c),
      umask: pick([0o022, 0, 0o077], d),
      rdev: c % 2 === 0 ? 0 : 259,
      target: kind === "symlink" ? new Uint8Array([97]) : null,
      caller,
      time,
    };
  }
}
