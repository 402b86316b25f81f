/**
 * The part of a shard's state that trees add: the walks, and the usage of each tree.
 *
 * An inode is taken out of its sum before its first change, and put back when somebody reads a sum
 * or the batch is made. So no command counts by itself, and many changes of a file count once.
 * Invariant: each batch leaves sums that equal a recount.
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvWrite, OrderedKv } from "../kv/ordered-kv.ts";
import type { CacheCapacity } from "../state/generations.ts";
import type { ScanParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Inode } from "../state/records.ts";
import { treeUsageCodec, treeWalkCodec } from "./tree-format.ts";
import type { TreeUsage, TreeWalk } from "./tree-records.ts";

export interface TreeStateParts {
  readonly kv: Pick<OrderedKv, "get" | "scan">;
  readonly state: Pick<KvState, "inode" | "orphan" | "windows" | "noteDamage">;
}

const noUsage: TreeUsage = { bytes: 0, inodes: 0 };

export class TreeState {
  readonly #parts: TreeStateParts;
  readonly #walks: RecordCache<InodeNumber, TreeWalk>;
  readonly #usages: RecordCache<InodeNumber, TreeUsage>;
  readonly #takenOut: Set<InodeNumber> = new Set();

  constructor(parts: TreeStateParts, capacity: CacheCapacity) {
    this.#parts = parts;
    this.#walks = new RecordCache(parts.kv, { keyOf: keys.treeWalkKey, ...treeWalkCodec }, capacity);
    this.#usages = new RecordCache(parts.kv, { keyOf: keys.treeUsageKey, ...treeUsageCodec }, capacity);
  }

  get dirtyCount(): number {
    return this.#walks.dirtyCount + this.#usages.dirtyCount;
  }

  get cleanCount(): number {
    return this.#walks.cleanCount + this.#usages.cleanCount;
  }

  drain(batch: KvWrite[]): void {
    this.#putBack();
    this.#walks.drain(batch);
    this.#usages.drain(batch);
  }

  /** The inode is about to change. Without a tree that matters only if it may get one. */
  takeOut(inode: Inode): void {
    if (this.#takenOut.has(inode.ino)) return;
    this.#takenOut.add(inode.ino);
    this.#count(inode, -1);
  }

  #putBack(): void {
    for (const ino of this.#takenOut) this.#count(this.#parts.state.inode(ino), 1);
    this.#takenOut.clear();
  }

  #count(inode: Inode | null, sign: 1 | -1): void {
    const { state } = this.#parts;
    if (inode?.tree === undefined || (inode.nlink === 0 && state.orphan(inode.ino) === null)) return;
    const old = this.#usages.get(inode.tree) ?? noUsage;
    const [bytes, inodes] = [old.bytes + sign * inode.allocatedBytes, old.inodes + sign];
    if (bytes < 0 || inodes < 0) state.noteDamage(`the usage of tree ${inode.tree} was too small`);
    this.#usages.set(inode.tree, inodes > 0 ? { bytes: Math.max(bytes, 0), inodes } : null);
  }

  /** Only between two commands. */
  usage(tree: InodeNumber): TreeUsage {
    this.#putBack();
    return this.#usages.get(tree) ?? noUsage;
  }

  walk(directory: InodeNumber): TreeWalk | null {
    return this.#walks.get(directory);
  }

  setWalk(directory: InodeNumber, walk: TreeWalk | null): void {
    this.#walks.set(directory, walk);
  }

  walkScanParts(): ScanParts {
    const { kv, state } = this.#parts;
    return { kv, windows: state.windows, dirtyBetween: (begin, end) => this.#walks.dirtyBetween(begin, end) };
  }
}
