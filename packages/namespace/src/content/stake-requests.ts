/** What a mount asks of its server to write a file beside others (docs/internals/stakes.md). */
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "../state/records.ts";

/** Records that a program will probably write. The first begins at the offset of the request. */
export interface Forecast {
  readonly recordBytes: number;
  readonly strideBytes: number;
  readonly count: number;
}

interface OfBytes {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export type StakeRequest =
  /** Adds the bytes to the stake with this number, which the mount chooses. */
  | (OfBytes & Forecast & { readonly kind: "stake"; readonly number: number })
  /** Answered when no other mount has an open write of the bytes. */
  | (OfBytes & { readonly kind: "collect" })
  /** Ends a stake. It counts behind all earlier commands, as a release does. */
  | { readonly kind: "unstake"; readonly ino: InodeNumber; readonly number: number; readonly writeCount: number };

export type StakeAnswer =
  /** `count`: so many records of the forecast come along. The inode lacks the open writes. */
  | { readonly kind: "granted"; readonly count: number; readonly inode: Inode }
  /** This stake gets nothing more. The mount ends it, and may begin another. */
  | { readonly kind: "ended" }
  /** The call needs the lease on the file, and so do all calls for `restMs`. */
  | { readonly kind: "refused"; readonly restMs: number };
