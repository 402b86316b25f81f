/**
 * What a mount asks of its server to write a file beside others (docs/internals/shared-files.md).
 */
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

export type RangeRequest =
  /** Adds the bytes to the range lease with this number, which the mount chooses. */
  | (OfBytes & Forecast & { readonly kind: "range"; readonly number: number })
  /** Answered when no other mount has an open write of the bytes. */
  | (OfBytes & { readonly kind: "collect" })
  /** Ends a range lease. It counts behind all earlier commands, as a release does. */
  | { readonly kind: "releaseRange"; readonly ino: InodeNumber; readonly number: number; readonly writeCount: number };

export type RangeAnswer =
  /** `count`: so many records of the forecast come along. The inode lacks the open writes. */
  | { readonly kind: "granted"; readonly count: number; readonly inode: Inode }
  /** This range lease gets nothing more. The mount ends it, and may begin another. */
  | { readonly kind: "ended" }
  /** The call needs the lease on the file, and so do all calls for `restMs`. */
  | { readonly kind: "refused"; readonly restMs: number };
