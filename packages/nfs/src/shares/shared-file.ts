/**
 * A file of a share, as one call sees it. The rules that NFSv3 and NFSv4 have in common are here:
 * names, permissions, the borders of the share, and when a change must be durable.
 */
import type { Name } from "@cfs/core";
import type { Awaitable, FileKind, NewNode, ReadResult } from "@cfs/vfs";
import { fileBytesMax, nameBytesMax, transferBytesMax } from "../limits.ts";
import { refusal, statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import { andThen, mayExecute, mayRead, mayWrite, superuser } from "./file-tree.ts";
import type { Detail, FileId, FileRange, FileStatus, FileTree, Found, Listed, StatusChange, XattrChange } from "./file-tree.ts";
import { noId } from "./share.ts";
import type { Share, ShareCaller } from "./share.ts";

/** The bits of ACCESS, by the permissions that they need. Those from 0x40 on are of RFC 8276. */
const fileRights = [
  [0x141, mayRead],
  [0x8c, mayWrite],
  [0x20, mayExecute],
] as const;
const directoryRights = [
  [0x141, mayRead],
  [0x02, mayExecute],
  [0x1c, mayWrite | mayExecute],
  [0x80, mayWrite],
] as const;
const noData: ReadResult = { lengthBytes: 0, parts: [], release: () => undefined };
export const setIdBits = 0o6000;

export class SharedFile {
  readonly share: Share;
  readonly id: FileId;
  readonly caller: ShareCaller;
  /** The newest status that this call has seen. */
  status: FileStatus;
  /** The status before this call's change. It is null if somebody else may have come in between. */
  before: FileStatus | null = null;
  readonly #tree: FileTree;
  readonly #lossCount: number;
  /** "rights" if the reply can do without the status. */
  readonly #detail: Detail;

  constructor(share: Share, { id, status }: Found, caller: ShareCaller, mayLag = false) {
    this.share = share;
    this.id = id;
    this.status = status;
    this.caller = caller;
    this.#tree = share.tree;
    this.#detail = mayLag ? "rights" : "usual";
    this.#lossCount = share.tree.lossCount;
  }

  get handle(): string {
    return this.share.handleOf(this.id);
  }

  get isReadOnly(): boolean {
    return this.share.options.isReadOnly || this.#tree.isReadOnly?.(this.id) === true;
  }

  refresh(isExact = false): Awaitable<FileStatus> {
    return andThen(this.#tree.status(this.id, isExact ? "exact" : "usual"), (status) => (this.status = status));
  }

  allows(mask: number): Awaitable<boolean> {
    return this.#tree.allows(this.id, mask, this.caller);
  }

  async access(wanted: number): Promise<number> {
    const { kind } = this.status;
    const isSealed = this.isReadOnly && (kind === "file" || kind === "directory");
    let granted = 0;
    for (const [bits, mask] of kind === "directory" ? directoryRights : fileRights) {
      if ((wanted & bits) !== 0 && !(isSealed && (mask & mayWrite) !== 0) && (await this.allows(mask))) granted |= wanted & bits;
    }
    return granted;
  }

  /**
   * Checks a read or a write. The owner always may, because a program keeps its rights on an open
   * file after a chmod. A client must also read what it executes (RFC 1813, section 4.4).
   */
  mustAllowData(mask: number, trustsOwner = true): Awaitable<void> {
    this.mustBeFile();
    if (mask === mayWrite) this.#mustBeWritable();
    if (this.caller.uid === 0 || (trustsOwner && this.caller.uid === this.status.uid)) return undefined;
    const isAllowed = andThen(this.allows(mask), (may) => may || (mask === mayRead && this.allows(mayExecute)));
    return andThen(isAllowed, (may) => {
      if (!may) throw refusal("ACCES");
    });
  }

  mustBeFile(): void {
    if (this.status.kind !== "file") throw refusal(this.status.kind === "directory" ? "ISDIR" : "INVAL");
  }

  #mustBeWritable(): void {
    if (this.isReadOnly) throw refusal("ROFS");
  }

  /** `forDots` is the answer to "." and "..". */
  #name(text: string, forDots: Status): Name {
    if (this.status.kind !== "directory") throw refusal("NOTDIR");
    if (text.length > nameBytesMax) throw refusal("NAMETOOLONG");
    if (text === "" || text.includes("/") || text.includes("\0")) throw refusal("ACCES");
    if (forDots !== "OK" && isDots(text)) throw refusal(forDots);
    return text as Name;
  }

  lookup(text: string): Awaitable<SharedFile> {
    const name = this.#name(text === ".." && this.id === this.share.root ? "." : text, "OK");
    const finding = name === ".." ? this.#parent(name) : this.#tree.lookup(this.id, name, this.caller);
    return andThen(finding, (found) => new SharedFile(this.share, found, this.caller));
  }

  /** Somebody may have moved this directory out of the share. Its new parents are not shared. */
  async #parent(name: Name): Promise<Found> {
    const found = await this.#tree.lookup(this.id, name, this.caller);
    for (let at = found.id; at !== this.share.root;) {
      const { id } = await this.#tree.lookup(at, name, superuser);
      if (id === at) throw refusal("STALE");
      at = id;
    }
    return found;
  }

  async readLink(): Promise<string> {
    if (this.status.kind !== "symlink") throw refusal("INVAL");
    return Buffer.from(await this.#tree.readLink(this.id)).toString("latin1");
  }

  /** Returns whether the listing has ended. */
  async list(cookie: bigint, withStatus: boolean, take: (entry: Listed) => boolean): Promise<boolean> {
    if (this.status.kind !== "directory") throw refusal("NOTDIR");
    if (!(await this.allows(mayRead))) throw refusal("ACCES");
    const isRoot = this.id === this.share.root;
    let isEnd = true;
    await this.#tree.list(this.id, cookie, withStatus && (await this.allows(mayExecute)), (entry) => {
      return (isEnd = take(isRoot && entry.name === ".." ? { ...entry, number: this.id } : entry));
    });
    return isEnd;
  }

  /** The caller has checked the permission. */
  read(offsetBytes: number, wantedBytes: number): Awaitable<{ readonly data: ReadResult; readonly isEnd: boolean }> {
    const leftBytes = Math.min(this.status.sizeBytes, fileBytesMax) - offsetBytes;
    const lengthBytes = Math.min(wantedBytes, transferBytesMax, leftBytes);
    return andThen(lengthBytes > 0 ? this.#tree.read(this.id, offsetBytes, lengthBytes, this.caller) : noData, (data) => {
      if (this.share.calls !== undefined) this.share.calls.readBytes += data.lengthBytes;
      return { data, isEnd: data.lengthBytes >= leftBytes || (data.lengthBytes === 0 && lengthBytes > 0) };
    });
  }

  /** The caller has checked the permission. */
  write(offsetBytes: number, data: Uint8Array, isStable: boolean): Awaitable<{ readonly count: number; readonly verifier: string }> {
    if (offsetBytes + data.length > fileBytesMax) throw refusal("FBIG");
    // A loss during the write must make this verifier differ from that of the COMMIT.
    const verifier = this.share.writeVerifier;
    const writing = this.#changing(() => this.#tree.write(this.id, offsetBytes, data, this.caller));
    return andThen(writing, (count) => {
      if (this.share.calls !== undefined) this.share.calls.writtenBytes += count;
      return isStable ? this.#sync(this).then(() => ({ count, verifier })) : { count, verifier };
    });
  }

  /** The caller has checked the permission. No COMMIT follows, so the change is durable at once. */
  async allocate(mode: number, offsetBytes: number, lengthBytes: number): Promise<void> {
    if (offsetBytes + lengthBytes > fileBytesMax) throw refusal("FBIG");
    await this.#changing(() => this.#tree.allocate({ id: this.id, offsetBytes, lengthBytes }, mode, this.caller));
    await this.#sync(this);
    // The client keeps the used space that it gets with the reply.
    await this.refresh(true);
  }

  /** As `allocate`. The source is in the same share. */
  async cloneFrom(source: FileRange, offsetBytes: number): Promise<void> {
    if (offsetBytes + source.lengthBytes > fileBytesMax) throw refusal("FBIG");
    await this.#changing(() => this.#tree.clone(source, this.id, offsetBytes, this.caller));
    await this.#sync(this);
    await this.refresh(true);
  }

  async changeXattr(change: XattrChange): Promise<void> {
    await this.#changing(() => this.#tree.changeXattr(this.id, change, this.caller));
    await this.#settle(this);
  }

  /** Returns the write verifier. */
  commit(): Awaitable<string> {
    this.mustBeFile();
    return andThen(this.#tree.sync(this.id), () => this.share.writeVerifier);
  }

  /** `isOpenForWriting`: the permission to change the size was checked before. */
  async change(wanted: StatusChange, isOpenForWriting = false): Promise<void> {
    const change = this.#checked(wanted, this.status.kind);
    const { uid, mode, kind } = this.status;
    const isOwner = this.caller.uid === 0 || this.caller.uid === uid;
    const isTouched = change.mtime === "now" && change.atime === undefined;
    if (!isOwner && change.atime !== undefined && change.mtime === undefined) throw refusal("PERM");
    // Linux leaves the size out when a truncation does not change it.
    if (isTouched && !isOwner && kind === "file" && change.sizeBytes === undefined) change.atime = "now";
    if (change.sizeBytes !== undefined) {
      if (!isOpenForWriting) await this.mustAllowData(mayWrite);
      // These follow from the new size. Only the owner could ask for them by themselves.
      if (isTouched) delete change.mtime;
      if (!isOwner && change.mode === (mode & ~setIdBits)) delete change.mode;
    }
    await this.#changing(() => this.#tree.change(this.id, change, this.caller));
    await this.#settle(this);
  }

  #checked(wanted: StatusChange, kind: FileKind): StatusChange {
    const change = { ...wanted };
    if ((change.sizeBytes ?? 0) > fileBytesMax) throw refusal("FBIG");
    if (change.uid === noId) delete change.uid;
    if (change.gid === noId) delete change.gid;
    if (this.status.kind === "symlink") delete change.mode;
    if (change.mode !== undefined && kind === "file" && !this.caller.maySetId) change.mode &= ~setIdBits;
    return change;
  }

  async make(text: string, node: Pick<NewNode, "kind"> & Partial<NewNode>, wanted: StatusChange): Promise<SharedFile> {
    const name = this.#name(text, "EXIST");
    const { kind, rdev = 0, target = null } = node;
    if (target !== null && (target.length === 0 || target.includes(0))) throw refusal("INVAL");
    const { mode = kind === "directory" ? 0o700 : 0o600, ...rest } = this.#checked(wanted, kind);
    if (kind !== "file" || rest.sizeBytes === 0) delete rest.sizeBytes;
    // Some clients name their own ids, which a squashed user cannot have.
    if (this.caller.uid !== 0) delete rest.uid;
    if (this.caller.uid !== 0 && this.caller.groups?.includes(rest.gid ?? noId) !== true) delete rest.gid;
    const hasRest = Object.keys(rest).length > 0;
    const found = await this.#changing(() =>
      andThen(this.#tree.make(this.id, name, { kind, mode, umask: 0, rdev, target }, this.caller), (made) =>
        andThen(hasRest && this.#tree.change(made.id, rest, this.caller), () => made),
      ),
    );
    const made = new SharedFile(this.share, found, this.caller);
    if (hasRest) await made.refresh();
    await (found.syncsItsName === true ? this.#settle(made) : this.#settle(made, this));
    return made;
  }

  async link(file: SharedFile, text: string): Promise<void> {
    const name = this.#name(text, "EXIST");
    if (file.share !== this.share) throw refusal("XDEV");
    if (file.status.kind === "directory") throw refusal("ISDIR");
    await this.#changing(() => this.#tree.link(file.id, this.id, name, this.caller));
    await file.refresh();
    await this.#settle(file, this);
  }

  async remove(text: string, isDirectory: boolean): Promise<void> {
    const name = this.#name(text, !isDirectory ? "ISDIR" : text === "." ? "INVAL" : "EXIST");
    await this.#changing(() => this.#tree.remove(this.id, name, isDirectory, this.caller));
    await this.#settle(this);
  }

  async rename(text: string, target: SharedFile, newText: string): Promise<void> {
    const [name, newName] = [this.#name(text, "INVAL"), target.#name(newText, "INVAL")];
    if (target.share !== this.share) throw refusal("XDEV");
    await this.#changing(() => target.#changing(() => this.#tree.rename(this.id, name, target.id, newName, this.caller)));
    await (target.id === this.id ? this.#settle(this) : this.#settle(target, this));
  }

  /** Notes the status before and after the work. Nobody can come in between if nothing waits. */
  #changing<T>(work: () => Awaitable<T>): Awaitable<T> {
    this.#mustBeWritable();
    const before = this.#tree.status(this.id, this.#detail);
    const working = andThen(before, work);
    return andThen(working, (result) => {
      const after = this.#tree.status(this.id, this.#detail);
      this.before =
        before instanceof Promise || working instanceof Promise || after instanceof Promise
          ? (this.#tree.statusBefore?.(this.id) ?? null)
          : before;
      return andThen(after, (status) => {
        this.status = status;
        return result;
      });
    });
  }

  #settle(file: SharedFile, other?: SharedFile): Awaitable<void> {
    return this.share.options.syncsChanges ? this.#sync(file, other) : undefined;
  }

  async #sync(file: SharedFile, other?: SharedFile): Promise<void> {
    await (other === undefined ? file.#syncUnlessRemoved() : Promise.all([file.#syncUnlessRemoved(), other.#syncUnlessRemoved()]));
    if (this.#tree.lossCount !== this.#lossCount) throw refusal("DELAY");
  }

  async #syncUnlessRemoved(): Promise<void> {
    try {
      await this.#tree.sync(this.id);
    } catch (reason) {
      if (statusOf(reason) !== "STALE") throw reason;
    }
  }
}

export function isDots(name: string): boolean {
  return name === "." || name === "..";
}
