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
  hasWriteBack,
  isBacked,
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
import type { Inode, KvState, NamedDirent, Piece } from "@cfs/namespace";
import { endOfDamage, soundPage, unlessDamaged } from "./past-damage.ts";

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

  /** The live tree has it in an origin that only reads, so a bucket has all that it holds. */
  isInBucket(ino: InodeNumber): boolean {
    const inode = this.#states[shardOf(ino, this.#states.length)]?.inode(ino) ?? null;
    return inode !== null && isBacked(inode) && !hasWriteBack(inode);
  }

  #bitOf(ino: InodeNumber): readonly [page: Uint8Array, at: number, bit: number] {
    const count = Math.floor(ino / shardKeyCount);
    const number = Math.floor(count / bitsPerPage);
    const page = this.#seen.get(number) ?? new Uint8Array(bitsPerPage / 8);
    this.#seen.set(number, page);
    return [page, (count % bitsPerPage) >> 3, 1 << (count % 8)];
  }

  /** It does not count as nameless from now on. */
  markSeen(ino: InodeNumber): void {
    const [page, at, bit] = this.#bitOf(ino);
    page[at] = (page[at] as number) | bit;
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
      this.markSeen(ino);
      if (inode.kind !== "directory") return;
      const list = async (cookie: number, limit: number): Promise<Listed<NamedDirent>> => {
        const { entries, isEnd } = await listDirectoryAt(this.stateOf(ino), this.cut, ino, cookie, limit);
        return { items: entries, next: isEnd ? null : (entries.at(-1)?.cookie ?? null) };
      };
      for await (const entries of soundPages(list, () => visitor.lost(path, "some of its names are damaged"))) {
        for (const entry of entries) await this.walk(visitor, entry.ino, `${path}/${entry.name}`, { ...entry, parent: ino });
        await visitor.afterPage?.();
      }
      await visitor.leave?.(inode, path);
    });
  }

  /** Walks all that earlier walks have not reached. `pathOf` names each top. */
  async walkNameless(visitor: TreeVisitor, pathOf: (inode: Inode) => string | Promise<string>): Promise<void> {
    // Directories go first, because they have the names of most files.
    for (const wantsDirectories of [true, false]) {
      const visit = async (ino: InodeNumber): Promise<void> => {
        const inode = this.inode(ino);
        if (inode === null || inode.nlink === 0 || (inode.kind === "directory") !== wantsDirectories) return;
        for (const top of await this.#unseenAbove(inode)) if (!this.#isSeen(top.ino)) await this.walk(visitor, top.ino, await pathOf(top));
      };
      for (const [shard, state] of this.#states.entries()) {
        if (state === undefined) continue;
        const list = async (after: number, limit: number): Promise<Listed<InodeNumber>> => {
          const items = await listInodeNumbers(state, after as InodeNumber, limit);
          return { items, next: items[limit - 1] ?? null };
        };
        // The second turn meets the same damage.
        const reporter = { lost: (path: string, reason: string) => void (wantsDirectories && visitor.lost(path, reason)) };
        for await (const page of soundPages(list, () => reporter.lost(`shard ${shard}`, "some of its inodes are damaged"))) {
          for (const ino of page) if (!this.#isSeen(ino)) await pastDamage(reporter, `inode ${ino}`, () => visit(ino));
          await visitor.afterPage?.();
        }
      }
    }
  }

  /** From the highest directory down to the inode itself. */
  async #unseenAbove(inode: Inode): Promise<Inode[]> {
    const chain = new Map<InodeNumber, Inode>();
    for (let at: Inode | null = inode; at !== null && at.nlink > 0 && !chain.has(at.ino) && !this.#isSeen(at.ino);) {
      chain.set(at.ino, at);
      const { parent }: Inode = at;
      at = parent === 0 ? null : await unlessDamaged(() => this.inode(parent));
    }
    return [...chain.values()].reverse();
  }

  /**
   * The stored pieces of a file, region by region. A hole of any size costs one step. With
   * `onDamaged` it goes on behind a region that cannot be read.
   */
  async *regionsOf(inode: Inode, onDamaged?: (beginBytes: number, endBytes: number) => void): AsyncGenerator<Piece[]> {
    const { ino, sizeBytes } = inode;
    const state = this.stateOf(ino);
    const attempt = async <Value>(read: () => Value | Promise<Value>): Promise<Value | null> => (onDamaged ? unlessDamaged(read) : read());
    for (let index = 0; inode.hasExtents && index * regionBytes < sizeBytes;) {
      const beginBytes = index++ * regionBytes;
      const all = await attempt(() => locate(state.at(this.cut), inode, beginBytes, regionBytes));
      if (all === null) onDamaged?.(beginBytes, Math.min(sizeBytes, index * regionBytes));
      const pieces = all?.filter(({ source }) => source.kind === "log" || source.kind === "chunk") ?? [];
      if (pieces.length > 0) yield pieces;
      if (pieces.length > 0 || index * regionBytes >= sizeBytes) continue;
      const begin = index;
      const next = await attempt(() => this.#nextRegion(ino, begin));
      if (next === null) onDamaged?.(begin * regionBytes, sizeBytes);
      index = next ?? Infinity;
    }
  }

  async #nextRegion(ino: InodeNumber, begin: number): Promise<number> {
    const state = this.stateOf(ino);
    const [next = Infinity] = state.findRegions(ino, { begin, end: Infinity, countMax: 1, isBackward: false });
    const [old] = this.cut === live ? [] : await listVersionedKeys(state, regionKey(ino, begin), regionKey((ino + 1) as InodeNumber, 0), 1);
    return Math.min(next, old === undefined ? Infinity : parseRegionKey(old).index);
  }
}

interface Listed<Item> {
  readonly items: readonly Item[];
  /** The cursor for the next page; null at the end. */
  readonly next: number | null;
}

/** Calls `onDamaged` once, if it has left something out. */
async function* soundPages<Item>(
  list: (cursor: number, limit: number) => Promise<Listed<Item>>,
  onDamaged: () => void,
): AsyncGenerator<readonly Item[]> {
  const end = BigInt(Number.MAX_SAFE_INTEGER);
  for (let [next, isWhole]: [number | null, boolean] = [0, true]; next !== null;) {
    const cursor: number = next;
    const sound = await soundPage(pageSize, (limit) => list(cursor, limit));
    if (sound === null) {
      if (isWhole) onDamaged();
      const behind = await endOfDamage(BigInt(cursor), end, (at) => list(Number(at), 1));
      [next, isWhole] = [behind === end ? null : Number(behind), false];
    } else {
      yield sound.page.items;
      next = sound.page.next;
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
