/**
 * Buckets as directories: where every operation on objects begins.
 *
 * The store caches nothing. The vfs does that under leases, so gateways and mounts agree at once.
 * No function in this folder keeps a lookup of the vfs: an inode may be gone at any `await`.
 */
import { assert } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Attributes, CachedVfs, Caller, DurableScope } from "@cfs/vfs";
import type { S3Caller } from "../auth/caller.ts";
import type { ObjectKeys } from "../encryption/object-keys.ts";
import { S3Error } from "../http/s3-error.ts";
import { noSuchBucket } from "./directories.ts";
import { durably } from "./durably.ts";
import { plainHooks } from "./hooks.ts";
import type { ObjectHooks } from "./hooks.ts";
import { DoubleCounts } from "./quota-advance.ts";
import type { Advance } from "./quota-advance.ts";
import type { StoredObject } from "./stored-object.ts";
import { findEntry } from "./walk.ts";
import { WriteBatches } from "./write-batches.ts";

export interface Bucket {
  readonly store: Store;
  readonly vfs: CachedVfs;
  readonly name: string;
  readonly ino: InodeNumber;
  readonly attributes: Attributes;
  /** Whose permissions and quotas count. */
  readonly caller: Caller;
  /** Of the key that asks. Root of a tenant's mount can forge all that the gateway stores there. */
  readonly tenant: string | null;
  /** Of a request that frees space, or that takes the place of what it shares. */
  readonly advance?: Advance | undefined;
}

/** Wider than the rules for new buckets, so that more directories of a mount are buckets. */
export function isBucketName(name: string): boolean {
  return /^[A-Za-z0-9][A-Za-z0-9._-]{0,254}$/.test(name);
}

export function isOwner({ attributes, caller }: Bucket): boolean {
  return caller.uid === 0 || caller.uid === attributes.uid;
}

export function mustOwn(bucket: Bucket): void {
  if (!isOwner(bucket)) throw new S3Error("AccessDenied", "Only the owner of the bucket may do this.");
}

export class Store {
  hooks: ObjectHooks = plainHooks;
  /** Bytes that readers have asked for, and that their clients have not taken yet. */
  heldBytes = 0;
  /** The part of them that the servers have not sent yet. */
  readingBytes = 0;
  readonly batches: WriteBatches = new WriteBatches();
  readonly doubleCounts: DoubleCounts = new DoubleCounts();
  /** The touched files that are being read. It has one entry for a request at most. */
  readonly comparisons: Map<string, Promise<StoredObject>> = new Map();
  /** How many changes of each key are under way. It has one entry for a request at most. */
  readonly #changing: Map<string, { count: number; readonly scope: DurableScope }> = new Map();
  readonly #keys: ObjectKeys | undefined;

  /** Without `keys` it serves no request for the content of an object. */
  constructor(keys?: ObjectKeys) {
    this.#keys = keys;
  }

  get keys(): ObjectKeys {
    assert(this.#keys !== undefined, "a store that serves content has keys");
    return this.#keys;
  }

  async bucket({ vfs, root, user, tenant }: S3Caller, name: string): Promise<Bucket> {
    const attributes = isBucketName(name) ? await findEntry(vfs, root, name as Name, user) : null;
    if (attributes?.kind !== "directory") throw noSuchBucket(name);
    return { store: this, vfs, name, ino: attributes.ino, attributes, caller: user, tenant };
  }

  /** Runs a change of the key, and returns when it is durable. */
  async change<T>(bucket: Bucket, key: string, work: () => Promise<T>): Promise<T> {
    const id = `${bucket.ino}/${key}`;
    const changing = this.#changing.get(id) ?? { count: 0, scope: bucket.vfs.swaps.fromNow };
    this.#changing.set(id, changing);
    changing.count++;
    try {
      return await durably(bucket.vfs, work);
    } finally {
      if (--changing.count === 0) this.#changing.delete(id);
    }
  }

  /**
   * The vfs shows a change before the server has it. So a reader calls this after it has looked,
   * and never reports an object that a crash could take back.
   */
  settled(bucket: Bucket, key: string): Promise<void> | undefined {
    const changing = this.#changing.get(`${bucket.ino}/${key}`);
    return changing && durably(bucket.vfs, () => undefined, changing.scope);
  }
}
