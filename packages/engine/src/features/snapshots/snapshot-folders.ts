/**
 * What the folder `.snapshots` of a live directory has (docs/internals/snapshots.md). A snapshot
 * shows the same directory if it has that. Otherwise it shows the one that had the same path.
 *
 * Invariant: anybody can make a directory with the right name. So a path counts only if each
 * directory on it let all users pass at the cut, or the same users as the one that is there now.
 */
import { CfsError, RecentMap, rootInode, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { KvState, Snapshot } from "@cfs/namespace";
import type { Snapshots } from "./snapshots.ts";
import { isDeleted } from "../../shards/views/view-paths.ts";
import { ViewTree } from "../../shards/views/view-tree.ts";
import type { Views } from "../../shards/views/views.ts";

export interface SnapshotFoldersParts {
  readonly views: Views;
  readonly snapshots: Pick<Snapshots, "list" | "showing">;
}

export interface Shown extends Snapshot {
  /** The directory at the cut. */
  readonly ino: InodeNumber;
}

const waysMax = 1_024;

const namesOf = (path: string): Name[] => path.split("/").filter((name) => name !== "") as Name[];
const isAtOrBelow = (path: string, top: string): boolean => top === "/" || `${path}/`.startsWith(`${top}/`);

export class SnapshotFolders {
  readonly #parts: SnapshotFoldersParts;
  /** By cut: the directories above that of its snapshot, each with the name that leads there. */
  readonly #ways = new RecentMap<number, ReadonlyMap<InodeNumber, Name>>(waysMax);

  constructor(parts: SnapshotFoldersParts) {
    this.#parts = parts;
  }

  /** The oldest first. */
  async of(directory: InodeNumber): Promise<Shown[]> {
    const { snapshots } = this.#parts;
    const same = await snapshots.showing(directory);
    const cuts = new Set(same.map(({ cut }) => cut));
    const others = (await snapshots.list()).filter(({ cut }) => !cuts.has(cut));
    const path = others.length === 0 ? null : await this.#pathOf(directory);
    const byPath = path === null ? [] : await this.#follow(path, await this.#near(path, others));
    return [...same.map((snapshot) => ({ ...snapshot, ino: directory })), ...byPath].sort((one, other) => one.cut - other.cut);
  }

  /** Only those that the tenant can open. Somebody else may have had its path or its directory. */
  async ofTenant(directory: InodeNumber, root: InodeNumber, first: Pick<KvState, "trees" | "trust">): Promise<Shown[]> {
    const sinceMs = ([...first.trust().tenants.values()].find((one) => one.root === root)?.createdSec ?? Infinity) * 1000;
    const own: Shown[] = [];
    for (const shown of await this.of(directory)) {
      const then = shown.timeMs < sinceMs ? null : await unless(["STALE_HANDLE"], () => this.#parts.views.inode(shown.cut, shown.ino));
      if (first.trees.isWithin(then?.tree, root)) own.push(shown);
    }
    return own;
  }

  #pathOf(directory: InodeNumber): Promise<string | null> {
    return unless(["NAME_TOO_LONG"], () => new ViewTree(this.#parts.views, live, rootInode).pathOfDirectory(directory));
  }

  /** Those that cover the path, and those of deleted directories below it. */
  async #near(path: string, all: readonly Snapshot[]): Promise<Snapshot[]> {
    const found = all.filter((snapshot) => isAtOrBelow(path, snapshot.path));
    const below = all.filter((snapshot) => !isAtOrBelow(path, snapshot.path) && isAtOrBelow(snapshot.path, path));
    for (const [root, own] of Map.groupBy(below, (snapshot) => snapshot.root))
      if (await isDeleted(this.#parts.views, root)) found.push(...own);
    return found;
  }

  async #follow(path: string, snapshots: readonly Snapshot[]): Promise<Shown[]> {
    const { views } = this.#parts;
    let open: Shown[] = snapshots.map((snapshot) => ({ ...snapshot, ino: rootInode }));
    let present = rootInode;
    for (const name of namesOf(path)) {
      const [now = null] = open.length === 0 ? [] : await views.steps([live], present, name);
      if (now === null) return [];
      const passed: Shown[] = [];
      for (const [at, group] of Map.groupBy(open, ({ ino }) => ino)) {
        const cuts = group.map(({ cut }) => cut);
        const steps = await views.steps(cuts, at, name);
        for (const [index, one] of group.entries()) {
          const step = steps[index] ?? null;
          if (step !== null && (step.gate === "" || step.gate === now.gate)) passed.push({ ...one, ino: step.next });
        }
      }
      [open, present] = [passed, now.next];
    }
    return open;
  }

  /** For a directory above that of the snapshot: the name that leads there. It shows no other. */
  async stepAt(cut: number, directory: InodeNumber): Promise<Name | null> {
    return (this.#ways.get(cut) ?? this.#ways.set(cut, await this.#wayAt(cut))).get(directory) ?? null;
  }

  async #wayAt(cut: number): Promise<Map<InodeNumber, Name>> {
    const { views, snapshots } = this.#parts;
    const snapshot = (await snapshots.list()).find((one) => one.cut === cut);
    if (snapshot === undefined) throw new CfsError("STALE_HANDLE", "the snapshot has been deleted");
    const way = new Map<InodeNumber, Name>();
    let at: InodeNumber | undefined = rootInode;
    for (const name of namesOf(snapshot.path)) {
      if (at === undefined || at === snapshot.root) break;
      way.set(at, name);
      at = (await views.dirent(cut, at, name))?.ino;
    }
    return way;
  }
}
