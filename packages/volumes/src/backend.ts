/**
 * The port through which volumes reach their storage: a cluster, a directory, memory or S3.
 *
 * A back end keeps records and images. An image is the bytes of one volume or one snapshot. It has
 * no size: what was never written reads as zeros. The rules about names, states and attachments are
 * above this port, so they are the same everywhere. Every change of a record or of a whole image is
 * durable when its promise resolves.
 */
import { CfsError } from "@cfs/core";
import type { Awaitable, ReadResult } from "@cfs/vfs";
import type { VolumeRecord } from "./volume-record.ts";

export const blockBytes = 4096;

export interface Extent {
  readonly lengthBytes: number;
  /** A hole takes no space and reads as zeros. */
  readonly isHole: boolean;
}

/**
 * An open image. Ranges are not empty, and need no alignment. Buffers are borrowed
 * until the call settles. After STALE_HANDLE the disk is useless forever.
 */
export interface Disk {
  read(offsetBytes: number, target: Uint8Array): Awaitable<void>;
  /** As `read`, without a copy. The caller releases the result. Null: it must use `read`. */
  lend?(offsetBytes: number, lengthBytes: number): Promise<ReadResult | null>;
  write(offsetBytes: number, data: Uint8Array): Awaitable<void>;
  zero(offsetBytes: number, lengthBytes: number): Awaitable<void>;
  /** Makes all changes durable that had settled before the call. */
  flush(): Awaitable<void>;
  /** Describes the beginning of the range in 1 to `countMax` extents. */
  extents(offsetBytes: number, lengthBytes: number, countMax: number): Awaitable<Extent[]>;
  close(): Awaitable<void>;
}

/** Shows other processes that this one uses something. It ends when the process dies. */
export interface Claim {
  /** A cluster drops the claims of a process that it cannot reach. This takes the claim again. */
  renew(): Awaitable<void>;
  release(): Awaitable<void>;
}

export interface Backend {
  /** Names the back end in messages. */
  readonly location: string;

  names(): Awaitable<string[]>;
  load(name: string): Awaitable<VolumeRecord | null>;
  /** Fails unless the stored record has the version before this one. */
  save(record: VolumeRecord): Promise<void>;
  erase(name: string): Promise<void>;

  /** Runs `work` while no other call, in any process, has one of the names. Calls do not nest. */
  exclusive<T>(names: readonly string[], work: () => Promise<T>): Promise<T>;
  /** Several claims can have one key. */
  claim(key: string): Awaitable<Claim>;
  isClaimed(key: string): Awaitable<boolean>;

  /** Chooses the id of an image that can share data with `source`. */
  newImageId(source: string | null): Awaitable<string>;
  /** The new image is empty, or has what `source` had at one moment during the call. */
  createImage(id: string, source: string | null): Promise<void>;
  /** Fails if retention or a flag keeps the image as it is. */
  mustBeChangeable(id: string): Awaitable<void>;
  /** Afterwards no other image needs this one, so its removal needs no space. */
  separateCopies(id: string): Awaitable<void>;
  /** Succeeds also if the image does not exist. */
  removeImage(id: string): Promise<void>;
  /** 0 for an image that does not exist. */
  allocatedBytes(id: string): Awaitable<number>;

  /** Opening for writing fences the writer before. */
  open(id: string, isWriter: boolean): Promise<Disk>;
  /** When this resolves, no disk that was opened before can change the image. */
  fence(id: string): Promise<void>;
  close(): Promise<void>;
}

export function fenced(): CfsError {
  return new CfsError("STALE_HANDLE", "the volume was detached from this client");
}
