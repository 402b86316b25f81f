/**
 * Opening, creating, closing and syncing: the life of handles, and where errors of early answers
 * are reported.
 *
 * A write is answered when it is queued. What goes wrong with it later is latched on its inode
 * (latched-errors.ts) and told to the first flush or sync of each handle. A sync waits for every
 * command submitted so far, of any file: they are ordered, and so what an application did before
 * it, such as removing a name elsewhere, is durable with it.
 */
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { accessAclName, hasWriteBack, isAppendOnly, mayRead, mayWrite, millisecondsOf } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { CachedInode } from "../cache/inode-cache.ts";
import type { PartialState } from "../cache/partial-state.ts";
import { UseReports } from "../cache/use-reports.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { SpreadFiles } from "../commands/spread-files.ts";
import { needsOf } from "../conflicts/parked-needs.ts";
import type { HandOver } from "../hand-over/hand-over.ts";
import {
  canRead,
  canWrite,
  HandleTable,
  isMappable,
  openAccessMask,
  openAppend,
  openExclusive,
  openExecute,
  openNoAtime,
  openTruncate,
  openWriteOnly,
} from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import { decodeHandle, encodeHandle } from "../hand-over/kept-handles.ts";
import { LatchedErrors } from "../hand-over/latched-errors.ts";
import type { ShelfRecord } from "../hand-over/shelves.ts";
import { setAttributesOf } from "../kernel/attributes.ts";
import type { Entries } from "../kernel/entries.ts";
import type { References } from "../kernel/references.ts";
import type { Leases } from "../leases/leases.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Remote } from "../ports/remote.ts";
import type { Awaitable, Caller, DurableScope, Entry, NewNode, OpenFile } from "../ports/vfs.ts";
import type { DirectoryHandle } from "./directory-listing.ts";
import type { FileContent } from "./file-content.ts";
import type { FileLocks } from "./file-locks.ts";
import type { Seals } from "./seals.ts";
import type { Tree } from "./tree.ts";

export interface OpenFilesParts {
  readonly state: PartialState;
  readonly durability: Durability;
  readonly commands: CommandRunner;
  readonly attempts: Attempts;
  readonly references: References;
  readonly content: FileContent;
  readonly tree: Tree;
  readonly entries: Entries;
  readonly seals: Seals;
  readonly leases: Leases;
  readonly locks: FileLocks;
  readonly remote: Pick<Remote, "fetchXattr" | "placement" | "placesRootFiles" | "dark">;
  readonly clock: Clock;
  readonly handOver?: HandOver | undefined;
}

export interface OpenFilesOptions {
  readonly bypassPageCache: boolean;
  readonly kernelOwnsTimes: boolean;
  readonly mayMapDirect: () => boolean;
  readonly mayPassWrites: boolean;
}

export type Created = { readonly entry: Entry; readonly file: OpenFile };

/** Mounts that read a smaller file by turns lose little, and one that is alone keeps its cache. */
const largeBytes = 1 << 20;

export class OpenFiles {
  readonly #state: PartialState;
  readonly #durability: Durability;
  readonly #commands: CommandRunner;
  readonly #attempts: Attempts;
  readonly #references: References;
  readonly #content: FileContent;
  readonly #tree: Tree;
  readonly #entries: Entries;
  readonly #seals: Seals;
  readonly #leases: Leases;
  readonly #locks: FileLocks;
  readonly #remote: OpenFilesParts["remote"];
  readonly #uses: UseReports;
  readonly #spread: SpreadFiles;
  /**
   * By handle, as of its open. A recall drops the hint, and a range lease does not bring it back.
   */
  readonly #writers: Map<number, { readonly directory: InodeNumber | 0; readonly wasEmpty: boolean }> = new Map();
  /** By file of an origin: when the first of its present writers has opened it. */
  readonly #writingSinceMs: Map<InodeNumber, number> = new Map();
  /** By handle: the record under which its open drops the pages. */
  readonly #dropping: Map<number, CachedInode> = new Map();
  readonly #options: OpenFilesOptions;
  readonly errors: LatchedErrors;
  #lastHandle = 0;
  readonly files: HandleTable<FileHandle>;
  readonly directories: HandleTable<DirectoryHandle>;

