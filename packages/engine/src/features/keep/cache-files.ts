/**
 * The files of cache directories, on the nodes that serve them: their last use, and their removal.
 *
 * Invariant: a file goes only under a lease to write, while no mount has it open, and if nobody has
 * used or changed it since it was chosen.
 */
import { CfsError, slicesOf } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { isCached, keepItemsMax, shardOf } from "@cfs/namespace";
import type { KvState, Moment, PlacedDirent } from "@cfs/namespace";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { ShardTrail } from "./cache-trails.ts";
import { changeKeepIn } from "./kept-directories.ts";
import type { ServerLeases } from "./server-leases.ts";
import { noteSetback } from "../../shards/workers/worker-guard.ts";

export interface CacheFilesParts {
  readonly shards: Shards;
  readonly leases: ServerLeases;
  readonly clock: Clock;
}

interface Facts {
  /** The share of one name. */
  readonly bytes: number;
  readonly bornMs: number;
  readonly changedMs: number;
  /** Of the last open or change. */
  readonly usedMs: number;
}

export type CacheFile = PlacedDirent & Facts;

interface CacheCalls {
  cacheTrails(): (ShardTrail | null)[];
  cacheFacts(inos: readonly InodeNumber[]): (Facts | null)[];
  removeCached(parent: InodeNumber, files: readonly CacheFile[]): Promise<CacheFile[]>;
}

/** Between two rounds of the worker. A use that is lost only lets its file go sooner. */
const usesMax = 100_000;
const root = { uid: 0, gid: 0, groups: null } as const;

const msOf = (sec: number, nsec: number): number => sec * 1000 + nsec / 1e6;

function trailOf(shard: number, { figures, cacheCounters, keep }: KvState): ShardTrail | null {
  return figures.areKept ? { ...cacheCounters.takeTrail(), shard, settings: keep.settings.number } : null;
}

export class CacheFiles {
  readonly #parts: CacheFilesParts;
  readonly #callsOf: CallsOf<CacheCalls>;
  /** Those that are not in the state yet. */
  readonly #uses = new Map<InodeNumber, Moment>();

  constructor(parts: CacheFilesParts) {
    this.#parts = parts;
    this.#callsOf = parts.shards.offer<CacheCalls>(
      {
        cacheTrails: () => parts.shards.list.map(({ id, state }) => trailOf(id, state)),
        cacheFacts: (inos) => inos.map((ino) => this.#factsOf(ino)),
        removeCached: (parent, files) => this.#remove(parent, files),
      },
      ["removeCached"],
    );
  }

