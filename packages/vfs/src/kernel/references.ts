/**
 * Who still needs an inode: lookups that the kernel holds, and open handles. When an unlinked inode
 * has neither, it is reaped.
 */
import { rootInode, shardKeyCount } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { needsNone } from "../backlog/durability.ts";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { CountTable } from "../hand-over/count-table.ts";
import type { HandOver } from "../hand-over/hand-over.ts";
import type { Leases } from "../leases/leases.ts";
import type { Vfs } from "../ports/vfs.ts";
import type { Entries } from "./entries.ts";

export interface ReferencesParts {
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly entries: Entries;
  readonly durability: Durability;
  readonly handOver?: HandOver | undefined;
  readonly clock: Clock;
  readonly vfs: Pick<Vfs, "onInvalidate">;
}

/** As a rule, the kernel has forgotten a file long before this time after its unlink. */
const pruneAfterMs = 1_000;
/** No request shows the end of a call, so what its lookups have found stays for this time. */
const keptMs = 5_000;
const keptMax = 1_024;

export class References {
  readonly #state: PartialState;
  readonly #commands: CommandRunner;
  readonly #entries: Entries;
  readonly #durability: Durability;
  readonly #clock: Clock;
  readonly #vfs: ReferencesParts["vfs"];
  #isPruneDue = false;
  readonly #lookups: CountTable;
  readonly #open: Map<InodeNumber, number> = new Map();
  /** Inodes that count as open for a call, the oldest first, with what cancels their timers. */
  readonly #kept: Map<InodeNumber, () => void> = new Map();
  /** Open files that the server knows of, because their lease was given back meanwhile. */
  readonly #reported: Set<InodeNumber> = new Set();
  /** Unused orphans whose reaps would break up a series of unlinks across shards. */
  readonly #deferred: InodeNumber[] = [];
  /** Not null while late changes may still use a file without a name: the closes since then. */
  #heldCloses: InodeNumber[] | null = null;
  /** The last handle of a file that the server knows of is closed. */
  onClosed: (ino: InodeNumber) => void = () => {};

