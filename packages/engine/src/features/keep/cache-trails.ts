/**
 * Finds out in which cache the changes were, so that a write to one costs no walk of another.
 *
 * Invariant: a change counts for all caches, unless a trail proves that it was in another one. A
 * rename between caches that no trail shows waits for the next walk.
 */
import { inParallel, isDefect, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { CacheChanges, CacheTrail } from "@cfs/namespace";
import { sumOf } from "../../shards/shards.ts";
import type { Views } from "../../shards/views/views.ts";
import type { Walked } from "./cache-plan.ts";

/** With the number of the shard's settings. */
export type ShardTrail = CacheTrail & { readonly shard: number; readonly settings: number };

/** Moves the marks of a walk past the changes of other caches. Null: the next walk is due. */
export type Discount = (walked: Walked) => Walked | null;

const none: CacheChanges = { names: 0, resizes: 0, grownKib: 0 };
const depthMax = 256;
const climbsAtOnce = 16;

const stampOf = ({ names, resizes, grownKib }: CacheChanges): string => `${names} ${resizes} ${grownKib}`;

export class CacheTrails {
  readonly #views: Pick<Views, "inode">;
  /** By shard: where its last trail has ended. */
  #ends = new Map<number, string>();

  constructor(views: Pick<Views, "inode">) {
    this.#views = views;
  }

  /** The result is for walks whose marks are from before these trails. */
  async follow(all: readonly ShardTrail[], roots: readonly InodeNumber[]): Promise<Discount> {
    // A replica that leads again has also noted what its successor has reported.
    const trails = roots.length < 2 ? [] : all.filter(({ shard, before }) => this.#ends.get(shard) === stampOf(before));
    this.#ends = new Map(all.map(({ shard, after }) => [shard, stampOf(after)]));
    const [directories, moves] = [trails.flatMap((trail) => trail.directories), trails.flatMap((trail) => trail.moves)];
    const rootOf = new Map(roots.map((root) => [root, root]));
    const wanted = new Set([...directories.map(([ino]) => ino), ...moves.flatMap(({ from, to }) => [from, to])]);
    await inParallel(wanted, climbsAtOnce, (ino) => this.#climb(ino, rootOf));
    const byRoot = new Map<number, CacheChanges>();
    for (const [ino, changes] of directories) {
      const root = rootOf.get(ino);
      if (root !== undefined) byRoot.set(root, sumOf([changes, byRoot.get(root) ?? none]));
    }
    const crossings = moves.filter(({ from, to }) => rootOf.has(from) && rootOf.get(from) !== rootOf.get(to));
    const strayKib = trails.reduce((sum, trail) => sum + trail.strayKib, 0);
    return (walked) => {
      const arrivals = crossings.filter(({ to }) => rootOf.get(to) === walked.root);
      // Nobody knows how much a directory has brought along.
      if (arrivals.some(({ hasDirectory }) => hasDirectory)) return null;
      const others = sumOf([none, ...[...byRoot].flatMap(([root, changes]) => (root === walked.root ? [] : changes))]);
      const grownKib = arrivals.reduce((sum, { kib }) => sum - kib, walked.grownKib + others.grownKib - strayKib);
      return { ...walked, names: walked.names + others.names, resizes: walked.resizes + others.resizes, grownKib };
    };
  }

  /** Enters the directory and those above it, unless one of them is gone or cannot be read. */
  async #climb(directory: InodeNumber, rootOf: Map<InodeNumber, InodeNumber>): Promise<void> {
    const unreadable = (reason: unknown): null | Promise<never> => (isDefect(reason) ? Promise.reject(reason) : null);
    const passed: InodeNumber[] = [];
    for (let ino: InodeNumber | 0 = directory; ino !== 0 && ino !== rootInode && passed.length < depthMax;) {
      const root = rootOf.get(ino);
      if (root !== undefined) return passed.forEach((one) => rootOf.set(one, root));
      passed.push(ino);
      ino = (await this.#views.inode(live, ino).catch(unreadable))?.parent ?? 0;
    }
  }
}
