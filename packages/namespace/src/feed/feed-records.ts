/**
 * The records and the command of the change feed (docs/internals/feed.md).
 *
 * Each shard numbers its items 0, 1, 2 … An item is an event, or a mark of a transaction.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { FileKind, Inode } from "../state/records.ts";
import type { TransactionId } from "../transaction/transactions.ts";

export const feedPageItems = 256;
/** Pages or batches that one command drops: they bound the time of a turn. */
export const feedDropPagesMax = 8;
export const feedDropBatchesMax = 256;
export const webhooksMax = 32;

/** The positions are on disk: never changed. `accessed` sets only the access time. */
export const feedEventKinds = ["created", "linked", "renamed", "deleted", "written", "attributes", "accessed"] as const;
export type FeedEventKind = (typeof feedEventKinds)[number];

export interface FeedEvent {
  readonly kind: FeedEventKind;
  /** Since 1970, by the clock of the mount. */
  readonly timeMs: number;
  readonly uid: number;
  readonly ino: InodeNumber;
  readonly type: FileKind;
  /** 0, with an empty name: the root, or an inode without a home. */
  readonly directory: InodeNumber | 0;
  readonly name: Name;
  /** These four are only of `renamed`. */
  readonly fromDirectory: InodeNumber | 0;
  readonly fromName: Name;
  readonly isExchange: boolean;
  /** What had the new name. After an exchange it has the old one. 0: nothing. */
  readonly replacedIno: InodeNumber | 0;
}

/**
 * The shard that decides a transaction has its events between `deciding` and `decided`. Each of the
 * others has `prepared`, and after a commit `finished`.
 */
export type FeedMark =
  | { readonly kind: "prepared" | "decided" | "finished"; readonly id: TransactionId }
  | { readonly kind: "deciding"; readonly id: TransactionId; readonly participants: readonly number[] };

export type FeedItem =
  | FeedEvent
  | FeedMark
  /** The event of a transaction in a shard that does not decide. It only owns past directories. */
  | { readonly kind: "part"; readonly inos: readonly InodeNumber[] }
  /** A repair has changed the tree without events. */
  | { readonly kind: "repaired" };

export interface FeedHead {
  readonly isOn: boolean;
  /** The items from `first` up to `count` exist. `first` is the start of a page. */
  readonly first: number;
  readonly count: number;
  /** Readers may have seen the items before this one, so they stand for no later change. */
  readonly sealed: number;
}

/** Where a directory is, and who may look into it. */
export interface DirectoryFacts extends Pick<Inode, "mode" | "uid" | "gid" | "parent"> {
  /** Empty if it has no home. */
  readonly name: Name;
  readonly acl: Uint8Array | null;
}

/** A directory as it was before the item with this number. */
export interface PastDirectory extends DirectoryFacts {
  readonly number: number;
  /** If a transaction of another shard has changed it: which of its events that was. */
  readonly cause: { readonly id: TransactionId; readonly step: number } | null;
}

/** The items of all shards up to one moment without transactions. Only in the first shard. */
export interface FeedBatch {
  /** That moment in milliseconds since 1970, or a little later: ids only rise. */
  readonly id: number;
  /** 0 for the first one after the feed was turned on. */
  readonly previousId: number;
  /** Batches before it, since the feed was turned on. */
  readonly number: number;
  readonly counts: readonly number[];
}

/** Only in the first shard. */
export interface FeedSettings {
  readonly keepMs: number;
  readonly eventsMax: number;
  /** When the feed last had a reader, roughly. 0 if it was never on. */
  readonly readMs: number;
}

export const feedDefaults: FeedSettings = { keepMs: 86_400_000, eventsMax: 10_000_000, readMs: 0 };

/** Only in the first shard. */
export interface Webhook {
  readonly name: string;
  readonly url: string;
  /** As bytes, and empty for the root. */
  readonly path: string;
  readonly secret: Uint8Array;
  /** The receiver has all events up to here. */
  readonly position: string;
}

export type FeedChange =
  | { readonly kind: "on" | "off" | "seal" }
  | { readonly kind: "dropPages"; readonly before: number }
  | { readonly kind: "batch"; readonly batch: FeedBatch }
  | { readonly kind: "dropBatches"; readonly ids: readonly number[] }
  | { readonly kind: "settings"; readonly settings: FeedSettings }
  | { readonly kind: "webhook"; readonly webhook: Webhook }
  | { readonly kind: "dropWebhook"; readonly name: string };

/** Only with `rulesWithSnapshots`. */
export interface ChangeFeed {
  readonly type: "changeFeed";
  readonly change: FeedChange;
}

export function isFeedEvent(item: FeedItem): item is FeedEvent {
  return "timeMs" in item;
}

/** The inodes that may have a past directory with the number of this item. */
export function pastDirectoriesOf(item: FeedItem): readonly InodeNumber[] {
  if (item.kind === "part") return item.inos;
  if (!isFeedEvent(item) || !["renamed", "deleted", "attributes"].includes(item.kind)) return [];
  const own = item.type === "directory" ? [item.ino] : [];
  return item.replacedIno !== 0 && (item.isExchange || own.length > 0) ? [...own, item.replacedIno] : own;
}
