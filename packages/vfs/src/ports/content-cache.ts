/**
 * The port through which live files and snapshots reach a cache of file data.
 *
 * The vfs alone decides what a file is and who may read it, so the cache needs no invalidation.
 */
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, ReadResult, VfsWait } from "./vfs.ts";

/** One content of a file with extents. The servers have all of it durably. */
export interface StoredFile {
  /** `live`, or that of a snapshot. */
  readonly cut: number;
  readonly ino: InodeNumber;
  /** With cut and inode it identifies this content, within one vfs. 0 in a snapshot. */
  readonly version: number;
  readonly sizeBytes: number;
  /** The directory in which it was found, or 0. Only a hint. */
  readonly directory: InodeNumber | 0;
  /** The file has had this content ever since this object was made. */
  isCurrent(): boolean;
  /** Reads from the servers, and changes no access time. */
  fetch(offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult>;
  /** The stored files of `directory`, page by page. It may leave some out. */
  neighbours(): AsyncIterable<readonly StoredFile[]>;
}

export interface ContentCache {
  /** Gives what `file.fetch` gives. The range is not empty, and lies inside the file. */
  read(file: StoredFile, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult>;
}
