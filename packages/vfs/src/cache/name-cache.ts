/**
 * The names of all directories that a client knows, bounded by their number. Each says which lease proves it (directory-names.ts).
 *
 * Eviction goes by directory: a small one that was not used goes whole, of a large one the oldest quarter.
 */
import type { InodeNumber, LeaseKey, Name } from "@cfs/core";
import type { Dirent } from "@cfs/namespace";
import { SlotIndex } from "../leases/slot-index.ts";
import { ClockHand, overflowShare } from "./clock-hand.ts";
import { DirectoryNames } from "./directory-names.ts";
import type { CachedName, IdOf } from "./directory-names.ts";

/** Directories up to this many names are evicted whole. */
const wholeEvictionMax = 1024;

/** What the lease on a name covers. */
interface LeasedNames {
  /** More than one only if their hashes are equal. */
  readonly places: { readonly parent: InodeNumber; readonly name: Name }[];
  /** The last command that has changed one. It outlives the records: the release waits for it. */
  seq: number;
}

export class NameCache {
  readonly #idOf: IdOf;
  readonly #leased: Map<LeaseKey, LeasedNames> = new Map();
  /** The directories that may have names with a `proof`. */
  readonly #withProofs: Set<DirectoryNames> = new Set();
  readonly #namesMax: number;
  readonly #directories: Map<InodeNumber, DirectoryNames> = new Map();
  readonly #slots: SlotIndex = new SlotIndex();
  readonly #hand: ClockHand<DirectoryNames>;
  #count = 0;
  #sweepAt = 0;

  constructor(namesMax: number, idOf: IdOf) {
    this.#idOf = idOf;
    this.#namesMax = namesMax;
    this.#hand = new ClockHand(this.#directories);
  }

  /** Names and directories, each counts as one. */
  get size(): number {
    return this.#count + this.#directories.size;
  }

  get(parent: InodeNumber): DirectoryNames | undefined {
    const directory = this.#directories.get(parent);
    if (directory !== undefined) directory.isUsed = true;
    return directory;
  }

  directories(): IterableIterator<DirectoryNames> {
    return this.#directories.values();
  }

  getOrAdd(parent: InodeNumber): DirectoryNames {
    return this.get(parent) ?? this.#add(parent, false);
  }

  /** A directory made by this client: every name in it is known. */
  addComplete(ino: InodeNumber, seq: number): void {
    this.#add(ino, true).changedSeq = seq;
  }

  set(parent: InodeNumber, name: Name, dirent: Dirent | null, seq: number): void {
    const directory = this.getOrAdd(parent);
    const before = directory.size;
    directory.set(name, dirent, seq);
    this.#count += directory.size - before;
  }

  learn(parent: InodeNumber, name: Name, dirent: Dirent | null, cookie: number): void {
    const directory = this.getOrAdd(parent);
    const before = directory.size;
    directory.learn(name, dirent, cookie);
    this.#count += directory.size - before;
  }

  /** What the lease on the name proves. Undefined if nothing is known. */
  leased(key: LeaseKey, parent: InodeNumber, name: Name): CachedName | undefined {
    const known = this.get(parent)?.find(name);
    return known?.proof?.by === "name" && known.proof.key === key ? known : undefined;
  }

  /** What the lease on its inode proves. */
  provenByInode(parent: InodeNumber, name: Name): Dirent | null {
    const known = this.get(parent)?.find(name);
    if (known?.proof?.by !== "inode" || known.ino === 0) return null;
    return this.#idOf(known.ino) === known.proof.id ? (known as Dirent) : null;
  }

  /** `seq`: the command that changes the name, or 0 for what the server has said. */
  setLeased(key: LeaseKey, parent: InodeNumber, name: Name, dirent: Dirent | null, seq: number): void {
    const [directory, leased] = [this.getOrAdd(parent), this.#leased.get(key) ?? { places: [], seq: 0 }];
    if (!leased.places.some((place) => place.parent === parent && place.name === name)) leased.places.push({ parent, name });
    leased.seq = Math.max(leased.seq, seq);
    this.#leased.set(key, leased);
    this.#withProofs.add(directory);
    this.#count -= directory.size;
    directory.setLeased(name, dirent, key, seq);
    this.#count += directory.size;
  }

  /** The last command that has changed a name under its lease. */
  seqOfLeased(key: LeaseKey): number {
    return this.#leased.size === 0 ? 0 : (this.#leased.get(key)?.seq ?? 0);
  }

  /** The files behind the names of one lease. */
  filesOf(key: LeaseKey): InodeNumber[] {
    return (this.#leased.get(key)?.places ?? []).flatMap(({ parent, name }) => {
      const known = this.leased(key, parent, name);
      return known?.kind === "file" && known.ino !== 0 ? known.ino : [];
    });
  }

