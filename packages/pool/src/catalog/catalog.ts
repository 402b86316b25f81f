/** The catalog: everything that the content files hold, and which parts of it have changed. */
import { inodeNumber, type InodeNumber } from "@cfs/core";
import { columnsMax } from "../config.ts";
import { refusal } from "../refusal.ts";
import { Body } from "./body.ts";
import { Stripes } from "./stripes.ts";
import { type Item, Tree } from "./tree.ts";

/** A Map that also deletes entries holds 2^23 of them. */
export const itemsMax = 8_000_000;

export interface DriveRecord {
  readonly name: string;
  readonly role: "data" | "parity";
  /** The column of a data drive, or the level of a parity file. */
  readonly index: number;
  /** Random. The label of the drive has it too. */
  id: string;
  /** The last commit before the drive went offline. Null while it takes part. */
  leftSeq: number | null;
  /** The commit of the last start of the pool that found the drive. */
  startSeq?: number;
  /** The names on the drive may differ from the tree. */
  mustCheckNames: boolean;
  isDraining: boolean;
  /** The bodies whose files may have bytes that no commit has taken (parity/write-through.ts). */
  writtenThrough?: number[];
  /** An import has begun here, and has not finished. */
  isImporting?: boolean;
  /** The first thing that the last import could not adopt, and why. */
  leftOut?: string;
  /** A parity file has wrong blocks, or may have some, until a scrub has repaired them. */
  isDamaged: boolean;
  /** It was on another file system than "/". If that changes, its disk is not mounted. */
  hasOwnDisk: boolean;
  /** The directory of the working drive that this one replaces, until all files are copied. */
  formerRoot: string | null;
}

/** Its times are milliseconds since 1970. */
export interface ScrubRecord {
  /** All data was written or verified since then, if `isScrubbed`. Else the count began then. */
  readonly checkedMs: number;
  readonly isScrubbed: boolean;
  /** The pass of the automatic scrub that is under way has verified the stripes before `stripe`. */
  readonly pass?: { readonly beganMs: number; readonly stripe: number };
}

/** Which records of the redo log lie behind this commit (parity/redo-log.ts). */
export interface RedoState {
  /** Random. Each record has it. */
  readonly id: string;
  /** Of the last record that the commit covers. */
  position: number;
  /** If a drive has a later start, a release without this log has changed the pool since. */
  startSeq: number;
}

export interface Header {
  readonly blockBytes: number;
  /** True from a start until a clean stop. */
  isInUse: boolean;
  drives: DriveRecord[];
  /** Seconds since 1970. */
  scrubbedSec: number | null;
  /** Absent until this release has opened the pool. */
  scrub?: ScrubRecord;
  redo?: RedoState;
}

export class Catalog {
  readonly poolId: string;
  header: Header;
  /** The number of the last commit. */
  seq = 0;
  nextInode = 2;
  nextBody = 1;
  readonly tree: Tree = new Tree();
  readonly bodies: Map<number, Body> = new Map();
  readonly stripes: Stripes = new Stripes(this.bodies);
  readonly changedBodies: Set<Body> = new Set();
  /** Bodies without an inode. They stay on their drives until no parity depends on them. */
  readonly dead: Set<Body> = new Set();
  /** Bodies of which a block had a wrong checksum or could not be read. */
  readonly damaged: Set<Body> = new Set();
  /** Only their access time has changed, which wakes no drive. */
  readonly accessed: Set<Item> = new Set();
  /** By column: the number of absent bodies. */
  readonly absentCounts: Int32Array = new Int32Array(columnsMax);

  constructor(poolId: string, blockBytes: number) {
    this.poolId = poolId;
    this.header = { blockBytes, isInUse: false, drives: [], scrubbedSec: null };
  }

  newInodeNumber(): InodeNumber {
    if (Math.max(this.tree.items.size, this.bodies.size) >= itemsMax)
      throw refusal("NO_SPACE", "the pool has 8 million files", "make a second pool");
    return inodeNumber(this.nextInode++, 0);
  }

  newBody(column: number): Body {
    const body = new Body(this.nextBody++, column);
    this.bodies.set(body.id, body);
    this.changedBodies.add(body);
    return body;
  }

  removeBody(body: Body): void {
    this.setAbsent(body, false);
    this.bodies.delete(body.id);
    this.dead.delete(body);
    this.changedBodies.add(body);
  }

  setAbsent(body: Body, isAbsent: boolean): void {
    if (!this.bodies.has(body.id)) return;
    (this.absentCounts[body.column] as number) += Number(isAbsent) - Number(body.isAbsent);
    body.isAbsent = isAbsent;
    body.restoredBlocks = 0;
    this.changedBodies.add(body);
  }

  setDamaged(body: Body, isDamaged: boolean): void {
    if (isDamaged) this.damaged.add(body);
    else this.damaged.delete(body);
    this.changedBodies.add(body);
  }

  /** Those of `bodiesOn` that are absent. It takes no time for a healthy drive. */
  absentOn(column: number): Body[] {
    return this.absentCounts[column] === 0 ? [] : this.bodiesOn(column).filter(({ isAbsent }) => isAbsent);
  }

  /** The bodies of inodes on one drive. */
  bodiesOn(column: number): Body[] {
    return [...this.bodies.values()].filter((body) => body.column === column && body.ino !== 0);
  }
}