  /** On the coordinator. Null under older rules, whose nodes would never answer. */
  async trails(): Promise<ShardTrail[] | null> {
    if (!this.#parts.shards.first.state.figures.areKept) return null;
    const all = (await this.#callsOf.everywhere((calls) => calls.cacheTrails())).flat();
    return all.every((trail) => trail !== null) ? all : null;
  }

  /** What the last walks of large caches have found, also those of earlier coordinators. */
  savedWalks(): readonly number[] {
    return this.#parts.shards.first.state.figures.get("caches")?.amounts ?? [];
  }

  saveWalks(amounts: readonly number[]): Promise<void> {
    return this.#parts.shards.commit(0, { type: "changeFigures", kind: "caches", basis: [], amounts }, "the count of a cache was rejected");
  }

  /** A mount has opened a file of this node. */
  used(ino: InodeNumber): void {
    if (!this.#parts.shards.hasInode(ino)) return;
    const inode = this.#parts.shards.ofInode(ino).state.inode(ino);
    if (inode !== null && isCached(inode) && this.#uses.size < usesMax) this.#uses.set(ino, this.#parts.clock.wallTime());
  }

  /** A step of the worker: the uses become access times, which outlive the tenure. */
  async storeUses(): Promise<void> {
    const { shards } = this.#parts;
    for (const ino of this.#uses.keys()) if (!shards.hasInode(ino)) this.#uses.delete(ino);
    const all = [...this.#uses].map(([ino, time]) => ({ ino, time }));
    const byShard = [...Map.groupBy(all, ({ ino }) => shardOf(ino, shards.count))];
    await Promise.all(
      byShard.flatMap(([shard, some]) =>
        [...slicesOf(some, keepItemsMax)].map((uses) => changeKeepIn(shards, shard, { kind: "used", uses })),
      ),
    );
    for (const { ino, time } of all) if (this.#uses.get(ino) === time) this.#uses.delete(ino);
  }

  /** Names whose file is gone are left out. */
  async look(names: readonly PlacedDirent[]): Promise<CacheFile[]> {
    const byNode = [...Map.groupBy(names, ({ ino }) => this.#callsOf.ofInode(ino))].map(async ([calls, some]) => {
      const all = await calls.cacheFacts(some.map(({ ino }) => ino));
      return some.flatMap(({ parent, name, ino }, index) => {
        const facts = all[index] ?? null;
        return facts === null ? [] : [{ parent, name, ino, ...facts }];
      });
    });
    return (await Promise.all(byNode)).flat();
  }

  /** Returns those that it has removed. */
  async remove(files: readonly CacheFile[]): Promise<CacheFile[]> {
    const removed: CacheFile[] = [];
    for (const [parent, some] of Map.groupBy(files, (file) => file.parent)) {
      try {
        removed.push(...(await this.#callsOf.ofInode(parent).removeCached(parent, some)));
      } catch (reason) {
        // A mount keeps a lease there. The files of other directories can go meanwhile.
        if (CfsError.from(reason).code !== "BUSY") throw reason;
        noteSetback(reason);
      }
    }
    return removed;
  }

  #factsOf(ino: InodeNumber): Facts | null {
    const inode = this.#parts.shards.ofInode(ino).state.inode(ino);
    if (inode === null || inode.nlink === 0 || !isCached(inode)) return null;
    const use = this.#uses.get(ino);
    const bornMs = msOf(inode.birthSec, inode.birthNsec);
    // A kernel whose clock is behind sets the ctime, but not the time of birth.
    const changedMs = Math.max(msOf(inode.ctimeSec, inode.ctimeNsec), bornMs);
    const usedMs = Math.max(changedMs, use === undefined ? msOf(inode.atimeSec, inode.atimeNsec) : msOf(use.sec, use.nsec));
    return { bytes: Math.ceil(inode.allocatedBytes / inode.nlink), bornMs, changedMs, usedMs };
  }

  #remove(parent: InodeNumber, files: readonly CacheFile[]): Promise<CacheFile[]> {
    const { shards, leases } = this.#parts;
    const { state } = shards.ofInode(parent);
    return leases.during([parent, ...files.map(({ ino }) => ino)], async (open, pinned) => {
      const chosenMs = new Map(files.map(({ ino, usedMs }) => [ino, usedMs]));
      const due = (await this.look(files)).filter(
        ({ ino, name, usedMs }) => !open.has(ino) && usedMs === chosenMs.get(ino) && state.dirent(parent, name)?.ino === ino,
      );
      // No unlink may be under way when the leases go.
      const ends = await Promise.allSettled(due.map((file) => this.#unlink(pinned, file)));
      for (const end of ends) if (end.status === "rejected" && CfsError.from(end.reason).code !== "NOT_PERMITTED") throw end.reason;
      return due.filter((_, index) => ends[index]?.status === "fulfilled");
    });
  }

  /** NOT_PERMITTED if the file or its directory is immutable. */
  #unlink(shards: Shards, { parent, name }: PlacedDirent): Promise<void> {
    const { clock } = this.#parts;
    const command = { type: "unlink", parent, name, directory: false, caller: root, time: clock.wallTime() } as const;
    return shards.commit(shardOf(parent, shards.count), command, "a file of a cache stays");
  }
}
