/**
 * What a shard keeps of transactions over several shards, in its replicated state: those that it is
 * ready to finish, with their locks, and those that it has decided.
 *
 * Invariant: a lock ends only with its transaction, so it outlives restarts, snapshots and leaders.
 */
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { Command } from "../commands.ts";
import type { Missing } from "../state/state.ts";
import { ownerOf } from "./record-copy.ts";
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
  /** Limits "use" to one name of a directory. Such locks on different names exclude nothing. */
  readonly name?: Name;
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
/** Chains leave the rest to single transactions, also while they wait for a dark shard. */
export const chainedTransactionsMax = 768;
/** A shard carries out its part of a chain in one entry, which must not hold up its node. */
export const chainCountMax = 256;

/** Whether `id` is one of so many numbers from `first` on. */
export function isAmong(id: TransactionId, first: TransactionId, count: number): boolean {
  return id.shard === first.shard && id.term === first.term && id.number >= first.number && id.number - first.number < count;
}

export function isSameTransaction(a: TransactionId, b: TransactionId): boolean {
  return a.shard === b.shard && a.term === b.term && a.number === b.number;
}

export function transactionText({ shard, term, number }: TransactionId): string {
  return `${shard}/${term}/${number}`;
}

function excludes(a: Lock, b: Lock): boolean {
  if (a.mode === "place" || b.mode === "place") return a.mode === "move" || b.mode === "move";
  return a.name === undefined || b.name === undefined || a.name === b.name;
}

/**
 * In a directory that mounts share, changes of different names commute, with its times and counts.
 */
export function narrowLocks(command: Command | undefined, locks: readonly Lock[]): readonly Lock[] {
  if (command === undefined || !("isConcurrent" in command) || command.name === null) return locks;
  const names: Lock[] = [{ ino: command.parent, mode: "use", name: command.name }];
  if (command.type === "rename") names.push({ ino: command.newParent, mode: "use", name: command.newName });
  return locks.flatMap((lock) => {
    const narrow = names.filter(({ ino, mode }) => ino === lock.ino && mode === lock.mode);
    return narrow.length > 0 ? narrow : lock;
  });
}

/** Whether another transaction stands in the way of somebody who needs these locks. */
export function isHindered(book: Pick<TransactionBook, "prepared">, wanted: readonly Lock[]): boolean {
  if (book.prepared.length === 0) return false;
  const byInode = Map.groupBy(wanted, ({ ino }) => ino);
  return book.prepared.some(({ locks }) => locks.some((lock) => byInode.get(lock.ino)?.some((other) => excludes(lock, other)) === true));
}

/** As `isLocked`, for one record, and for a reader who needs no times and counts of directories. */
export function isRecordLocked(book: TransactionBook, wanted: Missing): boolean {
  const [owner, wantedName] = [ownerOf(wanted), wanted.kind === "dirent" ? wanted.name : undefined];
  const covers = ({ ino, mode, name }: Lock): boolean => ino === owner && mode !== "place" && (name === undefined || name === wantedName);
  return book.prepared.some(({ locks }) => locks.some(covers));
}

/** Whether a transaction may be about to change the inode, its names or attributes. */
export function isLocked(book: TransactionBook, ino: InodeNumber): boolean {
  return book.prepared.some(({ locks }) => locks.some((lock) => lock.ino === ino && lock.mode !== "place"));
}
