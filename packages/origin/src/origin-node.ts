/** What the parts of one node share: the engine, the settings, and a bucket for each origin. */
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Random } from "@cfs/core";
import { isPassing } from "@cfs/engine";
import type { CallsOf, Ports, Shards } from "@cfs/engine";
import { originMarkOf } from "@cfs/namespace";
import type { Inode, OriginChange, OriginMark } from "@cfs/namespace";
import { newCounts } from "./bucket.ts";
import type { OpenBucket, OriginBucket, RequestCounts } from "./bucket.ts";
import { Fences } from "./fences.ts";
import { S3Bucket } from "./s3-bucket.ts";
import { decodeSettings } from "./settings.ts";
import type { BucketAccess, BucketAddress, OriginSetting } from "./settings.ts";
import { SpanMemory } from "./span-memory.ts";

export interface OriginParts {
  readonly engine: Ports<
    "shards" | "origin" | "views" | "keep" | "sharing" | "reads" | "work" | "capacity" | "cost" | "workers" | "snapshots"
  >;
  readonly clusterId: string;
  /** The bucket of the S3 tier. Only the coordinator asks. */
  readonly tier: () => BucketAddress | null;
  /** Default: a store with the API of S3. */
  readonly openBucket?: OpenBucket;
  /** How long a request without an answer can still arrive. Default: as with AWS. */
  readonly doubtMs?: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface Marked {
  /** Good until the next command. */
  readonly inode: Inode;
  readonly mark: OriginMark;
}

const accessFields = ["url", "endpoint", "region", "profile"] as const satisfies (keyof BucketAccess)[];

export function changeOriginIn(shards: Shards, shard: number, change: OriginChange): Promise<void> {
  return shards.commit(shard, { type: "changeOrigin", change }, `shard ${shard + 1} rejected the step "${change.kind}" of an origin`);
}

/** A program must not take a missing bucket for a missing file, or its rights for its own. */
export function errorForPrograms(reason: unknown): CfsError {
  const error = CfsError.from(reason);
  return error.code === "STALE_HANDLE" || isPassing(error)
    ? error
    : new CfsError("IO", error.text, { cause: error, details: error.details });
}

export class OriginNode {
  readonly parts: OriginParts;
  /** No eviction drops bytes of these files, because they are about to become local. */
  readonly pinned: Set<InodeNumber> = new Set();
  readonly fences: Fences = new Fences();
  readonly memory: SpanMemory;
  readonly #callsOf: CallsOf<{ originSettings(): readonly OriginSetting[] }>;
  readonly #buckets = new Map<number, OriginBucket>();
  readonly #counts = new Map<number, RequestCounts>();
  readonly #running = new Set<Promise<unknown>>();
  isClosed = false;

  constructor(parts: OriginParts) {
    this.parts = parts;
    this.memory = new SpanMemory(parts.clock, (work) => this.own(work));
    this.#callsOf = parts.engine.shards.offer({ originSettings: () => this.settings });
  }

  /** Exact on the coordinator. Elsewhere they can be behind. */
  get settings(): readonly OriginSetting[] {
    return decodeSettings(this.parts.engine.shards.firstReplica.state.origins.settings);
  }

  async settingOf(id: number): Promise<OriginSetting> {
    const find = (all: readonly OriginSetting[]): OriginSetting | undefined => all.find((one) => one.id === id);
    const setting = find(this.settings) ?? find(await this.#callsOf.ofShard(0).originSettings());
    if (setting === undefined) throw new CfsError("IO", "the origin of this file has been removed");
    return setting;
  }

  /** For an inode of this node. Null if it is gone, or has no origin. */
  marked(ino: InodeNumber): Marked | null {
    const { state } = this.parts.engine.shards.ofInode(ino);
    const inode = state.inode(ino);
    const mark = inode && originMarkOf(state, inode);
    return inode && mark && { inode, mark };
  }

  /**
   * Those of the present roster. The shard of the inode may have left this node since it was found.
   */
  shardsWith(ino: InodeNumber): Shards {
    const { pinned } = this.parts.engine.shards;
    if (!pinned.hasInode(ino)) throw new CfsError("AGAIN", `inode ${ino} has left this server`);
    return pinned;
  }

  /** No mount changes or caches the inodes meanwhile. This node serves the first one. */
  async underLeases<Result>(
    inos: readonly InodeNumber[],
    work: (open: ReadonlySet<InodeNumber>, shards: Shards) => Promise<Result>,
  ): Promise<Result> {
    this.shardsWith(inos[0] as InodeNumber);
    return this.parts.engine.keep.leases.during(inos, work);
  }

  async bucketOf(id: number): Promise<OriginBucket> {
    const setting = await this.settingOf(id);
    if (this.isClosed) throw new CfsError("AGAIN", "this server does not serve any more");
    const open = this.#buckets.get(id);
    if (open !== undefined && accessFields.every((field) => open.access[field] === setting[field])) return open;
    if (open !== undefined) this.own(open.close());
    const bucket = this.newBucket(setting, this.countsOf(id), false);
    this.#buckets.set(id, bucket);
    return bucket;
  }

  newBucket(...what: Parameters<OpenBucket>): OriginBucket {
    return this.parts.openBucket?.(...what) ?? new S3Bucket(this.parts.clock, ...what);
  }

  /** 96 random bits. */
  newToken(): string {
    return [0, 1, 2]
      .map(() =>
        Math.floor(this.parts.random.next() * 2 ** 32)
          .toString(16)
          .padStart(8, "0"),
      )
      .join("");
  }

  /** Undefined before its first request. */
  openBucket(id: number): OriginBucket | undefined {
    return this.#buckets.get(id);
  }

  countsOf(id: number): RequestCounts {
    const counts = this.#counts.get(id) ?? newCounts();
    this.#counts.set(id, counts);
    return counts;
  }

  /** Closes what is left of removed origins. */
  keepOnly(ids: readonly number[]): void {
    for (const id of [...this.#counts.keys()].filter((known) => !ids.includes(known))) {
      this.own(this.#buckets.get(id)?.close() ?? Promise.resolve());
      this.#buckets.delete(id);
      this.#counts.delete(id);
    }
  }

  recheckBuckets(): void {
    for (const bucket of this.#buckets.values()) this.own(bucket.recheck());
  }

  /** `close` waits for the work. It has told its callers of an expected failure. */
  own(work: Promise<unknown>): void {
    const onError = (reason: unknown): void => {
      // A defect stays an unhandled rejection, which ends the process.
      if (!(reason instanceof CfsError)) throw reason;
      this.parts.logger.debug("work of an origin failed", { reason: reason.message });
    };
    const ended: Promise<unknown> = work.catch(onError).finally(() => this.#running.delete(ended));
    this.#running.add(ended);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.keepOnly([]);
    while (this.#running.size > 0) await Promise.allSettled([...this.#running]);
  }
}
