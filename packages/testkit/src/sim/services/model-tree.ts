/**
 * What a tree must hold: a map of paths, with one object for all names of a file.
 *
 * Services are set on a few directories that always exist, the areas. They are nested, so that
 * services meet in one directory as well as across a border.
 */
import { assert } from "@cfs/core";

export const top = "p";
/** The only one that becomes a cache, which must begin empty. */
export const cacheArea = "p/b/tmp";
/** The outer ones first. */
export const areas: readonly string[] = [top, "p/a", "p/a/in", "p/b", cacheArea];
export const plainAreas: readonly string[] = areas.filter((area) => area !== cacheArea);

export interface Content {
  readonly kind: string;
  /** Of a file, or the target of a symbolic link. */
  bytes: Buffer;
  mode: number;
  /** An extended attribute; empty without it. */
  tag: string;
}

export interface ModelNode extends Content {
  /** As it was last seen; 0 before that. */
  ino: number;
  /** Such a file stays in its area, because one with names in two quotas counts for either. */
  wasLinked: boolean;
  hasHoles: boolean;
  /** It has been below a retention default, which locks at a moment of its own. */
  mayGetDate: boolean;
  hasDate: boolean;
  isHeld: boolean;
}

const modes = { file: 0o644, directory: 0o755, symlink: 0o777 } as const;
const unseen = { ino: 0, mayGetDate: false, hasDate: false, isHeld: false } as const;

export function newNode(kind: keyof typeof modes, bytes: Buffer = Buffer.alloc(0)): ModelNode {
  return { kind, bytes, mode: modes[kind], tag: "", wasLinked: false, hasHoles: false, ...unseen };
}

export function isLocked({ hasDate, isHeld }: ModelNode): boolean {
  return hasDate || isHeld;
}

export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`);
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** The innermost of these directories around the path, or null. */
export function innermost(directories: Iterable<string>, path: string): string | null {
  const around = [...directories].filter((directory) => isWithin(path, directory));
  return around.toSorted().at(-1) ?? null;
}

export class ModelTree {
  readonly nodes: Map<string, ModelNode> = new Map();

  at(path: string): ModelNode {
    const node = this.nodes.get(path);
    assert(node !== undefined, `the model has ${path}`);
    return node;
  }

  /** With the directory itself. A directory comes before what is in it. */
  within(directory: string): [path: string, node: ModelNode][] {
    const entries = [...this.nodes].filter(([path]) => isWithin(path, directory));
    return entries.toSorted(([one], [other]) => (one < other ? -1 : 1));
  }

  pathsOf(kind: string): string[] {
    return [...this.nodes].flatMap(([path, node]) => (node.kind === kind ? [path] : []));
  }

  /** New inodes without locks, with the hard links that lie inside. */
  copy(from: string, to: string = from): ModelTree {
    const tree = new ModelTree();
    const copies = new Map<ModelNode, ModelNode>();
    for (const [path, node] of this.within(from)) {
      const copy = copies.get(node) ?? { ...node, ...unseen };
      copies.set(node, copy);
      tree.nodes.set(to + path.slice(from.length), copy);
    }
    return tree;
  }

  add(other: ModelTree): void {
    for (const [path, node] of other.nodes) this.nodes.set(path, node);
  }

  /** The directory stays. */
  empty(directory: string): void {
    for (const [path] of this.within(directory).slice(1)) this.nodes.delete(path);
  }

  move(from: string, to: string): void {
    for (const [path, node] of this.within(from)) {
      this.nodes.delete(path);
      this.nodes.set(to + path.slice(from.length), node);
    }
  }
}

/** Snapshots share the buffers, so a change makes a new one. */
export function overwritten(old: Buffer, offsetBytes: number, bytes: Buffer): Buffer {
  const result = Buffer.alloc(Math.max(old.length, offsetBytes + bytes.length));
  old.copy(result);
  bytes.copy(result, offsetBytes);
  return result;
}