  constructor(parts: OpenFilesParts, options: OpenFilesOptions) {
    this.#state = parts.state;
    this.#durability = parts.durability;
    this.#commands = parts.commands;
    this.#attempts = parts.attempts;
    this.#references = parts.references;
    this.#content = parts.content;
    this.#tree = parts.tree;
    this.#entries = parts.entries;
    this.#seals = parts.seals;
    this.#leases = parts.leases;
    this.#locks = parts.locks;
    this.#remote = parts.remote;
    this.#uses = new UseReports(parts.remote, parts.clock);
    this.#spread = new SpreadFiles({
      remote: parts.remote,
      isShared: (directory) => parts.leases.isShared(directory) || parts.leases.isContested(directory),
      wasSharedWithin: (directory, spanMs) => parts.leases.isContested(directory, spanMs),
    });
    this.#options = options;
    const { handOver } = parts;
    const next = (): number => handOver?.newNumber() ?? ++this.#lastHandle;
    const encode = (opened: FileHandle | DirectoryHandle): number[] => encodeHandle(handOver?.request ?? 0, opened);
    this.errors = new LatchedErrors(handOver?.shelf("errors"));
    this.files = new HandleTable<FileHandle>(next, handOver && { shelf: handOver.shelf("files"), encode, decode: decodeHandle });
    this.directories = new HandleTable<DirectoryHandle>(
      next,
      handOver && { shelf: handOver.shelf("directories"), encode, decode: decodeDirectory },
    );
    for (const { ino } of [...this.files.all(), ...this.directories.all()]) this.#references.addOpen(ino);
    for (const file of this.files.all()) if (canWrite(file)) this.#entries.addWriter({ ino: file.ino, sizeBytes: 0 }, !file.mustSeeWrites);
    for (const file of this.files.all()) this.#countUses(file, 1);
    parts.content.latePages.inherit(new Set([...this.files.all()].filter((file) => this.#mayDirtyPages(file)).map(({ ino }) => ino)));
  }

  #mayDirtyPages(file: FileHandle): boolean {
    return this.#options.kernelOwnsTimes ? canWrite(file) : isMappable(file);
  }

  #countUses(file: FileHandle, change: 1 | -1): void {
    const [{ uses }, { ino, isDirect = false }] = [this.#entries, file];
    if (isMappable(file)) uses.count(ino, "mappable", change);
    if (canRead(file) && !isDirect) uses.count(ino, "cachedReader", change);
    if (canWrite(file)) uses.count(ino, isDirect ? "directWriter" : "cachedWriter", change);
  }

  /** Those of the files that have a reader and no writer. An unused handle for both is neither. */
  onlyRead(inos: readonly InodeNumber[]): readonly InodeNumber[] {
    if (inos.length === 0) return inos;
    const byInode = Map.groupBy(this.files.all(), ({ ino }) => ino);
    return inos.filter((ino) => {
      const handles = byInode.get(ino) ?? [];
      return handles.some((file) => !canWrite(file) || file.hasRead) && !handles.some((file) => file.hasWritten);
    });
  }

  /** See `RemoteListener.writingSinceMs`. Any change can be older than an inherited handle. */
  writingSinceMs(ino: InodeNumber): number | null {
    return this.#entries.isOpenForWriting(ino) ? (this.#writingSinceMs.get(ino) ?? millisecondsOf(this.#commands.now())) : null;
  }

  open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    const step = (): OpenFile => this.#openInode(this.#tree.inodeOf(ino), flags, caller);
    return isWriting(flags) ? this.#commands.change(step) : this.#attempts.run(step);
  }

  create(parent: InodeNumber, name: Name, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return this.#commands.change(() => {
      let inode: Inode;
      try {
        inode = this.#tree.make(parent, name, node, caller, this.#spread);
      } catch (reason) {
        // Somebody else was first: without O_EXCL that is an open.
        if (!(reason instanceof CfsError) || reason.code !== "EXISTS" || (flags & openExclusive) !== 0) throw reason;
        const found = this.#tree.find(parent, name, caller);
        // The kernel has checked only the directory. After ESTALE it looks the name up again, and
        // checks the file itself.
        if (caller.groups === null && !needsNoCheck(found, flags, caller))
          throw quickError("STALE_HANDLE", `another mount has just created inode ${found.ino} under this name`);
        const file = this.#openInode(found, flags, caller);
        return this.#created(this.#tree.find(parent, name, caller), file);
      }
      const file = this.#handleOf(inode, flags & ~openTruncate, caller);
      this.#spread.created(file.handle);
      this.#writers.set(file.handle, { directory: parent, wasEmpty: true });
      return this.#created(inode, file);
    });
  }

  createUnnamed(parent: InodeNumber, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return this.#commands.change(() => {
      const inode = this.#tree.make(parent, null, node, caller);
      return this.#created(inode, this.#handleOf(inode, flags & ~openTruncate, caller));
    });
  }

  openDirectory(ino: InodeNumber, caller: Caller): Awaitable<OpenFile> {
    return this.#attempts.run(() => {
      const inode = this.#tree.inodeOf(ino);
      if (inode.kind !== "directory") throw quickError("NOT_DIRECTORY", `inode ${ino} is a ${inode.kind}`);
      this.#tree.mustHaveAccess(inode, caller, mayRead);
      this.#entries.origins.beforeOpen(inode);
      const opened = this.directories.open((handle) => ({
        handle,
        ino,
        caller,
        errorsSeen: this.errors.sample(ino),
        held: null,
        ahead: null,
      }));
      this.#references.addOpen(ino);
      return { handle: opened.handle, keepCache: this.#hasPages(opened) && !this.#content.atimes.isDue(inode), direct: false };
    });
  }

  /** Of a writer. close(2) waits only for the flush, and not every caller sends one. */
  noteClose({ handle, ino }: FileHandle): void {
    const { directory = 0, wasEmpty = false } = this.#writers.get(handle) ?? {};
    this.#commands.order.closed(ino, this.#state.peekInode(ino)?.parent || directory, wasEmpty);
  }

  /** Null when it was not open. */
  release(handle: number): FileHandle | null {
    const file = this.files.close(handle);
    if (file === null) return null;
    if (canWrite(file)) this.noteClose(file);
    this.#writers.delete(handle);
    this.#dropping.delete(handle);
    this.#commands.copies.closed(handle);
    this.#spread.closed(handle, this.#state.peekInode(file.ino)?.inode?.sizeBytes);
    if (canWrite(file)) this.#entries.removeWriter(file.ino, !file.mustSeeWrites);
    if (!this.#entries.isOpenForWriting(file.ino)) this.#writingSinceMs.delete(file.ino);
    this.#countUses(file, -1);
    this.#references.removeOpen(file.ino);
    return file;
  }

  /** Null when it was not open. */
  releaseDirectory(handle: number): InodeNumber | null {
    const directory = this.directories.close(handle);
    this.#dropping.delete(handle);
    if (directory !== null) this.#references.removeOpen(directory.ino);
    return directory?.ino ?? null;
  }

  /** Throws the error that this handle has not reported yet. */
  report(handle: FileHandle | DirectoryHandle): void {
    const latched = this.errors.take(handle.ino, handle.errorsSeen);
    if (latched === null) return;
    handle.errorsSeen = latched.seen;
    throw latched.error;
  }

  /** Other mounts count on the same last bytes, and after the close no program would hear of it. */
  reportAtClose(file: FileHandle): Awaitable<void> {
    return this.#durability.mayLackSpace || this.#commands.borrowsBytes(file.ino) ? this.#sync(file) : this.report(file);
  }

  sync(handle: FileHandle | DirectoryHandle): Awaitable<void> {
    const sent = this.#content.atimes.sendOf(handle.ino);
    return sent instanceof Promise ? sent.then(() => this.#sync(handle)) : this.#sync(handle);
  }

  /** Other mounts may have names on their way, on which those of this one rely. */
  syncDirectory(directory: DirectoryHandle): Awaitable<void> {
    const { ino } = directory;
    const isCollected = (): boolean => this.#leases.isHeld(ino) || this.#remote.dark?.has(ino) === true;
    if (isCollected()) return this.sync(directory);
    const collecting = this.#attempts.run(() => (isCollected() ? null : this.#state.inode(ino)));
    return Promise.resolve(collecting).then(() => this.sync(directory));
  }

  /** See `Vfs.whenDurable`. */
  whenDurable(scope?: DurableScope): Awaitable<void> {
    return this.#durability.isAllDurable ? undefined : this.#whenDurable(scope);
  }

  #whenDurable(scope?: DurableScope): Promise<void> {
    if (typeof scope === "number")
      return this.#durability.whenDurable(needsOf(this.#state, this.#commands.order, this.#remote.placement.shardCount, scope));
    const { epoch } = this.#durability;
    return this.#durability.whenDurable(({ seq }) => scope?.epoch !== epoch || seq > scope.unseenSeq);
  }

  #sync(handle: FileHandle | DirectoryHandle): Awaitable<void> {
    if (this.#durability.isAllDurable) return this.#synced(handle);
    return this.#whenDurable(handle.ino).then(
      () => this.#synced(handle),
      (reason: unknown) => {
        this.report(handle);
        throw reason;
      },
    );
  }

  #synced(handle: FileHandle | DirectoryHandle): Awaitable<void> {
    this.report(handle);
    const inode = this.#entries.isOpenForWriting(handle.ino) ? this.#state.peekInode(handle.ino)?.inode : null;
    if (inode) return this.#entries.synced(inode);
  }

  #openInode(inode: Inode, flags: number, caller: Caller): OpenFile {
    if (inode.kind === "directory") throw quickError("IS_DIRECTORY", `inode ${inode.ino} is a directory`);
    if (inode.kind === "symlink") throw quickError("SYMLINK_LOOP", `inode ${inode.ino} is a symlink`);
    this.#tree.mustHaveAccess(inode, caller, accessOf(flags));
    this.#seals.judgeOpen(inode, flags);
    this.#entries.origins.beforeOpen(inode);
    if ((flags & openTruncate) !== 0 && inode.kind === "file") this.#truncate(inode, caller);
    else if (isWriting(flags)) this.#entries.origins.beforeWrite(inode);
    const file = this.#handleOf(inode, flags, caller);
    const wasEmpty = (flags & openTruncate) !== 0 || inode.sizeBytes === 0;
    if (isWriting(flags)) this.#writers.set(file.handle, { directory: this.#state.peekInode(inode.ino)?.parent ?? 0, wasEmpty });
    if ((flags & openAccessMask) !== 0) this.#entries.opened(inode);
    else this.#commands.copies.openedToRead(file.handle, inode, caller.pid);
    this.#uses.opened(inode);
    return file;
  }

  /** Access was checked; the times change even when the file was empty. */
  #truncate(inode: Inode, caller: Caller): void {
    const change = { sizeBytes: 0, mtime: "now", killSetId: caller.uid !== 0 } as const;
    this.#commands.apply(setAttributesOf(inode.ino, change, { ...caller, groups: null }, this.#commands.now()));
  }

  /** The creation or the truncation of an empty file belongs to its writer. */
  #noteFirstWriter(opened: Inode): void {
    const { ino, sizeBytes, ctimeSec: sec, ctimeNsec: nsec } = this.#state.peekInode(opened.ino)?.inode ?? opened;
    this.#writingSinceMs.set(ino, millisecondsOf(sizeBytes === 0 ? { sec, nsec } : this.#commands.now()));
  }

  #handleOf(inode: Inode, flags: number, caller: Caller): OpenFile {
    const { ino } = inode;
    const mustSeeWrites = isAppendOnly(inode) && (flags & openAccessMask) !== 0;
    const opened = this.files.open((handle) => ({ handle, ino, flags, caller, mustSeeWrites, errorsSeen: this.errors.sample(ino) }));
    this.#references.addOpen(ino);
    if (canWrite(opened) && hasWriteBack(inode) && !this.#entries.isOpenForWriting(ino)) this.#noteFirstWriter(inode);
    if (canWrite(opened)) this.#entries.addWriter(inode, !mustSeeWrites);
    if (this.#mayDirtyPages(opened)) this.#content.latePages.watch(this.#state.peekInode(ino)?.inode ?? inode);
    // A read that is due to change the access time must reach us, and not end in the kernel's
    // pages.
    const mustSeeReads =
      (flags & openAccessMask) !== openWriteOnly && (flags & openNoAtime) === 0 && inode.sizeBytes > 0 && this.#content.atimes.isDue(inode);
    // Where others use the file too, a write that waits for them must not hold pages locked. And a
    // read by way of the page cache ends at the size that the kernel knows: it drops a newer one
    // that comes while it is told to forget the file.
    // A writer that has only a read lease may be one of many, whose pages would go at once.
    const lacksLease = !this.#leases.mayChange(ino);
    // The pages of a mappable file need the write lease, so its readers would take turns.
    const needsLease = isMappable(opened) ? inode.sizeBytes >= largeBytes : (flags & (openAccessMask | openAppend)) === openWriteOnly;
    const isShared = this.#leases.isContested(ino) || (needsLease && lacksLease);
    // execve(2) looks at the mode before it opens, and while others may still write. With
    // AUTO_INVAL_DATA its first read by way of the page cache asks again.
    const isExecuted = this.#options.bypassPageCache && (flags & openExecute) !== 0;
    const mustClearSetId = canWrite(opened) && this.#entries.mayShowPrivileges(inode);
    // mmap(2) needs a descriptor that can read.
    const mayBeDirect = (flags & openAccessMask) === openWriteOnly || this.#options.mayMapDirect();
    const prefersDirect = isShared || this.#isDirectBesideOthers(opened);
    const direct = mayBeDirect && ((this.#options.bypassPageCache && !isExecuted) || (prefersDirect && !mustClearSetId));
    opened.isDirect = direct || mustSeeWrites;
    // A direct write leaves older pages valid before Linux 6.6, and where the kernel's offset of an
    // append is wrong. The front end knows only the pages that come from now on.
    const mayLeavePages = (direct || mustSeeWrites) && canWrite(opened) && (isShared || !this.#options.mayMapDirect());
    // A map of this handle could change the pages that readers have fetched under a read lease.
    const mayChangeUnleased = isMappable(opened) && lacksLease;
    const keepCache = this.#hasPages(opened) && !mustSeeReads && !isExecuted && !mayLeavePages && !mayChangeUnleased;
    this.#countUses(opened, 1);
    return { handle: opened.handle, keepCache, direct, mustSeeWrites, mustSeeClose: this.#locks.areOn(ino) };
  }

  /**
   * The kernel appends at the size that it knows, which may be an old one, and would keep the bytes
   * there. So appends are direct as a rule. But a direct write drops the last page, and a reader
   * that holds this page takes its zeros for the new bytes (filemap_read in mm/filemap.c). So the
   * appender or reader that comes second goes the way of the first.
   */
  #isDirectBesideOthers(file: FileHandle): boolean {
    const [{ uses }, { kernelOwnsTimes, mayPassWrites }] = [this.#entries, this.#options];
    if (kernelOwnsTimes) return false;
    if (canRead(file) && uses.has(file.ino, "directWriter")) return true;
    return (file.flags & openAppend) !== 0 && !(mayPassWrites && uses.has(file.ino, "cachedReader"));
  }

  /**
   * Pages that the kernel has of an inode are good when they came while this mount had the lease,
   * without a break. The first open under a lease has the kernel drop the others. But the kernel
   * does that some time after the reply, so each open asks for it until one handle is `used`.
   */
  #hasPages({ handle, ino, caller }: FileHandle | DirectoryHandle): boolean {
    // The kernel drops no pages at an open for a command, such as `cfs warmup`.
    if (caller.pid === 0 && caller.groups !== null) return false;
    const cached = this.#state.peekInode(ino);
    if (cached?.hasPages === false) this.#dropping.set(handle, cached);
    return cached?.hasPages === true;
  }

  /** The kernel reads or writes through the handle. So it has finished the open. */
  used(handle: number): void {
    const cached = this.#dropping.get(handle);
    if (cached === undefined) return;
    cached.hasPages = true;
    this.#dropping.delete(handle);
  }

  #created(inode: Inode, file: OpenFile): Created {
    this.#references.addLookup(inode.ino);
    return { entry: this.#entries.of(inode), file };
  }
}

function decodeDirectory(record: ShelfRecord): DirectoryHandle {
  return { ...decodeHandle(record), held: null, ahead: null };
}

function accessOf(flags: number): number {
  return ((flags & openAccessMask) === openWriteOnly ? 0 : mayRead) | (isWriting(flags) ? mayWrite : 0);
}

/** Whether the result of an open is certain without the kernel, which alone knows the groups. */
function needsNoCheck(inode: Inode, flags: number, caller: Caller): boolean {
  if (inode.kind !== "file") return inode.kind === "directory";
  if (caller.uid === 0) return true;
  const allows = (shift: number): boolean => (accessOf(flags) & ~(inode.mode >> shift)) === 0;
  if (caller.uid === inode.uid) return allows(6);
  return !inode.xattrNames.includes(accessAclName) && allows(3) && (caller.gid === inode.gid || allows(0));
}

function isWriting(flags: number): boolean {
  return (flags & openAccessMask) !== 0 || (flags & openTruncate) !== 0;
}
