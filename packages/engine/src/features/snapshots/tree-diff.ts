/**
 * What differs between two trees of one directory (docs/internals/snapshots.md).
 *
 * The versions name the changes in directories that both trees have. A directory that only one of
 * them has is walked. So the work grows with the changes, except for a modified file whose names
 * are unknown: one walk finds up to `unplacedMax` of those.
 * Two directories with the same name, of which each tree has one, are compared name by name.
 * Invariant: each path that only one tree has is in exactly one change.
 */
import type { InodeNumber } from "@cfs/core";
import type { ChangedRecord, Dirent, FileKind } from "@cfs/namespace";
import type { Likeness } from "./likeness.ts";
import { pathBelow } from "../../shards/views/view-tree.ts";
import type { ViewReader, ViewTree } from "../../shards/views/view-tree.ts";

export interface PathChange {
  readonly change: "added" | "removed" | "modified" | "replaced" | "renamed";
  readonly kind: FileKind;
  /** As in `ViewTree`. In the second tree, unless it was removed. */
  readonly path: string;
  /** Only of a renamed one: in the first tree. */
  readonly oldPath?: string;
}

export interface TreeDiffParts {
  readonly views: ViewReader;
  readonly from: ViewTree;
  readonly to: ViewTree;
  /** Of all shards. `older` is in `from`. */
  readonly records: AsyncIterable<ChangedRecord>;
  readonly isModified: (ino: InodeNumber) => Promise<boolean>;
  /** An inode of `from` with another one of `to`. */
  readonly compare: (older: InodeNumber, newer: InodeNumber) => Promise<Likeness>;
  /** Called for each page of a walk. It may throw to end the work. */
  readonly onWalked: (count: number) => Promise<void>;
}

type Changes = AsyncGenerator<PathChange, void, void>;

/** What both trees have in one place, with its path in each. */
interface Place {
  readonly older: Dirent | null;
  readonly newer: Dirent | null;
  readonly oldPath: string;
  readonly path: string;
}

/** Two directories in one place, and how far the names of one of them have been compared. */
interface Pair extends Pick<Place, "oldPath" | "path"> {
  readonly older: InodeNumber;
  readonly newer: InodeNumber;
  readonly side: "older" | "newer";
  readonly cookie: number;
}

const unplacedMax = 100_000;
const namesPerPage = 256;

export class TreeDiff {
  readonly #parts: TreeDiffParts;
  readonly #unplaced = new Set<InodeNumber>();

  constructor(parts: TreeDiffParts) {
    this.#parts = parts;
  }

  async *changes(): Changes {
    const { from, to, records } = this.#parts;
    if (from.root !== to.root) {
      const topOf = ({ root }: ViewTree): Dirent | null => (root === null ? null : { ino: root, kind: "directory" });
      return yield* this.#atAndBelow({ older: topOf(from), newer: topOf(to), oldPath: "", path: "" });
    }
    for await (const record of records) {
      yield* record.kind === "name" ? this.#ofName(record) : this.#ofInode(record.ino);
      if (this.#unplaced.size >= unplacedMax) yield* this.#ofUnplaced();
    }
    yield* this.#ofUnplaced();
  }

  /** Its path in the first tree, if it has one name in each. The caller knows that these differ. */
  async #renamedFrom(ino: InodeNumber, seenIn: ViewTree): Promise<string | null> {
    const { from, to } = this.#parts;
    if (from.root !== to.root) return null;
    // The other tree lacks most of them.
    const other = await (seenIn === from ? to : from).onlyLinkOf(ino);
    const own = typeof other === "string" ? other : await seenIn.onlyLinkOf(ino);
    if (typeof other === "string" || typeof own === "string") return null;
    return (seenIn === from ? own : other).path;
  }

