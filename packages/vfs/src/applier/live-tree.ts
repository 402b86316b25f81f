/**
 * The live file system as the applier uses it: by inode, without handles and references, and
 * without changing an access time. It is the target, and can be the source too.
 *
 * The changes are ordinary commands of this mount, so leases and outages need no special case. But
 * they pass by the front end's kernel, so `tellKernel` has it forget what they have changed.
 * Invariant: each inode that it returns is a copy, which later changes leave alone.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { seekData } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { Fetcher } from "../cache/fetcher.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { ChangeTerms, CommandRunner } from "../commands/command-runner.ts";
import { openNoAtime, openReadWrite } from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import type { LatchedErrors } from "../hand-over/latched-errors.ts";
import type { Entries } from "../kernel/entries.ts";
import type { References } from "../kernel/references.ts";
import type { Leases } from "../leases/leases.ts";
import type { FileContent } from "../operations/file-content.ts";
import type { FileRanges } from "../operations/file-ranges.ts";
import type { Tree } from "../operations/tree.ts";
import type { AttributeChange, Awaitable, Caller, Invalidation, NewNode, ReadResult, ViewedRange } from "../ports/vfs.ts";
import type { QuotaGate } from "../quotas/quota-gate.ts";
import { pageEntries } from "./tree-source.ts";
import type { TreeEntry, TreePage, TreeSource } from "./tree-source.ts";

export interface LiveTreeParts {
  readonly state: PartialState;
  readonly fetcher: Fetcher;
  readonly entries: Pick<Entries, "origins">;
  readonly attempts: Attempts;
  readonly commands: CommandRunner;
  readonly durability: Durability;
  readonly leases: Pick<Leases, "tenureOf">;
  readonly references: References;
  readonly tree: Tree;
  readonly quotas: Pick<QuotaGate, "borderOf" | "tenantOf" | "isOn">;
  readonly content: FileContent;
  readonly ranges: FileRanges;
  readonly errors: LatchedErrors;
  readonly invalidate: (what: Invalidation, done: () => void) => void;
}

export interface EntryName {
  readonly parent: InodeNumber;
  readonly name: Name;
}

const renameNoReplace = 1;
const punchHole = 3;
const nobody: Caller = { uid: 0xffff_fffe, gid: 0xffff_fffe, pid: 0, groups: [] };

/** No open file has the number 0. */
function handleOf(ino: InodeNumber, caller: Caller): FileHandle {
  return { handle: 0, ino, flags: openReadWrite, caller, mustSeeWrites: false, errorsSeen: 0 };
}

function copyOf(inode: Inode | null): Inode | null {
  return inode && { ...inode };
}

export class LiveTree implements TreeSource {
  readonly id: string = "live";
  readonly isLive: boolean = true;
  /** The directories that an applier of this mount works on. */
  readonly busyTargets: Set<InodeNumber> = new Set();
  readonly #parts: LiveTreeParts;
  readonly #stale: Map<string, Invalidation> = new Map();
  #told: Promise<unknown> = Promise.resolve();

  constructor(parts: LiveTreeParts) {
    this.#parts = parts;
  }

  /** Where paths begin. */
  get root(): InodeNumber {
    return this.#parts.state.root;
  }

  /** Some quota exists in the file system. */
  get hasQuotas(): boolean {
    return this.#parts.quotas.isOn;
  }

  inode(ino: InodeNumber): Awaitable<Inode | null> {
    return this.#parts.attempts.run(() => copyOf(this.#parts.state.inode(ino)));
  }

  /** Fails with STALE_HANDLE if it is gone. */
  existing(ino: InodeNumber): Awaitable<Inode> {
    return this.#parts.attempts.run(() => ({ ...this.#parts.tree.inodeOf(ino) }));
  }

