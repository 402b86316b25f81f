/**
 * The directories that have a retention default or are caches, on the coordinator.
 *
 * Invariant: the mark of a directory changes before its setting. A call that fails between the two
 * can be repeated.
 */
import { assert, CfsError, rootInode, Serial } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { hasOrigin, isCached, isKeptTop, keepRootsMax, live, shardOf } from "@cfs/namespace";
import type { CacheDirectory, KeepChange, KeepRoot, KeepSettings, RetentionDefault, TopUse } from "@cfs/namespace";
import { shownName } from "../../shards/views/paths.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { ViewTree } from "../../shards/views/view-tree.ts";
import type { Views } from "../../shards/views/views.ts";
import type { ServerLeases } from "./server-leases.ts";

export interface KeptDirectoriesParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly leases: ServerLeases;
}

interface DirectoryCalls {
  settleKeep(settings: KeepSettings): Promise<void>;
  markKept(directory: InodeNumber, use: TopUse): Promise<void>;
}

export function changeKeepIn(shards: Shards, shard: number, change: KeepChange): Promise<void> {
  return shards.commit(shard, { type: "changeKeep", change }, `shard ${shard + 1} rejected the step "${change.kind}" of retention`);
}

function without<One extends KeepRoot>(all: readonly One[], directory: InodeNumber): One[] {
  return all.filter(({ root }) => root !== directory);
}

function originRefusal(path: string, result: string): CfsError {
  return new CfsError("INVALID", `${shownName(path)} shows a bucket, ${result}`, { details: { next: "see: cfs admin origin status" } });
}

export class KeptDirectories {
  readonly #parts: KeptDirectoriesParts;
  readonly #callsOf: CallsOf<DirectoryCalls>;
  readonly #turns = new Serial();
  /** The settings that all shards are known to have. */
  #settledNumber = 0;

