/** The settings for codes and classes, on the coordinator. They are lines of the table of trees. */
import { codeText } from "@cfs/core";
import type { InodeNumber, StorageSetting } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { SegmentStore, Target } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { Views } from "../../shards/views/views.ts";
import type { Trees } from "../trees/trees.ts";
import type { Goals } from "../../io/placement/goals.ts";

export interface StorageSettingsParts {
  readonly shards: Pick<Shards, "first" | "offer">;
  readonly store: Pick<SegmentStore, "planner">;
  readonly goals: Goals;
  readonly trees: Trees;
  readonly views: Pick<Views, "inode">;
}

export interface StoredDirectory {
  readonly root: InodeNumber;
  /** Of the time when it got the setting, one char for each byte. */
  readonly path: string;
  readonly own: StorageSetting;
}

interface StorageCalls {
  storageRefresh(): Promise<number>;
}

export class StorageSettings {
  readonly #parts: StorageSettingsParts;
  readonly #callsOf: CallsOf<StorageCalls>;

  constructor(parts: StorageSettingsParts) {
    this.#parts = parts;
    this.#callsOf = parts.shards.offer<StorageCalls>({ storageRefresh: () => parts.goals.refresh() });
  }

  /** Replaces the directory's own setting. Its data follows in the background. */
  async set(root: InodeNumber, path: string, setting: StorageSetting): Promise<void> {
    await this.#parts.trees.setStorage(root, path, setting);
    await this.#callsOf.everywhere((calls) => calls.storageRefresh());
  }

  /** Also directories that have been deleted. */
  async list(): Promise<StoredDirectory[]> {
    const { trees } = this.#parts;
    return (trees.wasEverUsed ? await trees.listAll() : []).flatMap(({ root, path, storage }) =>
      storage ? { root, path, own: storage } : [],
    );
  }

  /** What holds in a tree, with all that it inherits. */
  inTree(tree: InodeNumber | 0): StorageSetting {
    return this.#parts.goals.settingOf(this.#parts.shards.first.state, tree);
  }

  /** Where data with this setting ends up when nobody uses it. */
  finalTarget(setting: StorageSetting): Target {
    return this.#parts.store.planner.targets.ideal(this.#parts.goals.wishOf(setting, true));
  }

  /** Why the drives cannot meet the setting; null if they can. */
  shortage({ redundancy, placement }: StorageSetting): string | null {
    const { targets } = this.#parts.store.planner;
    const [first, last] = [placement?.driveClass, (placement?.old ?? placement)?.driveClass];
    return targets.shortage({ redundancy, driveClass: first }) ?? targets.shortage({ redundancy, driveClass: last });
  }

  /** Lost drives count here, but not at `set`, because they are about to be replaced. */
  #whyUnmet(setting: StorageSetting): string | null {
    const { planner } = this.#parts.store;
    const { targets, writable } = planner;
    const code = this.finalTarget(setting);
    const isShort = setting.redundancy !== "auto" && code.hasOwnCode === true && planner.isUnfit(code);
    const why = `${codeText(code)} needs ${code.k + code.m} ${targets.unit}s, and only ${targets.unitCount(writable)} work`;
    return this.shortage(setting) ?? (isShort ? why : targets.lackOfSpace({ redundancy: setting.redundancy }));
  }

  /** The directories whose setting the drives do not meet any more. */
  async unmet(limit: number): Promise<(StoredDirectory & { readonly why: string })[]> {
    const found: (StoredDirectory & { readonly why: string })[] = [];
    for (const directory of await this.list()) {
      const why = found.length < limit ? this.#whyUnmet(this.inTree(directory.root)) : null;
      if (why !== null && ((await this.#parts.views.inode(live, directory.root))?.nlink ?? 0) > 0) found.push({ ...directory, why });
    }
    return found;
  }
}
