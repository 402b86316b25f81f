/** Who sends a request, and how the server learns that from an access key. */
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, CachedVfs, Caller } from "@cfs/vfs";

export interface S3Caller {
  /** Null for a request without a signature. */
  readonly accessKey: string | null;
  /** Its `groups` are never null, so the `vfs` checks permissions. */
  readonly user: Caller;
  /** It has real inode numbers, also for a tenant: only `root` confines the caller. */
  readonly vfs: CachedVfs;
  /** The directory of `vfs` that holds the buckets. The gateway holds a reference to it. */
  readonly root: InodeNumber;
  readonly tenant: string | null;
  /** The server refuses all methods but GET, HEAD and OPTIONS. */
  readonly isReadOnly: boolean;
}

export interface AccessKey {
  readonly secretKey: string;
  /** The server calls it only after it has verified the signature. */
  caller(): Awaitable<S3Caller>;
}

export interface KeyRing {
  /** Null for a key that is unknown or revoked. The server asks for every request. */
  find(accessKey: string): Awaitable<AccessKey | null>;
  /** Throws why this session token does not count. Without it, none does. */
  findShort?(accessKey: string, token: string): Promise<AccessKey>;
  anonymous(): Awaitable<S3Caller>;
}
