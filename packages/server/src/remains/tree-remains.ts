/**
 * Walks a tree whose shards may be missing, damaged, or of different moments. So a name may lead
 * nowhere, a directory may have two names or lie in a circle, and an inode may have no name.
 *
 * Invariants: each directory is visited once. A path has only plain names. Memory is one bit for
 * each inode, and one page of names for each level.
 */
import { CfsError, rootInode, shardKeyCount } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import {
  listDirectoryAt,
  listInodeNumbers,
  listVersionedKeys,
  live,
  locate,
  nameError,
  parseRegionKey,
  regionBytes,
  regionKey,
  shardOf,
} from "@cfs/namespace";
import type { Inode, KvState, Piece } from "@cfs/namespace";

export interface BrokenName {
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly ino: InodeNumber;
}

/** Each character of a path is one byte. */
export interface TreeVisitor {
  /** False: the inode counts as one without this name. */
  enter(inode: Inode, path: string): Promise<boolean>;
  /** After each page of names or of inodes. */
  afterPage?(): Promise<void>;
  /** After all entries of a directory. */
  leave?(inode: Inode, path: string): Promise<void>;
  /** Without `name`, a damaged record is the cause. */
  lost(path: string, reason: string, name?: BrokenName): void;
}

const pageSize = 256;
const bitsPerPage = 8_192;

/** For people and JSON. A path that is not UTF-8 gets escapes, so that two stay different. */
export function shownPath(path: string): string {
  const text = Buffer.from(path, "latin1").toString();
  if (Buffer.from(text).toString("latin1") === path) return text || "/";
  return path.replaceAll(/[\\\x80-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`);
}

export class TreeRemains {
  readonly cut: number;
  readonly #states: readonly (KvState | undefined)[];
  readonly #seen = new Map<number, Uint8Array>();

  constructor(states: readonly (KvState | undefined)[], cut: number = live) {
    this.#states = states;
    this.cut = cut;
  }

  /** Of an inode that the walk has given. */
  stateOf(ino: InodeNumber): KvState {
    return this.#states[shardOf(ino, this.#states.length)] as KvState;
  }

  inode(ino: InodeNumber): Inode | null {
    const state = this.#states[shardOf(ino, this.#states.length)];
    if (state === undefined || (this.cut !== live && !state.versions.cuts.kept.includes(this.cut))) return null;
    return state.at(this.cut).inode(ino);
  }

  #bitOf(ino: InodeNumber): readonly [page: Uint8Array, at: number, bit: number] {
    const count = Math.floor(ino / shardKeyCount);
    const number = Math.floor(count / bitsPerPage);
    const page = this.#seen.get(number) ?? new Uint8Array(bitsPerPage / 8);
    this.#seen.set(number, page);
    return [page, (count % bitsPerPage) >> 3, 1 << (count % 8)];
  }

  #isSeen(ino: InodeNumber): boolean {
    const [page, at, bit] = this.#bitOf(ino);
    return ((page[at] as number) & bit) !== 0;
  }

  walk(visitor: TreeVisitor, ino: InodeNumber = rootInode, path = "", name?: BrokenName): Promise<void> {
    return pastDamage(visitor, path, async () => {
      const inode = this.inode(ino);
      if (inode === null || (inode.nlink === 0 && name !== undefined)) return visitor.lost(path, "only its name is left", name);
      if (name !== undefined && nameError(name.name) !== null) return visitor.lost(path, "this is no valid name", name);
      if (inode.kind === "directory" && this.#isSeen(ino)) return visitor.lost(path, "the directory has another name too", name);
      if (!(await visitor.enter(inode, path))) return;
      const [page, at, bit] = this.#bitOf(ino);
      page[at] = (page[at] as number) | bit;
      if (inode.kind !== "directory") return;
      for (let cookie = 0, isEnd = false; !isEnd;) {
        const listed = await listDirectoryAt(this.stateOf(ino), this.cut, ino, cookie, pageSize);
        for (const entry of listed.entries) await this.walk(visitor, entry.ino, `${path}/${entry.name}`, { ...entry, parent: ino });
        [cookie, isEnd] = [listed.entries.at(-1)?.cookie ?? 0, listed.isEnd];
        await visitor.afterPage?.();
      }
      await visitor.leave?.(inode, path);
    });
  }

  /** Walks all that earlier walks have not reached. `pathOf` names each top. */
  async walkNameless(visitor: TreeVisitor, pathOf: (inode: Inode) => string): Promise<void> {
    // Directories go first, because they have the names of most files.
    for (const wantsDirectories of [true, false]) {
      const visit = async (ino: InodeNumber): Promise<void> => {
        const inode = this.inode(ino);
        if (inode === null || inode.nlink === 0 || (inode.kind === "directory") !== wantsDirectories) return;
        for (const top of this.#unseenAbove(inode)) if (!this.#isSeen(top.ino)) await this.walk(visitor, top.ino, pathOf(top));
      };
      for (const [shard, state] of this.#states.entries()) {
        if (state === undefined) continue;
        await pastDamage(visitor, `shard ${shard}`, async () => {
          let page: InodeNumber[] = [];
          do {
            page = await listInodeNumbers(state, page.at(-1) ?? 0, pageSize);
            for (const ino of page) if (!this.#isSeen(ino)) await visit(ino);
            await visitor.afterPage?.();
          } while (page.length === pageSize);
        });
      }
    }
  }

  /** From the highest directory down to the inode itself. */
  #unseenAbove(inode: Inode): Inode[] {
    const chain = new Map<InodeNumber, Inode>();
    for (let at: Inode | null = inode; at !== null && at.nlink > 0 && !chain.has(at.ino) && !this.#isSeen(at.ino);) {
      chain.set(at.ino, at);
      at = at.parent === 0 ? null : this.inode(at.parent);
    }
    return [...chain.values()].reverse();
  }

  /** The stored pieces of a file, region by region. A hole of any size costs one step. */
  async *regionsOf(inode: Inode): AsyncGenerator<Piece[]> {
    const { ino, sizeBytes } = inode;
    const state = this.stateOf(ino);
    for (let index = 0; inode.hasExtents && index * regionBytes < sizeBytes;) {
      const pieces = locate(state.at(this.cut), inode, index++ * regionBytes, regionBytes).filter(
        ({ source }) => source.kind === "log" || source.kind === "chunk",
      );
      if (pieces.length > 0) yield pieces;
      if (pieces.length > 0 || index * regionBytes >= sizeBytes) continue;
      const [next = Infinity] = state.findRegions(ino, { begin: index, end: Infinity, countMax: 1, isBackward: false });
      const [old] =
        this.cut === live ? [] : await listVersionedKeys(state, regionKey(ino, index), regionKey((ino + 1) as InodeNumber, 0), 1);
      index = Math.min(next, old === undefined ? Infinity : parseRegionKey(old).index);
    }
  }
}

/** A damaged record costs only the work that needs it. */
export async function pastDamage(visitor: Pick<TreeVisitor, "lost">, path: string, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (reason) {
    if (!(reason instanceof CfsError) || (reason.code !== "CORRUPT" && reason.code !== "STALE_HANDLE")) throw reason;
    visitor.lost(path, reason.text);
  }
}