  async *#ofName({ parent, name, older, newer }: ChangedRecord & { readonly kind: "name" }): Changes {
    const { from, to } = this.#parts;
    const before = await from.pathOfDirectory(parent);
    const after = before === null ? null : await to.pathOfDirectory(parent);
    if (before === null || after === null) return;
    yield* this.#atAndBelow({ older, newer, oldPath: pathBelow(before, name), path: pathBelow(after, name) });
  }

  /** Depth first and without recursion, so it keeps one page for each level. */
  async *#atAndBelow(top: Place): Changes {
    const { views, from, to, onWalked } = this.#parts;
    const pairs: Pair[] = [];
    yield* this.#at(top, pairs);
    for (let pair = pairs.pop(); pair !== undefined; pair = pairs.pop()) {
      const { older, newer, side, cookie, oldPath, path } = pair;
      const isOlder = side === "older";
      const { entries, isEnd } = await views.list(isOlder ? from.cut : to.cut, pair[side], cookie, namesPerPage);
      await onWalked(entries.length);
      if (!isEnd) pairs.push({ ...pair, cookie: entries.at(-1)?.cookie ?? 0 });
      else if (isOlder) pairs.push({ ...pair, side: "newer", cookie: 0 });
      const others = await Promise.all(
        entries.map(({ name }) => (isOlder ? views.dirent(to.cut, newer, name) : views.dirent(from.cut, older, name))),
      );
      for (const [index, entry] of entries.entries()) {
        const other = others[index] ?? null;
        const paths = { oldPath: pathBelow(oldPath, entry.name), path: pathBelow(path, entry.name) };
        if (isOlder) yield* this.#at({ older: entry, newer: other, ...paths }, pairs);
        else if (other === null) yield* this.#at({ older: null, newer: entry, ...paths }, pairs);
      }
    }
  }

  /** Adds to `pairs` what is still to be compared below the place. */
  async *#at({ older, newer, oldPath, path }: Place, pairs: Pair[]): Changes {
    const { from, to, isModified, compare } = this.#parts;
    const enter = (one: Dirent, other: Dirent): unknown =>
      one.kind === "directory" && pairs.push({ older: one.ino, newer: other.ino, oldPath, path, side: "older", cookie: 0 });
    if (older !== null && older.ino === newer?.ino) {
      if (await isModified(older.ino)) yield { change: "modified", kind: older.kind, path };
      // With one root, the versions name what has changed in it.
      if (from.root !== to.root) enter(older, newer);
      return;
    }
    const gone = older !== null && (await this.#renamedFrom(older.ino, from)) === null ? older : null;
    const movedFrom = newer === null ? null : await this.#renamedFrom(newer.ino, to);
    // Editors and rsync save a file by a rename over the old one, and a restore makes new inodes.
    if (gone !== null && gone.kind === newer?.kind && movedFrom === null) {
      const likeness = await compare(gone.ino, newer.ino);
      if (likeness !== "same") yield { change: likeness === "unknown" ? "replaced" : "modified", kind: gone.kind, path };
      return void enter(gone, newer);
    }
    if (gone !== null) yield* this.#onlyIn(from, gone, oldPath);
    if (newer !== null) yield* movedFrom === null ? this.#onlyIn(to, newer, path) : this.#renamed(newer, movedFrom, path);
  }

  async *#renamed({ ino, kind }: Dirent, oldPath: string, path: string): Changes {
    yield { change: "renamed", kind, path, oldPath };
    if (await this.#parts.isModified(ino)) yield { change: "modified", kind, path };
  }

  /** With all below it. What has moved within the trees is told where it has arrived. */
  async *#onlyIn(tree: ViewTree, { ino, kind }: Dirent, path: string): Changes {
    const change = tree === this.#parts.from ? "removed" : "added";
    yield { change, kind, path };
    if (kind !== "directory") return;
    for await (const { entries, enter } of tree.walk(ino, path)) {
      await this.#parts.onWalked(entries.length);
      const oldPaths = await Promise.all(entries.map((entry) => this.#renamedFrom(entry.ino, tree)));
      for (const [at, entry] of entries.entries()) {
        const oldPath = oldPaths[at] ?? null;
        if (oldPath === null) yield { change, kind: entry.kind, path: entry.path };
        else if (change === "added") yield* this.#renamed(entry, oldPath, entry.path);
        if (oldPath === null && entry.kind === "directory") enter.push(entry);
      }
    }
  }

  /** Tells the names of a modified inode that both trees have. */
  async *#ofInode(ino: InodeNumber): Changes {
    const { views, from, to } = this.#parts;
    if (ino === to.root) return yield { change: "modified", kind: "directory", path: "" };
    for (const [tree, other] of [
      [to, from],
      [from, to],
    ] as const) {
      const link = await tree.onlyLinkOf(ino);
      if (link === "unknown") continue;
      if (link === "outside") return;
      const dirent = await views.dirent(other.cut, link.parent, link.name);
      const elsewhere = dirent?.ino === ino ? await other.pathOfDirectory(link.parent) : null;
      if (dirent === null || elsewhere === null) return;
      return yield { change: "modified", kind: dirent.kind, path: tree === to ? link.path : pathBelow(elsewhere, link.name) };
    }
    this.#unplaced.add(ino);
  }

  async *#ofUnplaced(): Changes {
    const { views, from, to, onWalked } = this.#parts;
    if (this.#unplaced.size === 0 || to.root === null) return;
    for await (const { entries, enter } of to.walk(to.root, "")) {
      await onWalked(entries.length);
      enter.push(...entries.filter(({ kind }) => kind === "directory"));
      for (const { ino, kind, parent, name, path } of entries) {
        if (!this.#unplaced.has(ino) || (await views.dirent(from.cut, parent, name))?.ino !== ino) continue;
        if ((await from.pathOfDirectory(parent)) !== null) yield { change: "modified", kind, path };
      }
    }
    this.#unplaced.clear();
  }
}