  /** The lease on a name or on a directory has ended. */
  unleased(key: LeaseKey): void {
    for (const { parent, name } of this.#leased.get(key)?.places ?? []) {
      const known = this.leased(key, parent, name);
      if (known !== undefined) this.#shrink(this.getOrAdd(parent), (directory) => directory.weaken(known, this.#idOf));
    }
    this.#leased.delete(key);
    const directory = this.#directories.get(key as InodeNumber);
    if (directory === undefined) return;
    this.#withProofs.add(directory);
    this.#shrink(directory, () => directory.weakenAll(this.#idOf));
  }

  /** The names with a `proof` may be wrong. Nothing stays of the keys whose leases have ended. */
  voidProofs(isHeld: (key: LeaseKey) => boolean): void {
    for (const directory of this.#withProofs) this.#shrink(directory, () => directory.dropProven());
    this.#withProofs.clear();
    for (const key of this.#leased.keys()) if (!isHeld(key)) this.#leased.delete(key);
  }

  #shrink(directory: DirectoryNames, change: (directory: DirectoryNames) => void): void {
    this.#count -= directory.size;
    change(directory);
    this.#count += directory.size;
    if (directory.size === 0 && directory.changedSeq === 0 && !directory.isComplete) this.#remove(directory.ino);
  }

  markComplete(directory: DirectoryNames): void {
    const before = directory.size;
    directory.markComplete();
    this.#count += directory.size - before;
  }

  drop(ino: InodeNumber): void {
    const directory = this.#directories.get(ino);
    if (directory === undefined) return;
    this.#count -= directory.size;
    this.#remove(ino);
  }

  inSlot(slot: number): InodeNumber[] {
    return this.#slots.in(slot);
  }

  #remove(ino: InodeNumber): void {
    this.#withProofs.delete(this.#directories.get(ino) as DirectoryNames);
    this.#directories.delete(ino);
    this.#slots.delete(ino);
  }

  clear(): void {
    this.#directories.clear();
    this.#withProofs.clear();
    this.#slots.clear();
    this.#count = 0;
    this.#sweepAt = 0;
  }

  /** Evicts what is over the budget. Returns the newest command among what was evicted. */
  settle(durableSeq: number): number {
    const { size } = this;
    if (size <= this.#namesMax || size < this.#sweepAt) return 0;
    let newestSeq = 0;
    const target = Math.floor(this.#namesMax * 0.95);
    const isOverflowing = size > this.#namesMax * overflowShare + 64;
    const isEnough = this.#hand.sweep(
      () => this.size <= target,
      (directory) => {
        if (directory.isUsed && !isOverflowing) {
          directory.isUsed = false;
          return;
        }
        newestSeq = Math.max(newestSeq, this.#evict(directory, durableSeq));
      },
    );
    this.#sweepAt = isEnough ? 0 : Math.ceil(this.size * 1.05);
    return newestSeq;
  }

  #evict(directory: DirectoryNames, durableSeq: number): number {
    const count = directory.size <= wholeEvictionMax ? directory.size : Math.ceil(directory.size / 4);
    const { evicted, newestSeq } = directory.evict(count, durableSeq);
    this.#count -= evicted;
    if (directory.size > 0 || directory.changedSeq > durableSeq) return newestSeq;
    this.#remove(directory.ino);
    return Math.max(newestSeq, directory.changedSeq);
  }

  #add(ino: InodeNumber, isComplete: boolean): DirectoryNames {
    const directory = new DirectoryNames(ino, isComplete);
    this.drop(ino);
    this.#directories.set(ino, directory);
    this.#slots.add(ino);
    return directory;
  }
}
