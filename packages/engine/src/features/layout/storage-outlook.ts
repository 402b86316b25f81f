/**
 * What the settings of all directories mean for the drives as they are, on the coordinator. The
 * verdict cannot wait, so this keeps what `refresh` has last read of the directories.
 */
import type { Clock, StorageSetting } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Planner, SegmentStore, Target, Tolerance } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { StorageSettings, StoredDirectory } from "./storage-settings.ts";
import type { Census } from "../../upkeep/repair/census.ts";
import type { Views } from "../../shards/views/views.ts";
import { lastResult } from "../../io/placement/data-cost.ts";
import type { DataCost } from "../../io/placement/data-cost.ts";
import { lowerOf } from "../../upkeep/repair/layout-tally.ts";

export interface StorageOutlookParts {
  readonly segments: Pick<SegmentStore, "planner">;
  readonly goals: Goals;
  readonly storage: StorageSettings;
  readonly cost: Pick<DataCost, "rootSetting">;
  readonly views: Pick<Views, "inode">;
}

export interface Spill {
  readonly driveClass: string;
  /** Undefined: all drives with free space. */
  readonly to: string | undefined;
}

const unmetMax = 20;
/** The deletion of a directory changes no table, and shows after this time. */
const keptMs = 5_000;

export class StorageOutlook {
  readonly #parts: StorageOutlookParts;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #comingTolerance: () => Tolerance;
  /** The different settings of the directories that exist. */
  #settings: readonly StorageSetting[] = [];
  #read: { readonly number: number; readonly planner: Planner; readonly atMs: number } | null = null;
  #reading: Promise<void> | null = null;
  unmet: readonly (StoredDirectory & { readonly why: string })[] = [];

  constructor(parts: StorageOutlookParts, clock: Pick<Clock, "monotonicMs">) {
    this.#parts = parts;
    this.#clock = clock;
    this.#comingTolerance = lastResult(
      () => [parts.segments.planner, this.#settings],
      () => this.#findComingTolerance(),
    );
  }

  refresh(): Promise<void> {
    return (this.#reading ??= this.#refresh().finally(() => (this.#reading = null)));
  }

  async #refresh(): Promise<void> {
    const { goals, storage, segments } = this.#parts;
    const now = { number: await goals.refresh(), planner: segments.planner, atMs: this.#clock.monotonicMs() };
    if (this.#read?.number === now.number && this.#read.planner === now.planner && now.atMs < this.#read.atMs + keptMs) return;
    [this.#settings, this.unmet] = goals.settings.length === 0 ? [[], []] : [await this.#liveSettings(), await storage.unmet(unmetMax)];
    this.#read = now;
  }

  async #liveSettings(): Promise<StorageSetting[]> {
    const { storage, views } = this.#parts;
    const found = new Map<string, StorageSetting>();
    for (const { root } of await storage.list()) {
      const setting = storage.inTree(root);
      const key = JSON.stringify(setting);
      if (!found.has(key) && ((await views.inode(live, root))?.nlink ?? 0) > 0) found.set(key, setting);
    }
    return [...found.values()];
  }

  /** For new and for old data of each setting: where it belongs, and where it goes now. */
  get #ways(): readonly { readonly ideal: Target; readonly now: Target }[] {
    const { goals, cost, segments } = this.#parts;
    const { targets } = segments.planner;
    return [cost.rootSetting, ...this.#settings].flatMap((setting) => {
      const [young, old] = [goals.wishOf(setting, false), goals.wishOf(setting, true)];
      return [
        { ideal: targets.ideal(young), now: targets.fresh(young) },
        { ideal: targets.ideal(old), now: targets.resting(old) },
      ];
    });
  }

  #findComingTolerance(): Tolerance {
    const all = Array.from(new Set(this.#ways.map(({ now }) => now)), (target) => this.#parts.segments.planner.toleranceOfNew(target));
    return all.reduce((one, other) => lowerOf(one, other));
  }

  /** A census can be minutes old, and what was written or moved since can have less parity. */
  toleranceOf(census: Census): Tolerance {
    const isLimited = census.planner.writable[0]?.safetyLimit !== undefined;
    if (!isLimited && !census.hasOwnCodes && this.#settings.length === 0) return census.tolerance ?? census.planner.newTolerance;
    const coming = this.#comingTolerance();
    return lowerOf(census.tolerance ?? coming, coming);
  }

  /** The classes that are too full for the data that belongs there. */
  get spills(): readonly Spill[] {
    const { writable, targets } = this.#parts.segments.planner;
    const full = writable.filter(
      ({ driveClass, isFull, isTight }) => isFull === true || (isTight === true && driveClass === targets.classes[0]),
    );
    return [...new Set(full.flatMap(({ driveClass }) => driveClass ?? []))].flatMap((driveClass) => {
      const way = this.#ways.find(({ ideal, now }) => ideal.driveClass === driveClass && now.driveClass !== driveClass);
      return way === undefined ? [] : { driveClass, to: way.now.driveClass };
    });
  }
}
