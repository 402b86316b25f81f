/**
 * What a shard keeps of transactions over several shards, in its replicated state: those that it is
 * ready to finish, with their locks, and those that it has decided.
 *
 * Invariant: a lock ends only with its transaction, so it outlives restarts, snapshots and leaders.
 */
import type { ClientId, InodeNumber } from "@cfs/core";
import type { RecordCopy } from "./record-copy.ts";

/** Numbers of a term begin anew, and a term has one leader: no two transactions share an id. */
export interface TransactionId {
  /** The shard that decides. */
  readonly shard: number;
  /** The term of its leader that began the transaction: it is decided in this term or never. */
  readonly term: number;
  readonly number: number;
}

/**
 * How a transaction uses an inode with its names and attributes.
 *
 * place  relies on the directory staying where it is      shared; excludes "move"
 * use    reads or changes it                              excludes "use" and "move"
 * move   takes a directory to another parent, or away     excludes all
 */
export interface Lock {
  readonly ino: InodeNumber;
  readonly mode: "place" | "use" | "move";
}

/** What a transaction is: all that a shard needs to carry out its part. */
export interface Crossing {
  readonly id: TransactionId;
  readonly clientId: ClientId | null;
  /** One command or a series, as `encodeCommands` writes them. */
  readonly commands: Uint8Array;
  /** What it read in all shards. */
  readonly reads: readonly RecordCopy[];
}

/** Ready to be finished: whatever the decision is, this shard can carry it out. */
export interface Prepared extends Crossing {
  readonly locks: readonly Lock[];
}

/** Committed. Kept until all others have finished. */
export interface Decision {
  readonly id: TransactionId;
  /** The other shards. */
  readonly participants: readonly number[];
}

export interface TransactionBook {
  prepared: Prepared[];
  decisions: Decision[];
}

/** Of each kind in one shard. More have to wait: all are looked at for every command. */
export const openTransactionsMax = 1_024;

export function isSameTransaction(a: TransactionId, b: TransactionId): boolean {
  return a.shard === b.shard && a.term === b.term && a.number === b.number;
}

export function transactionText({ shard, term, number }: TransactionId): string {
  return `${shard}/${term}/${number}`;
}

function excludes(a: Lock["mode"], b: Lock["mode"]): boolean {
  return a === "place" || b === "place" ? a === "move" || b === "move" : true;
}

/** Whether another transaction stands in the way of somebody who needs these locks. */
export function isHindered(book: TransactionBook, wanted: readonly Lock[]): boolean {
  if (book.prepared.length === 0) return false;
  const modes = new Map(wanted.map(({ ino, mode }) => [ino, mode]));
  return book.prepared.some(({ locks }) =>
    locks.some(({ ino, mode }) => {
      const other = modes.get(ino);
      return other !== undefined && excludes(mode, other);
    }),
  );
}

/** Whether a transaction may be about to change the inode, its names or attributes. */
export function isLocked(book: TransactionBook, ino: InodeNumber): boolean {
  return book.prepared.some(({ locks }) => locks.some((lock) => lock.ino === ino && lock.mode !== "place"));
}
