/** The port to the bucket of one origin. Keys are bytes (keys.ts). */
import type { CfsError } from "@cfs/core";
import type { ByteRange } from "@cfs/object-store";
import type { KeyPage, ObjectFacts } from "./keys.ts";
import type { BucketAccess } from "./settings.ts";

export interface RequestCounts {
  listCount: number;
  headCount: number;
  getCount: number;
  putCount: number;
  deleteCount: number;
  fetchedBytes: number;
  sentBytes: number;
}

export interface ObjectVersion {
  readonly key: string;
  readonly etag: string;
  readonly sizeBytes: number;
  /** Default: the current one. */
  readonly versionId?: string | undefined;
}

export interface Condition {
  readonly key: string;
  /** The ETag that the key must have. Empty: it must have no object. */
  readonly oldEtag: string;
  /** The request was sent more than once, so an earlier attempt can still arrive. */
  readonly onRepeat?: () => void;
}

export interface Upload extends Condition {
  /** The object carries it, so that a server knows its own upload after a lost answer. */
  readonly token: string;
  readonly attributes?: ObjectAttributes;
}

/** What an object has beside its bytes. Only the bucket that has given them looks inside. */
export type ObjectAttributes = Readonly<Record<string, unknown>>;

/** Where a new object gets its attributes from, beside the object that it replaces. */
export interface Heritage {
  /** The key that a renamed file had. Else empty. */
  readonly oldKey: string;
  /** The object that it replaces is an earlier version of the same file. */
  readonly isEdit: boolean;
}

export interface UploadInParts extends Upload {
  readonly uploadId: string;
}

/** Each change of an object has a condition. A result of null says that it did not hold. */
export interface BucketWrites {
  /** It only reads. `firstBytes` are those of the new object, and null for a copy. */
  attributesFor(upload: Upload, heritage: Heritage, firstBytes: Uint8Array | null): Promise<ObjectAttributes>;
  /** Gives the new ETag. */
  put(upload: Upload, bytes: Uint8Array): Promise<string | null>;
  begin(upload: Upload): Promise<UploadInParts>;
  /** Parts count from 1. */
  putPart(upload: UploadInParts, number: number, bytes: Uint8Array): Promise<string>;
  copyPart(upload: UploadInParts, number: number, source: ObjectVersion, range: ByteRange): Promise<string | null>;
  complete(upload: UploadInParts, partEtags: readonly string[]): Promise<string | null>;
  abort(upload: Pick<UploadInParts, "key" | "uploadId">): Promise<void>;
  /** False if the key has another object. */
  delete(condition: Condition): Promise<boolean>;
}

export interface OriginBucket {
  readonly access: BucketAccess;
  readonly writes: BucketWrites;
  /** Several reads in a row have failed. Nobody should wait for one that is not needed. */
  readonly isAway: boolean;
  /** Of the last request that has only read. */
  readonly problem: CfsError | null;
  /** The header `x-amz-id-2` of the last listing. */
  readonly hostId: string | undefined;
  /**
   * Repeats the last read if it has failed and is due, so that a problem ends with its cause also
   * on a node that no program asks.
   */
  recheck(): Promise<void>;
  /** What lies directly below the prefix. */
  list(prefix: string, token: string | null): Promise<KeyPage>;
  /** The first keys at any depth. */
  firstKeys(prefix: string, count: number): Promise<KeyPage["objects"]>;
  /** Null only if the store says that there is no such object. */
  head(key: string): Promise<(ObjectFacts & Pick<Upload, "token">) | null>;
  /**
   * All bytes of the range. Null if the key has another object by now, or none. They may lie in
   * `into`, which has their length.
   */
  read(version: ObjectVersion, range: ByteRange, into?: Uint8Array): Promise<Uint8Array | null>;
  /** Null if the bucket does not keep that version, or does not show its versions. */
  versionIdOf(version: ObjectVersion): Promise<string | null>;
  /** Requests that are under way fail. */
  close(): Promise<void>;
}

/** `isImpatient`: a request fails with its first error. */
export type OpenBucket = (access: BucketAccess, counts: RequestCounts, isImpatient: boolean) => OriginBucket;

export function newCounts(): RequestCounts {
  return { listCount: 0, headCount: 0, getCount: 0, putCount: 0, deleteCount: 0, fetchedBytes: 0, sentBytes: 0 };
}