  constructor(parts: ReferencesParts) {
    this.#durability = parts.durability;
    this.#clock = parts.clock;
    this.#vfs = parts.vfs;
    this.#entries = parts.entries;
    this.#state = parts.state;
    this.#lookups = parts.handOver?.lookups ?? new CountTable();
    this.#state.orphans.shelf = parts.handOver?.shelf("orphans");
    this.#commands = parts.commands;
    this.#state.isOpen = (ino) => this.isOpen(ino);
    this.#commands.onOrphans = (orphans) => {
      for (const ino of orphans) this.#reapIfUnused(ino);
    };
  }

  /**
   * The claim has named the open files of the worker before. Its other orphans count as closed, and
   * the server reaps them.
   */
  inherit(): void {
    const { orphans } = this.#state;
    this.report(this.open());
    const left = orphans.shelf?.all().map(({ key }) => key as InodeNumber) ?? [];
    const close = (): void => {
      for (const ino of left.filter((one) => !orphans.has(one))) {
        if (!this.isOpen(ino)) this.onClosed(ino);
        orphans.delete(ino);
      }
    };
    // A late change may still use one of them.
    if (this.#durability.isAllDurable) close();
    else if (left.length > 0) this.#durability.whenDurable().then(close, close);
  }

  /** Inodes that the kernel knows. */
  get lookedUpCount(): number {
    return this.#lookups.size;
  }

  /** The kernel knows the root without a lookup. */
  lookedUp(): readonly InodeNumber[] {
    return [rootInode].concat(this.counted());
  }

  /** The same without the root. */
  counted(): readonly InodeNumber[] {
    return this.#lookups.keys() as InodeNumber[];
  }

  /** It reads all that the kernel knows, so one call should name all slots. */
  lookedUpIn(slots: readonly number[]): readonly InodeNumber[] {
    const wanted = new Set(slots);
    const known = this.#lookups.keys((ino) => wanted.has(ino % shardKeyCount)) as InodeNumber[];
    return wanted.has(rootInode % shardKeyCount) ? [rootInode, ...known] : known;
  }

  open(): readonly InodeNumber[] {
    return [...this.#open.keys()];
  }

  openIn(slot: number): readonly InodeNumber[] {
    return this.open().filter((ino) => ino % shardKeyCount === slot);
  }

  /** From now on the server hears when these open files are closed. */
  report(open: readonly InodeNumber[]): void {
    for (const ino of open) this.#reported.add(ino);
  }

  /** For a claim: the reported files, and those whose lease has ended without a release. */
  reported(leases: Pick<Leases, "isHeld">): readonly InodeNumber[] {
    for (const ino of this.#open.keys()) if (!leases.isHeld(ino)) this.#reported.add(ino);
    return [...this.#reported];
  }

  lookedUpOf(inos: readonly InodeNumber[]): readonly InodeNumber[] {
    return inos.filter((ino) => ino === rootInode || this.#lookups.get(ino) > 0);
  }

  lookupCount(ino: InodeNumber): number {
    return this.#lookups.get(ino);
  }

  addLookup(ino: InodeNumber): void {
    this.#lookups.add(ino, 1);
  }

  forget(ino: InodeNumber, count: number): void {
    if (this.#lookups.subtract(ino, count) !== 0) return;
    this.#entries.forgotten(ino);
    this.#reapIfUnused(ino);
  }

  addOpen(ino: InodeNumber): void {
    this.#open.set(ino, (this.#open.get(ino) ?? 0) + 1);
  }

  removeOpen(ino: InodeNumber): void {
    const left = (this.#open.get(ino) ?? 0) - 1;
    if (left > 0) {
      this.#open.set(ino, left);
      return;
    }
    this.#open.delete(ino);
    this.#closed(ino);
  }

  /**
   * Inside a step that has found the inode. It counts as open for a while, so the rest of the call
   * can use it even without a name, as on a local disk. No other mount waits for that.
   */
  keep(ino: InodeNumber): void {
    this.addOpen(ino);
    this.#stopKeeping(ino);
    this.#kept.set(
      ino,
      this.#clock.after(keptMs, () => this.#stopKeeping(ino), "loose"),
    );
    // A reap is a command, which must not begin inside this step.
    if (this.#kept.size > keptMax) this.#clock.after(0, () => this.#keepAtMost(keptMax), "loose");
  }

  #keepAtMost(count: number): void {
    for (const ino of this.#kept.keys()) {
      if (this.#kept.size <= count) return;
      this.#stopKeeping(ino);
    }
  }

  #stopKeeping(ino: InodeNumber): void {
    const cancel = this.#kept.get(ino);
    if (cancel === undefined) return;
    cancel();
    this.#kept.delete(ino);
    this.removeOpen(ino);
  }

  /** No file is reaped until the result is called. */
  holdReaps(): () => void {
    const closes: InodeNumber[] = (this.#heldCloses = []);
    return () => {
      this.#heldCloses = null;
      for (const ino of closes) if (!this.#open.has(ino)) this.#closed(ino);
      for (const ino of [...this.#state.orphans]) this.#reapIfUnused(ino);
    };
  }

  #closed(ino: InodeNumber): void {
    if (this.#heldCloses !== null) return void this.#heldCloses.push(ino);
    if (!this.#reported.delete(ino)) return this.#reapIfUnused(ino);
    // The server reaps an orphan when it hears of the close, whatever the kernel still knows.
    if (this.#state.orphans.has(ino)) this.#commands.reap(ino);
    this.onClosed(ino);
  }

  /** The server keeps these files without links for this mount, which may not know that. */
  review(inos: readonly InodeNumber[]): void {
    for (const ino of inos.filter((one) => !this.#state.orphans.has(one))) {
      this.#reported.add(ino);
      if (!this.isOpen(ino)) this.#closed(ino);
    }
  }

  isOpen(ino: InodeNumber): boolean {
    return this.#open.has(ino);
  }

  /** At the end of the session: nobody needs anything any more. */
  reapAll(): void {
    this.#keepAtMost(0);
    for (const ino of [...this.#state.orphans]) this.#commands.reap(ino);
  }

  /** Sends the reaps that wait, so that the next request sees their space as free. */
  reapDeferred(): void {
    for (const ino of this.#deferred.splice(0)) if (this.#isUnusedOrphan(ino)) this.#commands.reap(ino);
  }

  #reapIfUnused(ino: InodeNumber): void {
    if (!this.#isUnusedOrphan(ino)) return this.#pruneSoon(ino);
    if (!this.#durability.isCrossing) return this.#commands.reap(ino);
    if (this.#deferred.push(ino) > 1) return;
    // A lost session has no orphans, so then this only empties the list.
    const reap = (): void => this.reapDeferred();
    this.#durability.whenDurable(needsNone).then(reap, reap);
  }

  /**
   * The kernel keeps an expired name until somebody uses it. So a hard link that another mount has
   * removed can hold an orphan, and its space, for as long as there is free memory.
   */
  #pruneSoon(ino: InodeNumber): void {
    const { orphans } = this.#state;
    if (this.#isPruneDue || orphans.size === 0 || !orphans.has(ino) || this.#vfs.onInvalidate === null) return;
    this.#isPruneDue = true;
    const prune = (): void => {
      this.#isPruneDue = false;
      for (const orphan of orphans) if (!this.#open.has(orphan)) this.#vfs.onInvalidate?.({ kind: "unused", ino: orphan });
    };
    this.#clock.after(pruneAfterMs, prune, "loose");
  }

  #isUnusedOrphan(ino: InodeNumber): boolean {
    if (this.#heldCloses !== null) return false;
    return this.#state.orphans.size > 0 && this.#state.orphans.has(ino) && !this.#open.has(ino) && this.#lookups.get(ino) === 0;
  }
}
