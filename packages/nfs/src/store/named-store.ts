/** What a tree needs from the store of its metadata, and from the store of its content. */
import type { OrderedKv } from "@cfs/namespace";
import type { LogPlace } from "./intent-log.ts";
import type { PackFolders, PackStore } from "./pack-store.ts";

export interface NamedStore extends AsyncDisposable {
  readonly folders: PackFolders;
  readonly packs: PackStore;
  /** Each one returns how many bytes a tree uses here. */
  readonly users: (() => number)[];
  /** No new file fits. */
  readonly isFull: boolean;
  /** Locks the tree against other gateways. */
  metadataOf(tree: string): Promise<OrderedKv>;
  /** Call `metadataOf` first. Null if the store has no intent logs. */
  logPlaceOf(tree: string): Promise<LogPlace | null>;
  freeBytes(): number;
}
