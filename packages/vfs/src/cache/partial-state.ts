/**
 * The client's copy of a part of the namespace state: what it fetched and what it made, bounded, with eviction.
 *
 * Commands run on it exactly as on the server; what it does not know it throws as a miss, and the caller fetches.
 * Invariants:
 *  1. Everything here is true of the state after the last command of this client. Fetched records go only where nothing is known.
 *  2. A record whose last command is not durable is not evicted: fetching it again would have to wait for that command.
 *  3. An answer to a fetch is refused when a record changed after the question has been evicted or dropped since (`accepts`):
 *     it could bring an old form back. The asker asks again.
 *  4. Records of an inode are here only while a lease covers it (leases.ts): every getter asks.
 *  5. The times and counts of a shared directory lag. Only `rights` returns its record.
 * Content (extents) lives on the server only: `content` is null.
 */
import { isSlotKey, rootInode, slotOfKey } from "@cfs/core";
import type { ClientId, InodeNumber, LeaseKey, Name } from "@cfs/core";
import type { DirectoryShares } from "@cfs/guesses";
import { nameKeyOf } from "@cfs/namespace";
import type { Dirent, Inode, NamedDirent, State } from "@cfs/namespace";
import { KeptOrphans } from "../hand-over/kept-handles.ts";
import type { Leases } from "../leases/leases.ts";
import type { FilePlan } from "../ports/file-plan.ts";
import { missRecord } from "../ports/miss.ts";
import type { Needed } from "../ports/miss.ts";
import type { ListedEntry } from "../ports/remote.ts";
import type { DirectoryNames } from "./directory-names.ts";
import { InodeCache } from "./inode-cache.ts";
import type { CachedInode } from "./inode-cache.ts";
import { NameCache } from "./name-cache.ts";
import { XattrCache } from "./xattr-cache.ts";

export interface CacheBudgets {
  /** Inodes without their inline data; about 0.6 KiB each. Default 80,000. */
  readonly inodes: number;
  /** Names over all directories; about 0.2 KiB each. Default 160,000. */
  readonly names: number;
  /** Directories with more entries than this are not taken in by listing them. Default 50,000. */
  readonly namesPerDirectory: number;
  /** Inline data, bytes. Default 32 MiB. */
  readonly inlineBytes: number;
  /** Values of extended attributes, bytes. Default 8 MiB. */
  readonly xattrBytes: number;
}

export const cacheBudgetDefaults: CacheBudgets = {
  inodes: 80_000,
  names: 160_000,
  namesPerDirectory: 50_000,
  inlineBytes: 32 << 20,
  xattrBytes: 8 << 20,
};

type StateLeases = Pick<Leases, "allows" | "allowsShared" | "isHeld" | "isShared" | "made">;

export class PartialState implements State {
  readonly content = null;
  /** The highest directory that the session reaches. */
  readonly root: InodeNumber;
  /** The sequence number that the command being run will get. */
  stampSeq = 1;
  /** Unlinked inodes of this session that have not been reaped. */
  readonly orphans: KeptOrphans = new KeptOrphans();
  /** A command runs: what it reads it may change. */
  isChanging = false;
  /** Is notified of each inode that a command reads. */
  onUse: (ino: InodeNumber) => void = () => undefined;
  /** The same for each name that it finds. */
  onName: (parent: InodeNumber, name: Name, ino: InodeNumber) => void = () => undefined;
  isOpen: (ino: InodeNumber) => boolean = () => false;
  /** The command that runs only changes names in this directory. */
  isParent: (ino: InodeNumber) => boolean = () => false;
  /** Null: this mount shares no directories. */
  shares: DirectoryShares | null = null;
  /** All servers know shared leases. */
  canShare: () => boolean = () => false;
  readonly #leases: StateLeases;
  readonly #durableSeq: () => number;
  readonly #inodes: InodeCache;
  readonly #names: NameCache;
  readonly #xattrs: XattrCache;
  /** Inodes that lost their last name in commands since `takeNewOrphans`. */
  #newOrphans: InodeNumber[] = [];
  #staleBefore = 0;