  constructor(parts: KeptDirectoriesParts) {
    const { shards, leases } = parts;
    this.#parts = parts;
    this.#callsOf = shards.offer<DirectoryCalls>({
      settleKeep: async (settings) => {
        const behind = shards.list.filter(({ state }) => state.keep.settings.number < settings.number);
        await Promise.all(behind.map(({ id }) => changeKeepIn(shards, id - 1, { kind: "settings", settings })));
      },
      markKept: (target, use) =>
        leases.during([target], () => changeKeepIn(shards, shardOf(target, shards.count), { kind: "top", target, use })),
    });
  }

  get settings(): KeepSettings {
    return this.#parts.shards.first.state.keep.settings;
  }

  /** With the path that it has now: a directory above it may have been renamed. */
  async placed<One extends KeepRoot>(one: One): Promise<One> {
    const path = await new ViewTree(this.#parts.views, live, rootInode).pathOfDirectory(one.root);
    return { ...one, path: path === "" ? "/" : (path ?? one.path) };
  }

  setDefault(setting: RetentionDefault): Promise<void> {
    return this.#turns.run(async () => {
      const others = without(this.settings.defaults, setting.root);
      const marks = await this.#marksOf(setting);
      if (marks.hasOrigin) throw originRefusal(setting.path, "whose files cannot be locked");
      if (marks.isCached) throw new CfsError("INVALID", `${shownName(setting.path)} belongs to a cache, whose files cannot be locked`);
      await this.#mark(setting, "retention");
      await this.#change({ defaults: [...others, setting] });
    });
  }

  removeDefault(directory: KeepRoot): Promise<void> {
    return this.#turns.run(async () => {
      const marks = await this.#marksOf(directory);
      if (marks.isCached || !(marks.isTop || this.settings.defaults.some(({ root }) => root === directory.root))) {
        const next = "see: cfs admin retention list";
        throw new CfsError("NOT_FOUND", `no retention default is set on ${shownName(directory.path)}`, { details: { next } });
      }
      await this.#mark(directory, "none");
      await this.#change({ defaults: without(this.settings.defaults, directory.root) });
    });
  }

  /** Throws if the directory cannot be a cache, or cease to be one. Its shard checks that again. */
  async checkCache({ root, path }: KeepRoot, isWanted: boolean): Promise<void> {
    if (root === rootInode) throw new CfsError("INVALID", "the root of the file system cannot be a cache");
    const inode = await this.#parts.views.inode(live, root);
    if (inode === null) return;
    if (hasOrigin(inode)) throw originRefusal(path, "and so cannot be a cache");
    if (isCached(inode) && !isKeptTop(inode))
      throw new CfsError("INVALID", `${shownName(path)} lies in a cache`, { details: { next: "see: cfs admin cache list" } });
    if (isCached(inode) === isWanted || inode.entryCount === 0) return;
    const next = isWanted
      ? "a cache deletes files, so it begins empty; make a new directory, set the cache on it, and copy the files into it"
      : "its files are in no backup, so they cannot become ordinary files; delete all that is in it first";
    throw new CfsError("NOT_EMPTY", `${shownName(path)} is not empty`, { details: { next } });
  }

  setCache(setting: Omit<CacheDirectory, "isRestored">): Promise<void> {
    return this.#turns.run(async () => {
      const { caches, defaults } = this.settings;
      const path = shownName(setting.path);
      await this.checkCache(setting, true);
      if (defaults.some(({ root }) => root === setting.root))
        throw new CfsError("INVALID", `${path} has a retention default`, { details: { next: "see: cfs admin retention remove --help" } });
      await this.#mark(setting, "cache");
      const isRestored = caches.some((one) => one.root === setting.root && one.isRestored);
      await this.#change({ caches: [...without(caches, setting.root), { ...setting, isRestored }] });
    });
  }

  removeCache(directory: KeepRoot): Promise<void> {
    return this.#turns.run(async () => {
      const marks = await this.#marksOf(directory);
      if (!(marks.isCached && marks.isTop) && !this.settings.caches.some(({ root }) => root === directory.root)) {
        const next = "see: cfs admin cache list";
        throw new CfsError("NOT_FOUND", `no cache is set on ${shownName(directory.path)}`, { details: { next } });
      }
      await this.checkCache(directory, false);
      await this.#mark(directory, "none");
      await this.#change({ caches: without(this.settings.caches, directory.root) });
    });
  }

  /** No file of the cache is from before the restore any more. */
  endRestore(directory: InodeNumber): Promise<void> {
    const ended = (one: CacheDirectory): CacheDirectory => (one.root === directory ? { ...one, isRestored: false } : one);
    return this.#turns.run(() => this.#change({ caches: this.settings.caches.map(ended) }));
  }

  /** An epoch can end when only the first shard has the settings, so the worker calls this too. */
  async settle(): Promise<void> {
    const { settings } = this;
    if (settings.number <= this.#settledNumber) return;
    await this.#callsOf.everywhere((calls) => calls.settleKeep(settings));
    this.#settledNumber = Math.max(this.#settledNumber, settings.number);
  }

  async #marksOf({ root }: KeepRoot): Promise<Readonly<Record<"isCached" | "isTop" | "hasOrigin", boolean>>> {
    const inode = (await this.#parts.views.inode(live, root)) ?? { xattrNames: [] };
    return { isCached: isCached(inode), isTop: isKeptTop(inode), hasOrigin: hasOrigin(inode) };
  }

  async #mark({ root, path }: KeepRoot, use: TopUse): Promise<void> {
    try {
      await this.#callsOf.ofInode(root).markKept(root, use);
    } catch (reason) {
      const { code } = CfsError.from(reason);
      if (code === "NOT_EMPTY") throw new CfsError(code, `${shownName(path)} is not empty`);
      throw code === "NOT_FOUND" ? new CfsError(code, `${shownName(path)} has been deleted`) : reason;
    }
  }

  async #change(change: Partial<KeepSettings>): Promise<void> {
    const settings = { ...this.settings, ...change, number: this.settings.number + 1 };
    assert(Math.max(settings.defaults.length, settings.caches.length) <= keepRootsMax, "the settings fit their format");
    await changeKeepIn(this.#parts.shards, 0, { kind: "settings", settings });
    await this.settle();
  }
}
