/** The parts that all work of a replica shares. They are made anew after each error. */
import type { ConflictFolder } from "./conflict-folder.ts";
import type { Decisions } from "./decisions.ts";
import type { IdMap } from "./id-map.ts";
import type { OpenFiles } from "./open-files.ts";
import type { ReplicaPorts, ReplicaSettings } from "./ports.ts";
import type { ReplicaRules } from "./rules.ts";
import { SharedTree } from "./shared-tree.ts";
import type { Store } from "./store.ts";

export interface Counts {
  receivedBytes: number;
  sentBytes: number;
  /** Of the round that is being merged. */
  doneBytes: number;
}

export interface Site {
  readonly ports: ReplicaPorts;
  readonly settings: ReplicaSettings;
  readonly rules: ReplicaRules;
  readonly ids: IdMap;
  readonly store: Store;
  readonly conflicts: ConflictFolder;
  readonly decisions: Decisions;
  readonly openFiles: OpenFiles;
  readonly counts: Counts;
}

/** Our tree as the other site has last seen it. Null before our first round. */
export function baseOf({ ports, settings, store }: Site): SharedTree | null {
  return store.cursor.base === 0 ? null : new SharedTree(ports, settings.root, store.cursor.base);
}
