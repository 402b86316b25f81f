/**
 * Decides which names the kernel may cache, and keeps the table of them in step with its replies.
 *
 * A name expires with FUSE_EXPIRE_ONLY. The kernel then asks again, and keeps the dentry if the
 * answer is the same. Every other invalidation detaches the dentry: getcwd(2) fails below it, and
 * file systems that are mounted there vanish. So a kernel without that flag caches no names.
 *
 * Invariant: each name that the kernel may use without asking is in the table. Only those in
 * snapshots are not: they have negative numbers, and do not change within their time.
 */
import { setImmediate } from "node:timers/promises";
import type { InodeNumber, Name } from "@cfs/core";
import { handOverAreas } from "@cfs/vfs";
import type { Awaitable, Entry, HandOver, Vfs } from "@cfs/vfs";
import type { KernelSizes } from "./kernel-sizes.ts";
import { expiresLoosely } from "./kernel-traits.ts";
import { NameExpiry, type NameExpiryParts } from "./name-expiry.ts";
import { type NameRecord, NameTable, tableBytesDefault } from "./name-table.ts";
import { Restarts, type Verdict } from "./restarts.ts";
import { blindMsMax } from "./walk-gate.ts";

export interface KernelNamesParts extends NameExpiryParts {
  readonly vfs: Pick<Vfs, "lookupCount">;
  readonly sizes: Pick<KernelSizes, "told">;
  readonly nextTurn?: () => Promise<void>;
  readonly handOver?: HandOver | undefined;
}

export interface KernelNamesOptions {
  readonly canExpire: boolean;
  /** No other mount changes names. */
  readonly isAlone: boolean;
  /** As uname(2) reports it. */
  readonly kernelRelease: string;
  /** `isWalkingPath` knows the answer for threads that have a number. */
  readonly seesThreads: boolean;
  readonly tableBytes?: number;
}

/** Programs can ask for any number of missing names, so their records must not stay for long. */
const missingMsMax = 60_000;
const presentMsMax = 86_400_000;
/** The kernel counts the time of a name from when the caller runs again. */
const lateMs = 60_000;

export class KernelNames {
  readonly restarts: Restarts;
  readonly #parts: KernelNamesParts;
  /** Null where no name is ever expired. */
  readonly #tracked: { readonly table: NameTable; readonly expiry: NameExpiry } | null = null;
  readonly #mayCacheUntracked: boolean;
  readonly #expiresLoosely: boolean;
  readonly #isAlone: boolean;
  #seesThreads: boolean;
  #nextTurn: Promise<void> | null = null;

  constructor(parts: KernelNamesParts, options: KernelNamesOptions) {
    const mayChangeElsewhere = parts.vfs.lookupCount !== undefined;
    this.#parts = parts;
    this.restarts = new Restarts(parts.clock);
    this.#mayCacheUntracked = !mayChangeElsewhere || options.isAlone;
    this.#isAlone = options.isAlone;
    this.#seesThreads = options.seesThreads;
    this.#expiresLoosely = expiresLoosely(options.kernelRelease) && !options.isAlone;
    if (!mayChangeElsewhere || !options.canExpire) return;
    const table = new NameTable(options.tableBytes, parts.handOver?.map(handOverAreas.names, tableBytesDefault).memory);
    this.#tracked = { table, expiry: new NameExpiry(parts, table, () => this.restarts.nextStep()) };
    // The times of inherited names are those of another clock.
    if (!table.isUnused) this.#tracked.expiry.cachedUntil(parts.clock.monotonicMs() + (options.seesThreads ? presentMsMax : blindMsMax));
  }

