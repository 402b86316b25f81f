/** What a `CachedVfs` is built on, and what it reports of itself. */
import type { Clock, IdRange, Logger } from "@cfs/core";
import type { Slabs } from "./commands/write-memory.ts";
import type { HandOver } from "./hand-over/hand-over.ts";
import type { ContentCache } from "./ports/content-cache.ts";
import type { DataReader, Remote } from "./ports/remote.ts";

export interface CachedVfsParts {
  readonly remote: Remote;
  /** Reads the data of files. Default: the remote. */
  readonly reader?: DataReader;
  /** Reads of files whose changes are durable go through it. */
  readonly cache?: ContentCache | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Memory for the bytes of writes that are on their way. Default: ordinary memory. */
  readonly slabs?: Slabs | undefined;
  /** The users and groups that the server lets this machine act as. Default: all. */
  readonly ids?: IdRange | null;
  /** Other mounts may wait for this one, so its backlog is limited in time too. Default false. */
  readonly isShared?: boolean;
  /** The remote has commands of a mount that was killed, up to `lastSeq`. */
  readonly inherited?: { readonly durableSeq: number; readonly lastSeq: number } | undefined;
  /** Has the open files of the worker before, and keeps those of this one. */
  readonly handOver?: HandOver | undefined;
}

/** What a mount holds in memory, for metrics. */
export interface CachedVfsHoldings {
  readonly inodes: number;
  readonly names: number;
  readonly inlineBytes: number;
  readonly xattrBytes: number;
  readonly lookedUpInodes: number;
  readonly openFiles: number;
  readonly undurableBytes: number;
  readonly poolBytes: number;
}
