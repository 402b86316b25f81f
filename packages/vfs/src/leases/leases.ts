/**
 * The leases of this mount: which inodes its copy of the state may be used for.
 *
 * A step asks for each record that it reads (`allows`); without a lease it ends with a miss,
 * gets the lease, and runs again. What it waited for is pinned until it has run
 * (pins.ts). recalls.ts gives leases back.
 * Invariant: once no lease covers an inode, nothing that is cached of it is used any more, here or
 * in the kernel.
 */
import { isSlotKey, slotOfKey } from "@cfs/core";
import type { Clock, GrantedLease, HeldMode, InodeNumber, Lease, LeaseKey, Recall, WantedLease } from "@cfs/core";
import { IdleLeases, Turns } from "@cfs/guesses";
import { missRecord } from "../ports/miss.ts";
import type { RecordMiss } from "../ports/miss.ts";
import { HeldLeases } from "./held-leases.ts";
import type { HeldLease } from "./held-leases.ts";
import { LeaseHistory } from "./lease-history.ts";
import { compareKeys, Pins } from "./pins.ts";
import type { Operation } from "./pins.ts";
import { Recalls } from "./recalls.ts";
import type { GivingBack, KeptMode } from "./recalls.ts";

export interface LeasesParts extends GivingBack {
  readonly clock: Clock;
  /** Asks the server; resolves when all are granted, which `granted` hears before. */
  readonly take: (leases: readonly WantedLease[]) => Promise<void>;
  /** Nobody serves its shard now. */
  readonly isDark?: (key: LeaseKey) => boolean;
}

interface Waiting {
  readonly operation: Operation;
  readonly key: LeaseKey;
  readonly mode: HeldMode;
  /** Resolves when the operation has pinned the key. */
  readonly isPinned: PromiseWithResolvers<void>;
}

export class Leases {
  readonly #parts: LeasesParts;
  readonly #held: HeldLeases = new HeldLeases();
  readonly #pins: Pins = new Pins();
  readonly #history: LeaseHistory = new LeaseHistory();
  /** Of leases that others had before. */
  readonly #turns: Turns;
  readonly #recalls: Recalls;
  /** The operations that may have pins. */
  readonly #operations: Set<Operation> = new Set();
  readonly #waiting: Set<Waiting> = new Set();
  /** How often all leases have ended. */
  #clearCount = 0;
  /** The operation whose step runs now. */
  #running: Operation | null = null;
  /** The step that runs now answers a request for pages. */
  #isForPages = false;

  constructor(parts: LeasesParts) {
    this.#parts = parts;
    this.#turns = new Turns(parts.clock);
    const idle = new IdleLeases({ clock: parts.clock, leases: this });
    this.#recalls = new Recalls(parts, { held: this.#held, pins: this.#pins, history: this.#history, turns: this.#turns, idle });
  }

  /** Inside a step: whether the inode, or all of a slot, may be read or changed. */
  allows(key: LeaseKey, isChange: boolean): boolean {
    const held = this.#held.covering(key, isChange ? "write" : "read");
    if (held === undefined) return false;
    if (isChange) held.isChanged = true;
    held.usedAt = ++this.#held.useCount;
    this.#turns.use(key);
    return this.#recalls.isEmpty || this.#mayGoOn(key, isChange);
  }

  /** Inside a step. */
  mustAllowChange(ino: InodeNumber): void {
    if (!this.allows(ino, true)) missRecord({ kind: "inode", ino, withInline: false }, "write");
  }

  /** As `allows`, for a shared lease. `allows` and `isHeld` are false under one. */
  allowsShared(key: LeaseKey): boolean {
    if (!this.isShared(key)) return false;
    this.#turns.use(key);
    return this.#recalls.isEmpty || this.#mayGoOn(key, true);
  }

  isShared(key: LeaseKey): boolean {
    return this.#held.get(key)?.mode === "shared";
  }

  /** Of the lease on exactly this key. */
  numberOf(key: LeaseKey): number | undefined {
    return this.#held.get(key)?.number;
  }

  stopSharing(key: LeaseKey): void {
    if (this.isShared(key)) this.#recalls.stopSharing(key);
  }