  constructor(budgets: CacheBudgets, leases: StateLeases, durableSeq: () => number, root: InodeNumber = rootInode) {
    this.root = root;
    this.#leases = leases;
    this.#durableSeq = durableSeq;
    this.#inodes = new InodeCache(budgets);
    this.#names = new NameCache(budgets.names, (ino) => {
      const cached = this.#inodes.peek(ino);
      return cached?.inode ? cached.id : undefined;
    });
    this.#xattrs = new XattrCache(budgets.xattrBytes);
  }

  /** The listener hears of each record that changes or goes. Null: all go. */
  watchInodes(listener: (ino: InodeNumber | null) => void): void {
    this.#inodes.onChange = listener;
  }

  /** How much is held, for metrics and tests. */
  get held(): { readonly inodes: number; readonly names: number; readonly inlineBytes: number; readonly xattrBytes: number } {
    return { inodes: this.#inodes.size, names: this.#names.size, inlineBytes: this.#inodes.inlineBytes, xattrBytes: this.#xattrs.bytes };
  }

  inode(ino: InodeNumber): Inode | null {
    if (this.#leases.allows(ino, this.isChanging)) return this.#read(ino);
    if (this.isParent(ino)) return this.rights(ino);
    if (this.isShared(ino)) this.shares?.collects(ino);
    return this.#refuse({ kind: "inode", ino, withInline: false });
  }

  /** As `inode`, for what a name leads to. */
  child(parent: InodeNumber, { ino, kind }: Dirent): Inode | null {
    if (kind === "directory") return this.inode(ino);
    if (this.#leases.allows(ino, this.isChanging)) return this.#read(ino);
    return this.#refuse({ kind: "inode", ino, withInline: false, via: parent });
  }

  /** As `inode`, for a caller that uses neither the times nor the counts of a directory. */
  rights(ino: InodeNumber): Inode | null {
    if (this.#leases.allows(ino, this.isChanging)) return this.#read(ino);
    if (!this.#leases.allowsShared(ino))
      this.#refuse({ kind: "inode", ino, withInline: false, mayShare: this.canShare() && this.shares?.mayShare(ino) === true });
    this.shares?.passed(ino);
    const directory = this.#read(ino);
    // The count lacks the subdirectories of others. If it fell to 0, the directory would be gone.
    if (this.isChanging && directory?.nlink === 2) directory.nlink++;
    return directory;
  }

  isShared(ino: InodeNumber): boolean {
    return this.#leases.isShared(ino);
  }

  #read(ino: InodeNumber): Inode | null {
    if (this.isChanging) this.onUse(ino);
    const inode = this.#inodes.get(ino, this.isChanging ? this.stampSeq : 0);
    // Another mount has unlinked it, and needs no lease to reap it.
    return inode?.nlink === 0 && !this.orphans.has(ino) && !this.isOpen(ino) ? null : inode;
  }

  /** Inside a step: it needs the lease to write the whole slot of the inode. */
  mustHoldSlotOf(ino: InodeNumber): void {
    const slot = slotOfKey(ino) as InodeNumber;
    if (!this.#leases.allows(slot, true)) missRecord({ kind: "inode", ino: slot, withInline: false }, "write");
  }

  parentOf(directory: InodeNumber): InodeNumber | 0 {
    const parent = this.rights(directory)?.parent ?? 0;
    return directory === this.root ? directory : parent;
  }

  contentOf(): null {
    return null;
  }

  inline(inode: Inode): Uint8Array | null {
    return this.#inodes.inline(inode);
  }

  addInode(inode: Inode): void {
    this.#leases.made(inode.ino);
    this.#inodes.add(inode, this.stampSeq);
    if (inode.kind === "directory") this.#names.addComplete(inode.ino, this.stampSeq);
  }

  changeInode(inode: Inode): void {
    this.#inodes.change(inode, this.stampSeq);
  }

  removeInode(inode: Inode): void {
    this.#inodes.remove(inode.ino, this.stampSeq);
    if (inode.kind === "directory") this.#names.drop(inode.ino);
  }

  dirent(parent: InodeNumber, name: Name): Dirent | null {
    const dirent = this.#dirent(parent, name);
    if (dirent !== null && this.isChanging) this.onName(parent, name, dirent.ino);
    return dirent;
  }

  #dirent(parent: InodeNumber, name: Name): Dirent | null {
    if (!this.#leases.allows(parent, this.isChanging)) return this.#sharedDirent(parent, name);
    const directory = this.directory(parent);
    const known = directory?.get(name);
    if (known !== undefined) return known.ino === 0 ? null : (known as Dirent);
    if (directory?.excludes(name) === true) return null;
    const proven = this.#names.provenByInode(parent, name);
    if (proven === null) missRecord({ kind: "dirent", parent, name });
    this.#names.learn(parent, name, proven, 0);
    return proven;
  }

  #sharedDirent(parent: InodeNumber, name: Name): Dirent | null {
    if (!this.#leases.allowsShared(parent)) this.#refuse({ kind: "dirent", parent, name });
    const key = nameKeyOf(parent, name);
    const missing = { kind: "dirent", parent, name, mayShare: true } as const;
    if (!this.#leases.allows(key, this.isChanging))
      return (this.isChanging ? null : this.#names.provenByInode(parent, name)) ?? this.#refuse(missing);
    this.shares?.used(key);
    const known = this.#names.leased(key, parent, name);
    if (known === undefined) missRecord(missing);
    return known.ino === 0 ? null : (known as Dirent);
  }

  #setShared(parent: InodeNumber, name: Name, dirent: Dirent | null): void {
    const key = nameKeyOf(parent, name);
    this.#names.setLeased(key, parent, name, dirent, this.stampSeq);
    this.shares?.changed(parent, key);
  }

  setDirent(parent: InodeNumber, name: Name, dirent: Dirent | null): void {
    if (this.isShared(parent)) this.#setShared(parent, name, dirent);
    else this.#names.set(parent, name, dirent, this.stampSeq);
    const child = dirent === null || dirent.kind === "directory" ? undefined : this.#inodes.peek(dirent.ino);
    if (child === undefined) return;
    child.parent = parent;
    child.cookie = 0;
  }

  xattr(ino: InodeNumber, name: string): Uint8Array | null {
    if (!this.#leases.allows(ino, this.isChanging) && !this.#leases.allowsShared(ino)) this.#refuse({ kind: "xattr", ino, name });
    const inode = this.#inodes.peek(ino)?.inode;
    if (inode?.xattrNames.includes(name) === false) return null;
    return this.#xattrs.get(ino, name);
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void {
    this.#xattrs.set(ino, name, value, this.stampSeq);
  }

  setOrphan(ino: InodeNumber, owner: ClientId | null): void {
    if (owner === null) {
      this.orphans.delete(ino);
      return;
    }
    this.orphans.add(ino);
    this.#newOrphans.push(ino);
  }

  takeNewOrphans(): readonly InodeNumber[] {
    if (this.#newOrphans.length === 0) return this.#newOrphans;
    const taken = this.#newOrphans;
    this.#newOrphans = [];
    return taken;
  }

  /** Inodes whose last change came after command `seq`. */
  changedAfter(seq: number): InodeNumber[] {
    return this.#inodes.changedAfter(seq);
  }

  /** If the session is lost, the file must report that this command may be. */
  changedWithoutRecord(ino: InodeNumber, seq: number): void {
    this.#inodes.changedWithoutRecord(ino, seq);
  }

  /** The last change of an earlier record of the inode. It may be 0 once that is durable. */
  droppedSeq(ino: InodeNumber): number {
    return this.#inodes.droppedSeq(ino);
  }

  /** As `inode`, but null where that would throw. */
  leasedInode(ino: InodeNumber): Inode | null {
    return this.#leases.allows(ino, false) ? (this.#inodes.peek(ino)?.inode ?? null) : null;
  }

  /** The same for `rights`. */
  leasedRights(ino: InodeNumber): Inode | null {
    return this.#leases.allows(ino, false) || this.#leases.allowsShared(ino) ? (this.#inodes.peek(ino)?.inode ?? null) : null;
  }

  /** Whether `dirent` would return null. The caller has found the directory by `leasedRights`. */
  lacksName(parent: InodeNumber, name: Name): boolean {
    if (this.isShared(parent)) {
      const key = nameKeyOf(parent, name);
      this.shares?.used(key);
      return this.#leases.allows(key, false) && this.#names.leased(key, parent, name)?.ino === 0;
    }
    const names = this.directory(parent);
    const known = names?.get(name);
    return known === undefined ? names?.excludes(name) === true : known.ino === 0;
  }

  peekInode(ino: InodeNumber): CachedInode | undefined {
    return this.#inodes.peek(ino);
  }

  /** What is known of the names of a directory; undefined when nothing is. Notices when these are all. */
  directory(ino: InodeNumber): DirectoryNames | undefined {
    let directory = this.#names.get(ino);
    if (directory?.isComplete === true || this.isShared(ino)) return directory;
    const inode = this.#inodes.peek(ino)?.inode;
    if (inode === undefined || inode === null || inode.kind !== "directory" || inode.entryCount !== (directory?.presentCount ?? 0))
      return directory;
    directory ??= this.#names.getOrAdd(ino);
    this.#names.markComplete(directory);
    return directory;
  }

  directories(): IterableIterator<DirectoryNames> {
    return this.#names.directories();
  }

  /** May the answer to what was asked after command `askedSeq` be taken in? */
  accepts(askedSeq: number): boolean {
    return askedSeq >= this.#staleBefore;
  }

  /**
   * The same for an answer about one inode. The names of a removed directory are dropped at once,
   * which concerns no other answer: `rm -r` goes on with the pages that it has asked ahead.
   */
  acceptsFor(ino: InodeNumber, askedSeq: number): boolean {
    const cached = this.#inodes.peek(ino);
    return this.accepts(askedSeq) && (cached?.inode !== null || cached.seq <= askedSeq);
  }

  learnInode(ino: InodeNumber, inode: Inode | null, askedSeq: number): void {
    this.#inodes.learn(ino, inode, askedSeq, null);
  }

  /** This part of an answer brings no old form back, so it needs no `accepts`. */
  learnAllocated(inode: Inode, askedSeq: number): void {
    this.#inodes.learnAllocated(inode, askedSeq);
  }

  /** After the record that has come with it. */
  learnPlan(ino: InodeNumber, plan: FilePlan, askedSeq: number): void {
    this.#inodes.learnPlan(ino, plan, askedSeq);
  }

  learnDirent(
    parent: InodeNumber,
    name: Name,
    found: { readonly dirent: NamedDirent; readonly inode: Inode | null } | null,
    askedSeq: number,
  ): void {
    if (found === null) this.#names.learn(parent, name, null, 0);
    else this.learnEntry(parent, { ...found.dirent, inode: found.inode }, askedSeq);
  }

  /** Under the lease on the name. */
  learnLeasedName(key: LeaseKey, parent: InodeNumber, name: Name, dirent: Dirent | null, askedSeq: number): void {
    if (this.#names.seqOfLeased(key) <= askedSeq && this.#names.leased(key, parent, name) === undefined)
      this.#names.setLeased(key, parent, name, dirent, 0);
  }

  /** The files behind the names of one lease. */
  filesOf(nameKey: LeaseKey): InodeNumber[] {
    return this.#names.filesOf(nameKey);
  }

  learnEntry(parent: InodeNumber, entry: ListedEntry, askedSeq: number): void {
    this.#names.learn(parent, entry.name, entry, entry.cookie);
    this.learnChild(parent, entry, askedSeq);
  }

  learnChild(parent: InodeNumber, entry: ListedEntry, askedSeq: number): void {
    if (entry.inode !== null) this.#inodes.learn(entry.ino, entry.inode, askedSeq, { parent, cookie: entry.cookie });
  }

  learnXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void {
    this.#xattrs.learn(ino, name, value);
  }

  /** Evicts what is over the budgets. To be called after a command or an answer, never while a command runs. */
  settle(): void {
    const durableSeq = this.#durableSeq();
    this.#refuseBefore(Math.max(this.#inodes.settle(durableSeq), this.#names.settle(durableSeq), this.#xattrs.settle(durableSeq)));
  }

  /** The inodes of the slot of which something is cached. */
  inSlot(slot: number): InodeNumber[] {
    return [...new Set([this.#inodes, this.#names, this.#xattrs].flatMap((cache) => cache.inSlot(slot)))];
  }

  /** The cached inodes under the key that commands on their way use. Null if there may be others. */
  inUse(key: LeaseKey): InodeNumber[] | null {
    const durableSeq = this.#durableSeq();
    if (Math.max(this.#inodes.evictedSeq, this.#staleBefore) > durableSeq) return null;
    return (isSlotKey(key) ? this.#inodes.inSlot(key) : [key as InodeNumber]).filter((ino) => this.isInUse(ino));
  }

  isInUse(ino: InodeNumber): boolean {
    return Math.max(this.#inodes.peek(ino)?.usedSeq ?? 0, this.#names.seqOfLeased(ino)) > this.#durableSeq();
  }

  /** The last command that changed what is cached of the inode. */
  #seqOf(ino: InodeNumber): number {
    return Math.max(this.#inodes.peek(ino)?.seq ?? 0, this.#names.get(ino)?.changedSeq ?? 0, this.#xattrs.seqOf(ino));
  }

  /** The lease on the key has ended: drops the records that no other lease covers. */
  dropUnleased(key: LeaseKey): void {
    const dropped = (isSlotKey(key) ? this.inSlot(key) : [key as InodeNumber]).filter(
      (ino) => !this.#leases.isHeld(ino) && !this.isShared(ino),
    );
    for (const ino of dropped) this.#refuseBefore(this.#seqOf(ino));
    for (const ino of dropped) this.#inodes.drop(ino);
    for (const ino of dropped) {
      this.#names.unleased(ino);
      this.#xattrs.drop(ino);
    }
  }

  /** Forgets what is known of one inode, because the server holds something else. `lastSeq`: the last command submitted. */
  voidInode(ino: InodeNumber, lastSeq: number): void {
    const parent = this.#inodes.peek(ino)?.parent ?? 0;
    this.#voidNames();
    for (const one of parent === 0 ? [ino] : [ino, parent]) {
      this.#inodes.drop(one);
      this.#names.drop(one);
      this.#xattrs.drop(one);
    }
    this.#refuseBefore(lastSeq);
  }

  /** Forgets everything but the list of orphans. */
  voidAll(lastSeq: number): void {
    this.#inodes.clear(lastSeq);
    this.#voidNames();
    this.#names.clear();
    this.#xattrs.clear();
    this.#staleBefore = lastSeq;
  }

  #voidNames(): void {
    this.#names.voidProofs((key) => this.#leases.isHeld(key as InodeNumber));
  }

  #refuse(missing: Needed): never {
    return missRecord(missing, this.isChanging ? "write" : "read");
  }

  #refuseBefore(seq: number): void {
    if (seq > this.#staleBefore) this.#staleBefore = seq;
  }
}