  /** Call it as soon as the Vfs has returned the entry. Returns what the kernel may get. */
  present(directory: InodeNumber, name: Name, entry: Entry, threadId: number): Entry {
    const { attributes, validity } = entry;
    if (attributes.ino < 0) return entry;
    // A caller outside of our process namespace has no number.
    if (threadId === 0) this.#seesThreads = false;
    const entryMs = this.#add(directory, name, attributes.ino, Math.min(validity.entryMs, presentMsMax));
    if (entryMs > 0 && this.#expiresLoosely) this.#noteUnlockedReply(threadId, directory, name);
    return this.attributes(entryMs === validity.entryMs ? entry : { attributes, validity: { ...validity, entryMs } });
  }

  /** Whether a LOOKUP may answer with the entry: see restarts.ts. */
  judge(directory: InodeNumber, name: Name, entry: Entry, threadId: number): Verdict {
    if (this.#mayCacheUntracked || name === "." || name === ".." || entry.attributes.ino < 0) return "found";
    return this.restarts.judge(directory, name, entry, threadId, this.#tracked?.expiry.stalledNamesOf(entry.attributes.ino) ?? []);
  }

  /** `present` for a LOOKUP. If the kernel knew the inode before, it may be checking a dentry. */
  found(directory: InodeNumber, name: Name, entry: Entry, threadId: number): Entry {
    if (entry.attributes.ino < 0 && directory > 0) return this.#folder(directory, name, entry, threadId);
    if (name === "." || name === ".." || entry.attributes.ino < 0) return this.attributes(entry);
    const shown = this.present(directory, name, entry, threadId);
    this.restarts.found(directory, name, shown, threadId);
    if (shown.validity.entryMs > 0 && (this.#parts.vfs.lookupCount?.(entry.attributes.ino) ?? 0) > 1)
      this.#noteUnlockedReply(threadId, directory, name);
    return shown;
  }

  /** `.snapshots` stands for a missing name, so it expires with the lease on its directory. */
  #folder(directory: InodeNumber, name: Name, { attributes, validity }: Entry, threadId: number): Entry {
    const entryMs = this.#add(directory, name, directory, validity.entryMs);
    if (entryMs > 0) this.#noteUnlockedReply(threadId, directory, name);
    return { attributes, validity: { ...validity, entryMs } };
  }

  /** Returns for how long the kernel may remember that the name is missing. */
  missing(directory: InodeNumber, name: Name, validMs: number): number {
    return this.#expiresLoosely ? 0 : this.#add(directory, name, directory, Math.min(validMs, missingMsMax));
  }

  /** All attributes pass here. Those of a directory whose gate is closed must not be cached. */
  attributes(entry: Entry): Entry {
    this.#parts.sizes.told(entry.attributes.ino, entry.attributes.sizeBytes);
    const gate = this.#tracked?.expiry.gateOf(entry.attributes.ino) ?? null;
    if (gate === null) this.restarts.told(entry);
    return gate === null ? entry : { attributes: entry.attributes, validity: { ...entry.validity, attributesMs: 0 } };
  }

  /** Delays the reply to a GETATTR that arrives at a closed gate. */
  gated(ino: InodeNumber, threadId: number, result: Awaitable<Entry>): Awaitable<Entry> {
    this.restarts.checked(ino, threadId);
    const gate = this.#tracked?.expiry.gateOf(ino) ?? null;
    if (gate === null) return result;
    return Promise.resolve(result).then(async ({ attributes, validity }) => {
      await gate.pass(threadId);
      return { attributes, validity: { ...validity, attributesMs: 0 } };
    });
  }

  /** A directory in which the kernel knows a name of the inode. */
  directoryOf(ino: InodeNumber): InodeNumber | undefined {
    const table = this.#tracked?.table;
    return table
      ?.ownedBy(ino)
      .map((record) => table.directoryOf(record))
      .find((directory) => directory !== ino);
  }

  removed(directory: InodeNumber, name: Name): void {
    this.#tracked?.table.drop(this.#tracked.table.find(directory, name));
  }

  /** The kernel moves the dentry, with the time that it had. */
  renamed(directory: InodeNumber, name: Name, newDirectory: InodeNumber, newName: Name, isExchange: boolean): void {
    const [moved, replaced] = [this.#take(directory, name), this.#take(newDirectory, newName)];
    moved?.(newDirectory, newName);
    if (isExchange) replaced?.(directory, name);
  }

  /** After a FORGET. The kernel has no names of an inode that it does not know. */
  forgotten(ino: InodeNumber): void {
    if (ino < 0 || this.#parts.vfs.lookupCount?.(ino) !== 0) return;
    this.restarts.forgotten(ino);
    if (this.#tracked === null) return;
    const { table } = this.#tracked;
    for (const record of table.ownedBy(ino)) table.drop(record);
  }

  /** Expires the names that the inode owns, or all names. It waits for no request. */
  async expire(owner: InodeNumber | "all"): Promise<void> {
    if (this.#tracked === null) return;
    // Results that the Vfs has returned by a promise reach the table first.
    await (this.#nextTurn ??= (this.#parts.nextTurn?.() ?? setImmediate()).then(() => void (this.#nextTurn = null)));
    const { table, expiry } = this.#tracked;
    await expiry.expire(owner === "all" ? table.all() : table.ownedBy(owner), this.#seesThreads);
  }

  #add(directory: InodeNumber, name: Name, owner: InodeNumber, wantedMs: number): number {
    if (this.#tracked === null) return this.#mayCacheUntracked ? wantedMs : 0;
    const { table, expiry } = this.#tracked;
    if (wantedMs === 0 || expiry.isBusyIn(directory)) return 0;
    const validMs = this.#seesThreads || this.#isAlone ? wantedMs : Math.min(wantedMs, blindMsMax);
    const nowMs = this.#parts.clock.monotonicMs();
    expiry.cachedUntil(nowMs + validMs);
    table.sweep(nowMs / 1000);
    return table.add(directory, name, owner, Math.ceil((nowMs + validMs + lateMs) / 1000)) === 0 ? 0 : validMs;
  }

  #noteUnlockedReply(threadId: number, directory: InodeNumber, name: Name): void {
    this.#tracked?.expiry.noteUnlockedReply(threadId, directory, name, this.#parts.clock.monotonicMs());
  }

  /** Takes a name out of the table. The result puts it back in another place. */
  #take(directory: InodeNumber, name: Name): ((parent: InodeNumber, newName: Name) => void) | null {
    const record: NameRecord = this.#tracked?.table.find(directory, name) ?? 0;
    if (this.#tracked === null || record === 0) return null;
    const { table, expiry } = this.#tracked;
    const [owner, endSeconds, wasExpiring] = [table.ownerOf(record), table.endSecondsOf(record), table.isExpiring(record)];
    table.drop(record);
    return (parent, newName) => {
      const moved = table.add(parent, newName, owner, endSeconds);
      // Neither rejects. An expiry that waits for this rename will miss the old name.
      if (moved === 0) this.#parts.invalidator.invalidate({ kind: "entry", parent, name: newName }).catch(() => undefined);
      else if (wasExpiring) expiry.expire([moved]).catch(() => undefined);
    };
  }
}
