/** The records and the command of origins: directories that show a bucket. */
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { Moment, NewSegment } from "../commands.ts";
import type { ExtentSource } from "../state/records.ts";
import type { WriteBackStep } from "./write-back-records.ts";

/** Names or ranges in one command. They bound the time of a turn. */
export const originItemsMax = 256;
/** One range of an eviction has so many bytes at most. */
export const evictedBytesMax: number = 256 << 20;
/** A directory keeps so many examples of keys that cannot be names. */
export const skippedKeysMax = 20;

export interface OriginMark {
  /** Of the setting. No other origin ever has it. */
  readonly id: number;
  /** Of the object, or the prefix of a directory. One char for each byte of its UTF-8. */
  readonly key: string;
  /** Empty for a directory. */
  readonly etag: string;
  /** With the inode it names the bytes of a backed file. It rises when a local file becomes one. */
  readonly serial: number;
}

/** Of one origin in one shard. The first three are of backed files. */
export interface OriginSums {
  readonly fileCount: number;
  readonly sizeBytes: number;
  readonly cachedBytes: number;
  /** Of all fills in the queue, also those whose bytes have gone in another way. */
  readonly queuedBytes: number;
  readonly skippedCount: number;
  /** Files and directories that wait for their upload. */
  readonly dirtyCount: number;
  readonly dirtyBytes: number;
  /** Keys that wait for their deletion. */
  readonly goneCount: number;
  /** All records of write-back. Without one, its worker has nothing to read. */
  readonly recordCount: number;
  /** The doubts among them. */
  readonly doubtCount: number;
  /** Of the last change. */
  readonly serial: number;
  /** A key that has gone with this change or an earlier one stays in the bucket. */
  readonly voidSerial: number;
}

export const noOriginSums: OriginSums = {
  fileCount: 0,
  sizeBytes: 0,
  cachedBytes: 0,
  queuedBytes: 0,
  skippedCount: 0,
  dirtyCount: 0,
  dirtyBytes: 0,
  goneCount: 0,
  recordCount: 0,
  serial: 0,
  voidSerial: 0,
  doubtCount: 0,
};

export interface OriginRange {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

/** The keys of one directory that have no name. */
export interface SkippedKeys {
  readonly count: number;
  /** As `OriginMark.key`. */
  readonly keys: readonly string[];
}

export interface ImportedFile {
  readonly name: Name;
  readonly ino: InodeNumber;
  readonly sizeBytes: number;
  readonly mtime: Moment;
  readonly etag: string;
}

export interface RemovedFile {
  readonly name: Name;
  /** The name stays if it leads to another inode by now. */
  readonly ino: InodeNumber;
  /** A session that has the file open. The inode stays for it. */
  readonly heir: ClientId | null;
}

export type OriginChange =
  /** Only the package `origin` reads them. They lie in the first shard. */
  | { readonly kind: "settings"; readonly settings: Uint8Array | null }
  /** The outcome has the inode counts. */
  | { readonly kind: "numbers"; readonly count: number }
  /** An empty directory becomes the top of an origin. With null it is an ordinary one again. */
  | { readonly kind: "top"; readonly directory: InodeNumber; readonly mark: OriginMark | null; readonly hasWriteBack?: true }
  /** The removals come first, so a changed object never lacks its name. */
  | {
      readonly kind: "files";
      readonly directory: InodeNumber;
      readonly removed: readonly RemovedFile[];
      readonly added: readonly ImportedFile[];
      readonly uid: number;
      readonly gid: number;
      readonly time: Moment;
    }
  /** The directory has all its names. With null it may lack some. */
  | { readonly kind: "listed"; readonly directory: InodeNumber; readonly skipped: SkippedKeys | null }
  /** Fetched bytes go into the holes of files that still have the `serial` in their mark. */
  | {
      readonly kind: "fill";
      readonly id: number;
      readonly segment: NewSegment;
      readonly pieces: readonly (OriginRange & { readonly source: ExtentSource; readonly serial: number })[];
    }
  /** The ranges become holes, and the fills of these numbers leave the queue. */
  | { readonly kind: "evict"; readonly id: number; readonly ranges: readonly OriginRange[]; readonly fills: readonly number[] }
  | { readonly kind: "step"; readonly id: number; readonly step: WriteBackStep };

/** Only with `rulesWithOrigins`. */
export interface ChangeOrigin {
  readonly type: "changeOrigin";
  readonly change: OriginChange;
}
