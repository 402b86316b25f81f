/** What a server and its indexer ask of each other. Arguments and results are plain data. */
import type {
  IndexAgesReply,
  IndexAgesRequest,
  IndexColumn,
  IndexQueryRequest,
  IndexUsageReply,
  IndexUsageRequest,
  IndexUsersReply,
  IndexUsersRequest,
} from "@cfs/api";
import type { InodeNumber, Name } from "@cfs/core";
import type { FeedEvent, FeedPage } from "@cfs/namespace";

/** An upgrade can replace the indexer's code under a server. So each change here raises this. */
export const protocolVersion = 3;
/** Of servers up to 0.3.0. They delete the index if the indexer refuses them three times. */
export const protocolWithoutMoves = 1;
/** An indexer that finds its files damaged writes this before its last words. */
export const damagedMark = "the index is damaged, and is built again: ";

export interface IndexerSettings {
  readonly protocolVersion: number;
  /** A cluster that is restored has other nodes, and an index of the old ones is wrong for it. */
  readonly nodeId: string;
  readonly directory: string;
  /** For the whole process. */
  readonly memoryBytes: number;
}

/** Where the data of a file is. The first one stands for no data. */
export const tiers = [null, "drives", "both", "s3", "mixed"] as const;

/** `type` and `tier` are places in `fileKinds` and `tiers`. Times are microseconds since 1970. */
export const factNames = [
  "ino",
  "type",
  "size",
  "allocated",
  "stored",
  "uid",
  "gid",
  "mode",
  "links",
  "atime",
  "mtime",
  "ctime",
  "tier",
  "is_packed",
] as const;

/** Stands for an ACL that is too long to keep. It lets only the owner in. */
export const longAcl = "long";

/** Of inodes that have a name. */
export interface Facts {
  /** For each inode, a number for each of `factNames`. */
  readonly numbers: number[];
  /** The access ACLs of directories, as hex digits or `longAcl`. */
  readonly acls: [ino: number, acl: string][];
}

export interface Names {
  readonly parents: number[];
  readonly names: Name[];
  readonly inos: number[];
}

/** `last`: where the next page goes on; null at the end. */
export type Page<Content> = Content & { readonly last: string | null };

export type Changes = FeedPage<FeedEvent>;

export interface Moves {
  /** Packed files that may have another `stored` or `tier`. */
  readonly inos: readonly InodeNumber[];
  /** Any other file may too. */
  readonly isGap: boolean;
  readonly hasMore: boolean;
  /** For each shard. */
  readonly counts: readonly number[];
}

/** The file system, as the indexer reads it. */
export interface Source {
  /** Each change that the pages do not show yet has an event behind `position`. */
  begin(): Promise<{ readonly position: string; readonly shardCount: number; readonly inodeCount: number }>;
  namePage(shard: number, after: string | null): Promise<Page<Names>>;
  factPage(shard: number, after: string | null): Promise<Page<Facts>>;
  /** `isUrgent`: also those of this moment, which the feed would give a little later. */
  changes(position: string, isUrgent: boolean): Promise<Changes>;
  /** Of `pageRecords` inodes at most. */
  facts(inos: readonly InodeNumber[]): Promise<Facts>;
  /** What has moved since the `counts` of an earlier answer. Without any, that is a gap. */
  moves(counts: readonly number[]): Promise<Moves>;
}

export const pageRecords = 1_024;

export interface Report {
  readonly state: "starting" | "building" | "ready" | "failed";
  readonly completeUntilMs: number;
  readonly doneRecords: number;
  readonly totalRecords: number;
  readonly problem: string;
  readonly diskBytes: number;
}

export const firstReport: Report = { state: "starting", completeUntilMs: 0, doneRecords: 0, totalRecords: 0, problem: "", diskBytes: 0 };

export interface ServerCalls extends Source {
  report(report: Report): Promise<void>;
  /** Every few seconds. The server ends an indexer that is silent. */
  beat(): Promise<void>;
}

export interface QueryResult {
  readonly columns: readonly IndexColumn[];
  readonly rowCount: number;
  readonly isCut: boolean;
}

export type Answer<Reply> = Omit<Reply, "index">;

/** The folder in the index's directory for results on their way. Each is named by its `id`. */
export const resultsFolder = "results";

export interface IndexerCalls {
  /** Resolves when the index is complete until then, or after the wait. */
  catchUp(untilMs: number, waitMs: number): Promise<void>;
  query(id: number, request: IndexQueryRequest): Promise<QueryResult>;
  users(id: number, request: IndexUsersRequest): Promise<Answer<IndexUsersReply>>;
  usage(id: number, request: IndexUsageRequest): Promise<Answer<IndexUsageReply>>;
  ages(id: number, request: IndexAgesRequest): Promise<Answer<IndexAgesReply>>;
  cancel(id: number): Promise<void>;
}