  async allocatedBytes(ino: InodeNumber): Promise<number> {
    return (await this.#parts.tree.getAttributes(ino)).attributes.allocatedBytes;
  }

  child(parent: InodeNumber, name: Name): Awaitable<Inode | null> {
    const { attempts, entries, state, tree } = this.#parts;
    return attempts.run(() => {
      entries.origins.beforeLookup(tree.inodeOf(parent), name);
      const dirent = state.dirent(parent, name);
      return dirent && copyOf(state.inode(dirent.ino));
    });
  }

  async page(directory: InodeNumber, after: number, isForCopy: boolean): Promise<TreePage> {
    const { attempts, fetcher, tree } = this.#parts;
    await attempts.run(() => this.#parts.entries.origins.beforeOpen(tree.inodeOf(directory)));
    const page = await fetcher.page(directory, after, pageEntries, isForCopy);
    fetcher.learnPage(directory, page);
    // The cache knows the changes that the page lacks.
    const all = await Promise.all(page.entries.map(async ({ name, cookie, ino }) => ({ name, cookie, inode: await this.inode(ino) })));
    const entries = all.filter((entry): entry is TreeEntry => entry.inode !== null);
    return { entries, next: page.isEnd ? null : (page.entries.at(-1)?.cookie ?? after) };
  }

  xattr(ino: InodeNumber, name: string): Awaitable<Uint8Array | null> {
    const { attempts, state, tree } = this.#parts;
    return attempts.run(() => state.xattr(tree.inodeOf(ino).ino, name));
  }

  seekData(ino: InodeNumber, offsetBytes: number): Awaitable<number> {
    return this.seek(ino, offsetBytes, seekData);
  }

  seek(ino: InodeNumber, offsetBytes: number, whence: number): Awaitable<number> {
    return this.#parts.ranges.seek(handleOf(ino, nobody), offsetBytes, whence);
  }

  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Awaitable<ReadResult> {
    return this.#parts.content.reads.read({ ...handleOf(ino, nobody), flags: openNoAtime }, offsetBytes, lengthBytes);
  }

  async copy(file: Inode, offsetBytes: number, lengthBytes: number, target: InodeNumber, caller: Caller): Promise<void> {
    await this.#parts.ranges.copy(handleOf(file.ino, caller), offsetBytes, handleOf(target, caller), offsetBytes, lengthBytes, caller);
    this.#changed(target);
  }

  async copyFromView(range: ViewedRange, target: InodeNumber, caller: Caller): Promise<void> {
    await this.#parts.ranges.copyFromView(range, handleOf(target, caller), range.offsetBytes, caller);
    this.#changed(target);
  }

  async write(ino: InodeNumber, offsetBytes: number, data: Uint8Array, caller: Caller): Promise<void> {
    await this.#parts.content.write(handleOf(ino, caller), offsetBytes, data, { killSetId: false, fromPageCache: false });
    this.#changed(ino);
  }

  async punch(ino: InodeNumber, offsetBytes: number, lengthBytes: number, caller: Caller): Promise<void> {
    await this.#parts.ranges.allocate(handleOf(ino, caller), punchHole, offsetBytes, lengthBytes, caller);
    this.#changed(ino);
  }

  /** For one call of this tree that makes one change. A write may have 1 MiB. */
  under<T>(terms: ChangeTerms, change: () => T): T {
    return this.#parts.commands.under(terms, change);
  }

  /** Reads in one step, with leases to write. */
  holding<T>(read: (state: Pick<PartialState, "inode" | "dirent">) => T): Awaitable<T> {
    const { commands, state } = this.#parts;
    return commands.change(() => commands.changing(() => read(state)));
  }

  /** While it is the same object, no other session can have opened or changed the inode. */
  tenureOf(ino: InodeNumber): object | undefined {
    return this.#parts.leases.tenureOf(ino);
  }

  async make(at: EntryName, node: NewNode, caller: Caller): Promise<Inode> {
    const { commands, tree } = this.#parts;
    const made = await commands.change(() => ({ ...tree.make(at.parent, at.name, node, caller) }));
    this.#renamed(at, made.ino);
    return made;
  }

  /** The top of the tree that no link or rename of this inode leaves; 0 outside all. */
  async borderOf(ino: InodeNumber): Promise<InodeNumber | 0> {
    return this.#parts.attempts.run(() => this.#parts.quotas.borderOf(ino));
  }

  /** Whether services keep their folders in this directory (core: own-folders.ts). */
  async isTop(ino: InodeNumber): Promise<boolean> {
    return ino === rootInode || (await this.#parts.attempts.run(() => this.#parts.quotas.tenantOf(ino))) === ino;
  }

  async link(ino: InodeNumber, at: EntryName, caller: Caller): Promise<void> {
    const { commands, tree } = this.#parts;
    await commands.change(() => tree.addName(ino, at.parent, at.name, caller));
    this.#renamed(at, ino);
  }

  async unlink({ ino, kind }: Inode, at: EntryName, caller: Caller): Promise<void> {
    await this.#parts.tree.unlink(at.parent, at.name, kind === "directory", caller);
    this.#renamed(at, ino);
  }

  /** It replaces nothing. */
  rename(ino: InodeNumber, from: EntryName, to: EntryName, caller: Caller): Promise<void> {
    return this.#rename(ino, from, to, renameNoReplace, caller);
  }

  /** As rename(2). */
  replace(ino: InodeNumber, from: EntryName, to: EntryName, caller: Caller): Promise<void> {
    return this.#rename(ino, from, to, 0, caller);
  }

  async #rename(ino: InodeNumber, from: EntryName, to: EntryName, flags: number, caller: Caller): Promise<void> {
    await this.#parts.tree.rename(from.parent, from.name, to.parent, to.name, flags, caller);
    for (const at of [from, to]) this.#renamed(at, ino);
  }

  async setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Promise<void> {
    await this.#parts.tree.setAttributes(ino, change, caller);
    this.#changed(ino);
  }

  async setXattr(ino: InodeNumber, name: string, value: Uint8Array | null, caller: Caller): Promise<void> {
    await this.#parts.tree.setXattr(ino, name, value, 0, false, caller);
    this.#changed(ino);
  }

  async setFlags(ino: InodeNumber, flags: number, caller: Caller): Promise<void> {
    await this.#parts.tree.setFlags(ino, flags, caller);
    this.#changed(ino);
  }

  /**
   * The result waits until all changes so far are durable. It fails if this mount has lost a change
   * since this call, and leaves that error for the programs too.
   */
  watchDurability(): () => Promise<void> {
    const { durability, errors } = this.#parts;
    const before = errors.newest;
    return async () => {
      if (!durability.isAllDurable) await durability.whenDurable();
      if (errors.newest !== null && errors.newest !== before) throw errors.newest;
    };
  }

  /** Resolves when the kernel has forgotten what was changed so far. */
  async tellKernel(): Promise<void> {
    const told = [...this.#stale.values()].map((what) => new Promise<void>((resolve) => this.#parts.invalidate(what, resolve)));
    this.#stale.clear();
    // Another applier may have taken some of them.
    await (this.#told = Promise.all([this.#told, ...told]).then(() => undefined));
  }

  #isKnown(ino: InodeNumber): boolean {
    return ino === rootInode || this.#parts.references.lookupCount(ino) > 0;
  }

  #changed(ino: InodeNumber): void {
    if (this.#isKnown(ino)) this.#stale.set(`${ino}`, { kind: "inode", ino });
  }

  #renamed({ parent, name }: EntryName, ino: InodeNumber): void {
    if (this.#isKnown(parent)) this.#stale.set(`${parent}/${name}`, { kind: "entry", parent, name });
    this.#changed(parent);
    this.#changed(ino);
  }
}
