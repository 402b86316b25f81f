/**
 * The directories that a setting is bound to, as a discard meets them, on the coordinator. Some
 * forbid it. Others lose their setting, because nobody could name them to remove it.
 */
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { KeptDirectories } from "../keep/kept-directories.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Schedules } from "../snapshots/schedules.ts";
import { isDiscarded } from "../../shards/views/view-paths.ts";
import type { Views } from "../../shards/views/views.ts";
import type { Trash } from "../trash/trash.ts";

export interface SettledDirectoriesParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly directories: Pick<KeptDirectories, "settings" | "removeCache">;
  readonly schedules: Pick<Schedules, "roots" | "remove">;
  readonly trash: Pick<Trash, "roots" | "change" | "whenJudged">;
}

export interface Guard {
  /** "the directory of the tenant a". */
  readonly what: string;
  readonly next: string;
}

export class SettledDirectories {
  readonly #parts: SettledDirectoriesParts;
  /** The engine cannot read the records of sites. */
  sharedRoots: () => readonly InodeNumber[] = () => [];

  constructor(parts: SettledDirectoriesParts) {
    this.#parts = parts;
  }

  /** No discard takes these, and the worker does not enter them. */
  guarded(): ReadonlyMap<InodeNumber, Guard> {
    const { shards, directories } = this.#parts;
    const all = new Map<InodeNumber, Guard>();
    for (const { root } of directories.settings.defaults)
      all.set(root, { what: "a directory with a retention default", next: "remove the default first: cfs admin retention remove PATH" });
    for (const root of this.sharedRoots())
      all.set(root, { what: "a directory that is shared with another site", next: "end the pair first: cfs admin site remove" });
    for (const { root, name } of shards.first.state.trust().tenants.values())
      all.set(root, { what: `the directory of the tenant ${name}`, next: `remove the tenant first: cfs admin tenant remove ${name}` });
    return all;
  }

  /** Ends the schedules and the trash of discarded directories. Snapshots and entries stay. */
  async release(): Promise<void> {
    const { views, schedules, trash } = this.#parts;
    for (const root of await schedules.roots()) if (await isDiscarded(views, root)) await schedules.remove(root);
    const ended = new Set<InodeNumber>();
    for (const { root } of trash.roots) if (await isDiscarded(views, root)) ended.add(root);
    if (ended.size === 0) return;
    await trash.whenJudged();
    await trash.change((old) => old.filter(({ root }) => !ended.has(root)));
  }

  /** The top of a cache can go only without its setting, and loses that only while it is empty. */
  async releaseCache(directory: InodeNumber): Promise<void> {
    const { views, directories } = this.#parts;
    const cache = directories.settings.caches.find(({ root }) => root === directory);
    if (cache === undefined || (await views.inode(live, directory))?.entryCount !== 0) return;
    if (await isDiscarded(views, directory)) await directories.removeCache(cache);
  }
}
