/** What a mount finds when it redoes a change that has come late (docs/internals/outages.md). */
import type { InodeNumber, Name } from "@cfs/core";

export interface Place {
  /** 0 if nobody knows it. */
  readonly parent: InodeNumber | 0;
  readonly name: Name;
  /** Only if the server has found it. */
  readonly path?: string;
}

/** What the redo of a late change has found. */
export interface Finding {
  /** The descriptors of this inode get the error; 0 for none. */
  readonly ino: InodeNumber | 0;
  readonly place: Place;
  readonly reason: string;
  /** The path of its data; null for a change without data. */
  readonly keptAt: string | null;
}