  /** As `isTrueSince`, for what a shared lease proves. */
  isSharedSince(ino: InodeNumber, asked: number): boolean {
    return this.isShared(ino) && this.#history.isUnbrokenSince(ino, asked);
  }

  #mayGoOn(key: LeaseKey, isChange: boolean): boolean {
    if (this.#isForPages || this.#running?.hasPinned(key) === true) return true;
    return this.#recalls.inTheWay(key, this.#running).every(({ mode }) => mode === "read" && !isChange);
  }

  isHeld(ino: InodeNumber): boolean {
    return this.#held.covering(ino, "read") !== undefined;
  }

  /** The simulator compares them with those of other mounts. */
  heldIn(slot: number): Lease[] {
    return [slot, ...this.#held.inodesIn(slot)].flatMap((key) => {
      const held = this.#held.get(key);
      return held === undefined ? [] : { key, mode: held.mode };
    });
  }

  tenureOf(key: LeaseKey): object | undefined {
    return this.#held.tenureOf(key);
  }

  /** Whether a change of the inode runs at once. */
  mayChange(ino: InodeNumber): boolean {
    return this.#held.covering(ino, "write") !== undefined && !this.isRecalled(ino);
  }

  /** The kernel is forgetting the inode, and nothing can keep its lease any more. */
  isLeaving(ino: InodeNumber): boolean {
    return !this.#recalls.isEmpty && this.#recalls.inTheWay(ino, null).some(({ isUnderWay }) => isUnderWay);
  }

  /** The simulator waits for this. */
  isPinned(key: LeaseKey): boolean {
    return this.#pins.overlap(key);
  }

  isRecalled(ino: InodeNumber): boolean {
    return !this.#recalls.isEmpty && this.#recalls.inTheWay(ino, null).length > 0;
  }

  /** Null unless a lease on the inode is being given back. */
  whenGivenBack(ino: InodeNumber): Promise<void> | null {
    return this.#recalls.inTheWay(ino, null)[0]?.given.promise ?? null;
  }

  /**
   * Runs a step of a request for which the kernel may hold pages locked. To forget the file it
   * waits for these pages, so such a request goes on while the lease is being given back; what it
   * fills is forgotten after that. `isUrgent`: it writes a dirty page back.
   */
  runForPages<T>(ino: InodeNumber, isUrgent: boolean, step: () => T): T {
    if (!this.#recalls.isEmpty) for (const { gate } of this.#recalls.inTheWay(ino, null)) gate.pass(isUrgent);
    this.#isForPages = true;
    try {
      return step();
    } finally {
      this.#isForPages = false;
    }
  }

  /** The lease under which the inode can be read, or is shared. */
  leaseOn(ino: InodeNumber): HeldLease | undefined {
    return this.isShared(ino) ? this.#held.get(ino) : this.#held.covering(ino, "read");
  }

  /** The kernel is about to cache the inode. False if it may not, because the lease is leaving. */
  trust(ino: InodeNumber): boolean {
    const slot = slotOfKey(ino);
    if (this.isRecalled(ino) || this.#recalls.isSplitting(slot)) return false;
    for (const held of [this.#held.get(slot), this.#held.get(ino)]) if (held !== undefined) held.isTrusted = true;
    return true;
  }

  /** Other mounts change the inode too, or did a moment ago. Only speed may depend on it. */
  isContested(ino: InodeNumber, withinMs?: number): boolean {
    return this.#turns.isContested(ino, withinMs);
  }

  /** Whether another mount has ever taken the inode from this one, to change it. */
  wasTaken(ino: InodeNumber): boolean {
    return this.#history.wasTaken(ino);
  }

  /** Other mounts have just used the inode beside this one. */
  contest(ino: InodeNumber): void {
    this.#history.taken(ino);
    this.#turns.contest(ino, this.#turns.isWriter(ino));
  }

  /** The worker before has had leases on these, and has not given them back. */
  inherit(inos: readonly InodeNumber[]): void {
    for (const slot of new Set(inos.map((ino) => slotOfKey(ino)))) this.#history.taken(slot);
  }

  hasTurn(ino: InodeNumber): boolean {
    return this.#turns.has(ino);
  }

  endTurn(ino: InodeNumber): void {
    this.#turns.end(ino);
  }

  /** Whether the kernel may keep attributes or names under this lease. */
  isTrusted(key: LeaseKey): boolean {
    return this.#held.get(key)?.isTrusted === true;
  }

  /**
   * Ends the turn on the file if another mount waits to read it. True if others read it, or will.
   */
  admitReaders(ino: InodeNumber): boolean {
    this.#recalls.admitReaders(ino);
    return this.isHeld(ino) && !this.mayChange(ino);
  }

  /** What the first mount that waits for the file wants to do. Null if no recall has come. */
  wantedByOthers(ino: InodeNumber): "read" | "write" | null {
    const kept = this.#recalls.keptOf(ino);
    return kept === undefined ? null : kept === "read" ? "read" : "write";
  }

  /** Makes `isWriter` false. */
  expectNoChange(ino: InodeNumber): void {
    if (this.#turns.isWriter(ino)) this.#turns.contest(ino, false);
  }

  /** Whether this mount and others take turns in changing the inode. */
  isWriter(ino: InodeNumber): boolean {
    return this.#turns.isWriter(ino);
  }

  /** Whether another mount may have had the inode since this one knows it. */
  wasGivenBack(ino: InodeNumber): boolean {
    return this.#history.has(slotOfKey(ino));
  }

  /** Rises whenever a lease ends. */
  get releaseCount(): number {
    return this.#history.releaseCount;
  }

  /** Whether what was asked when `releaseCount` was `asked` is still true of the inode. */
  isTrueSince(ino: InodeNumber, asked: number): boolean {
    return this.isHeld(ino) && this.#history.isUnbrokenSince(ino, asked);
  }

  /**
   * A claim has freed the leases that it did not name. A later lease makes no older answer true.
   */
  voidAnswers(): void {
    this.#history.voidAnswers();
  }

  /** Runs a step of an operation that has pinned what it needs. */
  run<T>(operation: Operation, step: () => T): T {
    this.#running = operation;
    try {
      return step();
    } finally {
      this.#running = null;
    }
  }

  /**
   * Resolves when the operation has pinned everything that it is known to need, the miss among it.
   */
  async acquire(operation: Operation, { ino, mode: wanted, record }: RecordMiss): Promise<void> {
    const { needs, pinned } = operation;
    const first = operation.need(ino, wanted ?? "read", record.mayShare === true && record.kind !== "dirent");
    for (const key of [...pinned]) if (compareKeys(key, first) >= 0) this.#unpin(operation, key);
    for (const [key, mode] of [...needs].toSorted(([one], [other]) => compareKeys(one, other))) {
      while (!pinned.has(key)) await this.#pin(operation, key, mode);
    }
  }

  async #pin(operation: Operation, key: LeaseKey, mode: HeldMode): Promise<void> {
    const [recall] = this.#recalls.inTheWay(key, operation);
    if (recall !== undefined) return recall.given.promise;
    if (this.#serves(operation, key, mode)) return this.#pinNow(operation, key);
    // This wait can take days. Other mounts must get what the operation has pinned.
    if (this.#parts.isDark?.(key) === true) this.done(operation);
    const waiting = { operation, key, mode, isPinned: Promise.withResolvers<void>() };
    const wanted: WantedLease = operation.hasPinnedIn(slotOfKey(key)) ? { key, mode, isUrgent: true } : { key, mode };
    this.#waiting.add(waiting);
    try {
      // The lease may come along with something else that was asked for before. The answer to this
      // question may then wait for others, who wait until this operation has run.
      await Promise.race([this.#parts.take([operation.mayShare(key) ? { ...wanted, mayShare: true } : wanted]), waiting.isPinned.promise]);
    } finally {
      this.#waiting.delete(waiting);
    }
  }

  #serves(operation: Operation, key: LeaseKey, mode: HeldMode): boolean {
    return this.#held.covering(key, mode) !== undefined || (operation.mayShare(key) && this.isShared(key));
  }

  #pinNow(operation: Operation, key: LeaseKey): void {
    if (operation.pinned.has(key)) return;
    operation.pinned.add(key);
    this.#operations.add(operation);
    this.#pins.add(key);
  }

  #unpin(operation: Operation, key: LeaseKey): void {
    if (operation.pinned.delete(key)) this.#letGo(key);
  }

  #letGo(key: LeaseKey): void {
    this.#pins.remove(key);
    this.#recalls.unpinned(key);
  }

  /** The operation has run, or failed. */
  done(operation: Operation): void {
    this.#operations.delete(operation);
    for (const key of [...operation.pinned]) this.#unpin(operation, key);
  }

  /**
   * Keeps an inode while something that a step began still uses it; call the result once to end
   * that. A recall waits only for earlier holds, because reads that overlap would never let it
   * begin. With `isFirm` it waits for this one too, unless it is under way.
   */
  hold(ino: InodeNumber, isFirm = false): () => void {
    if (isFirm ? this.isLeaving(ino) : this.isRecalled(ino)) return () => undefined;
    const clearCount = this.#clearCount;
    this.#pins.add(ino);
    return () => (clearCount === this.#clearCount ? this.#letGo(ino) : undefined);
  }

  /** A record is being fetched whose lease this mount has. */
  fetches(fetched: Promise<unknown>): void {
    this.#turns.busyUntil(fetched);
  }

  /**
   * A command is making this inode. No other mount knows it, so this one may write it.
   *
   * Invariant: only an inode in the slot of its parent can lack a lease here. So `keep` goes to the
   * node of the command, before it. On another node the release of the slot could pass it.
   */
  made(ino: InodeNumber): void {
    if (this.#held.covering(ino, "write") !== undefined) return;
    const lease = { key: ino, mode: "write", number: this.#held.get(ino)?.number ?? 0 } as const;
    this.#held.set(lease);
    this.#parts.keep([lease]);
    this.#recalls.limitInodes();
  }

  /** The server says what this mount may use. */
  granted(leases: readonly GrantedLease[]): void {
    for (const lease of leases) {
      const before = this.#held.get(lease.key)?.mode;
      const outcome = this.#held.grant(lease);
      if (outcome === "doubtful") this.#recalls.refuse(lease);
      if (outcome !== "taken" || before === lease.mode) continue;
      if (isSlotKey(lease.key) ? this.#history.has(lease.key) : this.#history.wasWanted(lease.key)) this.#turns.begin(lease.key);
    }
    for (const { operation, key, mode, isPinned } of this.#waiting) {
      if (!this.#serves(operation, key, mode) || this.#recalls.inTheWay(key, null).some(({ isUnderWay }) => isUnderWay)) continue;
      this.#pinNow(operation, key);
      isPinned.resolve();
    }
    for (const lease of leases) this.#recalls.granted(lease);
    if (leases.some(({ key }) => !isSlotKey(key))) this.#recalls.limitInodes();
  }

  /** See `Recalls.giveBack`. Not inside a step. */
  giveBack(keys: readonly LeaseKey[], mode: KeptMode = "none"): Promise<void> {
    return this.#recalls.giveBack(keys, mode);
  }

  /** Rises with each use of a lease. */
  get useCount(): number {
    return this.#held.useCount;
  }

  lastUseOf(key: LeaseKey): number {
    return this.#held.get(key)?.usedAt ?? 0;
  }

  countIn(slot: number): number {
    return this.#held.countIn(slot);
  }

  /** Without names and shared directories. */
  inodesIn(slot: number): LeaseKey[] {
    return this.#held.inodesIn(slot).filter((key) => this.#held.isPlain(key));
  }

  recall(recall: Recall): void {
    this.#recalls.recall(recall);
  }

  /** What this mount has, for a server that it comes back to. */
  claim(within: (key: LeaseKey) => boolean = () => true): Lease[] {
    this.#recalls.claimed(within);
    return this.#held.claim(within);
  }

  /** The session has ended, or may have: nothing is leased or pinned any more. */
  clear(): void {
    this.#clearCount++;
    for (const slot of this.#held.clear()) this.#history.released(slot);
    this.#turns.clear();
    this.#recalls.clear();
    // Their fetches now wait for leases in any order.
    for (const operation of this.#operations) this.done(operation);
    this.#pins.clear();
  }
}
