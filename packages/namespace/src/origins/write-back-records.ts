/** The records and the steps of write-back (docs/internals/write-back.md). */
import type { InodeNumber, Name } from "@cfs/core";
import type { Moment } from "../commands.ts";
import type { ImportedFile } from "./origin-records.ts";

/** Changes that the bucket lacks. Each change in an origin gets the next serial number. */
export interface Waiting {
  readonly firstSerial: number;
  readonly lastSerial: number;
  readonly firstMs: number;
  readonly lastMs: number;
}

/** The renames that the bucket lacks. They decide which earlier uploads the inode waits for. */
export interface Move {
  /** Of the last rename of the inode, or of a directory above it. */
  readonly serial: number;
  /** Of the last rename inside that directory. 0 without one. */
  readonly innerSerial: number;
  /** So many levels above the inode lies the renamed directory. 0 for its own rename. */
  readonly depth: number;
  /** The key whose object it had before. Else empty. */
  readonly oldKey: string;
}

/** A local file, or a file or directory that the bucket lacks under its present name. */
export interface UnsentInode {
  /** Null: the object with `etag` has all of this local file. Without an ETag it is in doubt. */
  readonly waiting: Waiting | null;
  readonly etag: string;
  readonly sizeBytes: number;
  /** The old prefix of a directory that has not followed its rename. Else empty. */
  readonly heldKey: string;
  /** Since `rulesWithUploadOrder`. */
  readonly move?: Move;
}

/** A key that cfs may write or delete, because no backed file stands for it any more. */
export interface OwnKey {
  /** Of the version that cfs has seen. Empty: there was no object. */
  readonly etag: string;
  /**
   * Its name has gone. Nothing else permits a DELETE. If the bucket never got the file, this begins
   * with the first change of that file.
   */
  readonly gone: Waiting | null;
  /** The file that had the name. It may still need the object. */
  readonly holder: InodeNumber | 0;
  /** So many directories have objects below this prefix that have no record yet. */
  readonly holdCount: number;
  /** An upload has begun, and its object carries this. Else empty. */
  readonly token: string;
  /** Of that upload, if it has parts. */
  readonly uploadId: string;
  /** A request with `etag` as its condition may have been sent, and has no answer. */
  readonly isAsked: boolean;
}

export const noOwnKey: OwnKey = { etag: "", gone: null, holder: 0, holdCount: 0, token: "", uploadId: "", isAsked: false };

/** A request without an answer can still change the key, whenever that has this ETag. */
export interface Doubt {
  readonly key: string;
  readonly etag: string;
  readonly untilMs: number;
}

/** `serial` is the last one that the server had seen when it began the work. */
export type WriteBackStep =
  /** A backed file that has all its bytes becomes local. */
  | { readonly kind: "claim"; readonly ino: InodeNumber }
  /** Local files that are in the bucket become backed. */
  | { readonly kind: "release"; readonly inos: readonly InodeNumber[]; readonly time: Moment }
  /** It fails if the file has another key by now. */
  | { readonly kind: "begin"; readonly ino: InodeNumber; readonly key: string; readonly token: string; readonly uploadId: string }
  /** An earlier upload has arrived, or the key has no object. `isAsked` comes before a DELETE. */
  | { readonly kind: "learn"; readonly key: string; readonly etag: string; readonly isAsked: boolean }
  /** A time of 0 ends it. */
  | ({ readonly kind: "doubt" } & Doubt)
  /** With an empty key, there was nothing to record in the bucket. */
  | {
      readonly kind: "sent";
      readonly ino: InodeNumber;
      readonly key: string;
      readonly etag: string;
      readonly serial: number;
      readonly time: Moment;
    }
  | { readonly kind: "forget"; readonly keys: readonly string[]; readonly serial: number }
  /** These entries of a renamed directory get their records. With the last it gets its prefix. */
  | { readonly kind: "follow"; readonly directory: InodeNumber; readonly names: readonly Name[]; readonly isLast: boolean }
  /** The file goes to the folder of conflicts, and the object of the bucket gets its name. */
  | {
      readonly kind: "conflict";
      readonly directory: InodeNumber;
      readonly ino: InodeNumber;
      readonly key: string;
      readonly folder: InodeNumber;
      readonly winner: ImportedFile | null;
      readonly uid: number;
      readonly gid: number;
      readonly time: Moment;
    }
  /** A copy without a name shares the next range of the file. The first step makes it. */
  | { readonly kind: "freeze"; readonly ino: InodeNumber; readonly copy: InodeNumber; readonly offsetBytes: number; readonly time: Moment }
  | { readonly kind: "thaw"; readonly copy: InodeNumber };

/** One step of a freeze shares so many bytes. */
export const frozenStepBytes: number = 1 << 30;
