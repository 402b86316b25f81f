/**
 * The leases of this mount: which slots its copy of the state may be used for, and who uses them at
 * the moment.
 *
 * A step asks for each record that it reads (`allows`); without a lease it is cut short by
 * NotLeased, gets the lease, and runs again. What it waited for is pinned until it has run: a
 * recall waits for that. Leases are pinned in ascending order of the slots only, so that operations
 * of two mounts never wait for each other in a circle.
 * Invariant: after a slot was given back nothing that is cached of it is used any more, here or in
 * the kernel.
 */
import { ChurnMap, shardKeyCount, shardKeyOf } from "@cfs/core";
import type { Clock, GrantedLease, LeaseMode, SlotLease } from "@cfs/core";
import type { Missing } from "@cfs/namespace";
import { PageGate } from "./page-gate.ts";
import type { Pages } from "./page-gate.ts";
import { Turns } from "./turns.ts";
import type { Validity } from "./vfs.ts";

export type HeldMode = Exclude<LeaseMode, "none">;

/** Thrown by a step before its first change: it runs again when the mount has the lease. */
export class NotLeased extends Error {
  override readonly name: string = "NotLeased";
  readonly slot: number;
  readonly mode: HeldMode;
  /** The record that was wanted: fetching it brings a lease to read along. */
  readonly missing: Missing;
  /** The kernel holds pages locked until the operation has run. */
  holdsPages = false;

  constructor(slot: number, mode: HeldMode, missing: Missing) {
    super("not leased");
    this.slot = slot;
    this.mode = mode;
    this.missing = missing;
  }
}

/** An operation that has to wait for leases. */
export class Operation {
  readonly needs: Map<number, HeldMode> = new Map();
  readonly pinned: Set<number> = new Set();
}

export interface LeasesParts {
  /** Asks the server; resolves when all are granted, which `granted` hears before. */
  readonly take: (leases: readonly SlotLease[]) => Promise<void>;
  /** Has the kernel forget what may not be kept of the slot. */
  readonly forget: (slot: number, keep: LeaseMode, gate: PageGate) => Promise<void>;
  /** Drops what is cached here, and notifies the server behind everything that was sent before. */
  readonly release: (lease: GrantedLease) => void;
  readonly clock: Clock;
}

/** Long enough to cost nothing, short enough that a kernel drops what it never uses again. */
const trustedMs = 3_600_000;
/**
 * A slot that was given back is asked for again: for so long the kernel is told nothing that it
 * would have to forget.
 */
const contestedMs = 10_000;
/** After a change of a slot that others use too, the next one is expected for this long. */
const writerMs = 1_000;
const trusted: Validity = Object.freeze({ attributesMs: trustedMs, entryMs: trustedMs });
const untrusted: Validity = Object.freeze({ attributesMs: 0, entryMs: 0 });

const strength: Readonly<Record<LeaseMode, number>> = { none: 0, read: 1, write: 2 };
const modes: readonly LeaseMode[] = ["none", "read", "write"];

interface Recall {
  readonly lease: GrantedLease;
  /** Resolves when the slot was given back. */
  readonly given: PromiseWithResolvers<void>;
  isUnderWay: boolean;
  readonly gate: PageGate;
}

interface Waiting {
  readonly operation: Operation;
  readonly slot: number;
  readonly mode: HeldMode;
  /** Resolves when the operation has pinned the slot. */
  readonly isPinned: PromiseWithResolvers<void>;
}

export class Leases {
  readonly #parts: LeasesParts;
  readonly #held: Uint8Array = new Uint8Array(shardKeyCount);
  readonly #numbers: Map<number, number> = new Map();
  /** The last release of each slot: a slow reply may still carry the lease that it gave back. */
  readonly #released: Map<number, GrantedLease> = new Map();
  readonly #pins: ChurnMap<number, number> = new ChurnMap();
  /** The operations that may have pins. */
  readonly #operations: Set<Operation> = new Set();
  readonly #recalls: Map<number, Recall> = new Map();
  /** Recalls of leases whose grant is still on its way. */
  readonly #early: Map<number, GrantedLease> = new Map();
  readonly #waiting: Waiting[] = [];
  /** By slot: how many requests that hold pages of it wait for a lease. */
  readonly #pageWaits: Map<number, number> = new Map();
  /** Slots of which the kernel may keep attributes and names. */
  readonly #isTrusted: Uint8Array = new Uint8Array(shardKeyCount);
  readonly #contestedUntilMs: Map<number, number> = new Map();
  /** By slot: changed since this mount got it. */
  readonly #isChanged: Uint8Array = new Uint8Array(shardKeyCount);
  /**
   * Slots that this mount changes in turns with others, and until when it is expected to do so
   * again.
   */
  readonly #writerUntilMs: Map<number, number> = new Map();
  /** Of slots that others had before. */
  readonly #turns: Turns;
  /** When each slot was given back last, by `releaseCount`. */
  readonly #releasedAt: Map<number, number> = new Map();
  releaseCount = 0;
  #claimedAt = 0;
  /** The operation whose step runs now. */
  #running: Operation | null = null;
  /** The step that runs now answers a request for pages. */
  #isForPages = false;

  constructor(parts: LeasesParts) {
    this.#parts = parts;
    this.#turns = new Turns(parts.clock);
  }

  /** Inside a step: whether the slot may be read, or changed. */
  allows(slot: number, isChange: boolean): boolean {
    const isEnough = (this.#held[slot] as number) >= (isChange ? strength.write : strength.read);
    if (isChange && isEnough) this.#isChanged[slot] = 1;
    this.#turns.use(slot);
    return isEnough && (this.#recalls.size === 0 || this.#mayGoOn(slot, isChange));
  }

  isHeld(ino: number): boolean {
    return this.#held[ino % shardKeyCount] !== strength.none;
  }

  /** Whether a change of the slot runs at once. */
  mayChange(ino: number): boolean {
    const slot = ino % shardKeyCount;
    return this.#held[slot] === strength.write && !this.#recalls.has(slot);
  }

  isPinned(slot: number): boolean {
    return this.#pins.get(slot) !== undefined;
  }

  isRecalled(slot: number): boolean {
    return this.#recalls.has(slot);
  }

  #mayGoOn(slot: number, isChange: boolean): boolean {
    const recall = this.#recalls.get(slot);
    if (recall === undefined || (!isChange && recall.lease.mode === "read")) return true;
    return this.#isForPages || this.#running?.pinned.has(slot) === true;
  }

  /**
   * Runs a step of a request for which the kernel may hold pages locked. To forget the file it
   * waits for these pages, so such a request goes on while the slot is being given back; what it
   * fills is forgotten after that.
   */
  runForPages<T>(pages: Pages, step: () => T): T {
    this.#recalls.get(shardKeyOf(pages.ino))?.gate.pass(pages);
    this.#isForPages = true;
    try {
      return step();
    } catch (reason) {
      if (reason instanceof NotLeased) reason.holdsPages = true;
      throw reason;
    } finally {
      this.#isForPages = false;
    }
  }

  /**
   * How long the kernel may keep what it is told of an inode of the slot, and of names in a
   * directory of it.
   */
  validityOf(ino: number): Validity {
    const slot = ino % shardKeyCount;
    if (this.#held[slot] === strength.none || this.#recalls.has(slot)) return untrusted;
    if (this.isContested(slot)) return untrusted;
    this.#isTrusted[slot] = 1;
    return trusted;
  }

  /** Other mounts use the slot too, or did a moment ago. */
  isContested(ino: number): boolean {
    const slot = ino % shardKeyCount;
    const until = this.#contestedUntilMs.get(slot);
    if (until === undefined) return false;
    if (this.#parts.clock.monotonicMs() < until) return true;
    this.#contestedUntilMs.delete(slot);
    return false;
  }

  /** Whether the kernel may have something of the slot; false from then on. */
  distrust(slot: number): boolean {
    this.#contestedUntilMs.set(slot, this.#parts.clock.monotonicMs() + contestedMs);
    const wasTrusted = this.#isTrusted[slot] === 1;
    this.#isTrusted[slot] = 0;
    return wasTrusted;
  }

  /** The kernel cannot forget the slot before it is given back. */
  isBlocked(slot: number): boolean {
    return this.#pageWaits.has(slot);
  }

  /**
   * A request that holds pages of the slot waits for a lease on it, which others may have to give
   * back first.
   */
  async waitWithPages(slot: number, wait: () => Promise<void>): Promise<void> {
    this.#pageWaits.set(slot, (this.#pageWaits.get(slot) ?? 0) + 1);
    try {
      await wait();
    } finally {
      const left = (this.#pageWaits.get(slot) ?? 0) - 1;
      if (left > 0) this.#pageWaits.set(slot, left);
      else this.#pageWaits.delete(slot);
    }
  }

  /** Whether this mount and others take turns in changing the slot. */
  isWriter(slot: number): boolean {
    const until = this.#writerUntilMs.get(slot);
    return until !== undefined && this.#parts.clock.monotonicMs() < until;
  }

  /** Whether another mount had the slot since this one knows it. */
  wasGivenBack(ino: number): boolean {
    return this.#releasedAt.has(ino % shardKeyCount);
  }

  /** Whether what was asked when `releaseCount` was `asked` is still true of the slot. */
  isTrueSince(slot: number, asked: number): boolean {
    return this.#held[slot] !== strength.none && Math.max(this.#claimedAt, this.#releasedAt.get(slot) ?? 0) <= asked;
  }

  /** A claim has freed the slots that it did not name. A later lease makes no older answer true. */
  voidAnswers(): void {
    this.#claimedAt = ++this.releaseCount;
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
   * Resolves when the operation has pinned everything that it is known to need, `missing` among it.
   */
  async acquire(operation: Operation, missing: NotLeased): Promise<void> {
    const { needs, pinned } = operation;
    if (strength[needs.get(missing.slot) ?? "none"] < strength[missing.mode]) needs.set(missing.slot, missing.mode);
    for (const slot of [...pinned]) if (slot >= missing.slot) this.#unpin(operation, slot);
    for (const [slot, mode] of [...needs].toSorted(([one], [other]) => one - other)) {
      while (!pinned.has(slot)) await this.#pin(operation, slot, mode);
    }
  }

  async #pin(operation: Operation, slot: number, mode: HeldMode): Promise<void> {
    const recall = this.#recalls.get(slot);
    if (recall !== undefined) return recall.given.promise;
    if ((this.#held[slot] as number) >= strength[mode]) return this.#pinNow(operation, slot);
    const waiting = { operation, slot, mode, isPinned: Promise.withResolvers<void>() };
    this.#waiting.push(waiting);
    try {
      // The lease may come along with something else that was asked for before. The answer to this
      // question may then wait for others, who wait until this operation has run.
      await Promise.race([this.#parts.take([{ slot, mode }]), waiting.isPinned.promise]);
    } finally {
      const at = this.#waiting.indexOf(waiting);
      if (at >= 0) this.#waiting.splice(at, 1);
    }
  }

  #pinNow(operation: Operation, slot: number): void {
    if (operation.pinned.has(slot)) return;
    operation.pinned.add(slot);
    this.#operations.add(operation);
    this.#pins.set(slot, (this.#pins.get(slot) ?? 0) + 1);
  }

  #unpin(operation: Operation, slot: number): void {
    if (operation.pinned.delete(slot)) this.#letGo(slot);
  }

  #letGo(slot: number): void {
    const left = (this.#pins.get(slot) ?? 0) - 1;
    if (left > 0) this.#pins.set(slot, left);
    else this.#pins.delete(slot);
    this.#giveBack(slot);
  }

  /** The operation has run, or failed. */
  done(operation: Operation): void {
    this.#operations.delete(operation);
    for (const slot of [...operation.pinned]) this.#unpin(operation, slot);
  }

  /**
   * Keeps a slot while something that a step began still uses it; call the result once to end that.
   * A recall waits only for earlier holds, because reads that overlap would never let it begin.
   */
  hold(slot: number): () => void {
    if (this.#recalls.has(slot)) return () => undefined;
    this.#pins.set(slot, (this.#pins.get(slot) ?? 0) + 1);
    return () => this.#letGo(slot);
  }

  /** The server says what this mount may use. */
  granted(leases: readonly GrantedLease[]): void {
    for (const { slot, mode, number } of leases) {
      // Replies may come in another order than their leases were granted: the newest one says what
      // is so.
      if (number < (this.#numbers.get(slot) ?? 0)) continue;
      const released = this.#released.get(slot);
      if (released !== undefined && number <= released.number && strength[mode] > strength[released.mode]) continue;
      if (this.#held[slot] === strength.none && this.#releasedAt.has(slot)) this.#turns.begin(slot);
      this.#held[slot] = strength[mode];
      this.#numbers.set(slot, number);
      for (const waiting of this.#waiting) {
        if (waiting.slot !== slot || strength[waiting.mode] > strength[mode]) continue;
        this.#pinNow(waiting.operation, slot);
        waiting.isPinned.resolve();
      }
      const early = this.#early.get(slot);
      if (early === undefined || early.number > number) continue;
      this.#early.delete(slot);
      this.recall(early);
    }
  }

  /** The server wants the lease back, but for what its mode says. */
  recall(lease: GrantedLease): void {
    const { slot, number } = lease;
    if (number > (this.#numbers.get(slot) ?? 0)) {
      this.#early.set(slot, lease);
      return;
    }
    if (this.#isInTurn(lease)) return;
    const known = this.#recalls.get(slot);
    if (known === undefined)
      this.#recalls.set(slot, {
        lease,
        given: Promise.withResolvers<void>(),
        isUnderWay: false,
        gate: new PageGate(),
      });
    else if (strength[lease.mode] < strength[known.lease.mode]) {
      // The release that is under way keeps more than the server allows now: the rest follows it.
      if (known.isUnderWay) this.#early.set(slot, { ...lease, number: 0 });
      else this.#recalls.set(slot, { ...known, lease });
    }
    this.#giveBack(slot);
  }

  /** True: the recall comes again when the turn of this mount has ended. */
  #isInTurn(lease: GrantedLease): boolean {
    const { slot, number } = lease;
    const leftMs = this.#turns.leftMs(slot);
    if (leftMs === 0) return false;
    this.#parts.clock.after(leftMs, () => {
      if (this.#numbers.get(slot) === number) this.recall(lease);
    });
    return true;
  }

  #giveBack(slot: number): void {
    const recall = this.#recalls.get(slot);
    if (recall === undefined || recall.isUnderWay || (this.#pins.get(slot) ?? 0) > 0) return;
    recall.isUnderWay = true;
    this.#parts.forget(slot, recall.lease.mode, recall.gate).then(
      () => this.#given(slot, recall),
      () => this.#given(slot, recall), // What the kernel does not know it need not forget.
    );
  }

  #given(slot: number, { lease, given, gate }: Recall): void {
    if (this.#recalls.get(slot)?.given !== given) return;
    const number = this.#numbers.get(slot) ?? 0;
    this.#held[slot] = Math.min(this.#held[slot] as number, strength[lease.mode]);
    if (lease.mode === "none") {
      if (this.#isChanged[slot] === 1) this.#writerUntilMs.set(slot, this.#parts.clock.monotonicMs() + writerMs);
      this.#isChanged[slot] = 0;
      this.#numbers.delete(slot);
      this.#releasedAt.set(slot, ++this.releaseCount);
    }
    const released = { slot, mode: lease.mode, number };
    if (number > 0) this.#released.set(slot, released);
    this.#parts.release(released);
    this.#recalls.delete(slot);
    gate.admit("all");
    given.resolve();
    const rest = this.#early.get(slot);
    if (rest === undefined || rest.number > 0) return;
    this.#early.delete(slot);
    if (this.#held[slot] !== strength.none) this.recall({ ...rest, number: this.#numbers.get(slot) ?? 0 });
  }

  /**
   * What this mount has, for a server that it comes back to: that gives each lease a new number,
   * and one that was started anew begins with 1. Until then a lease has number 0, so that what is
   * given back meanwhile is not taken for the new one.
   */
  claim(): SlotLease[] {
    const leases: SlotLease[] = [];
    this.#released.clear();
    for (const slot of this.#numbers.keys()) {
      this.#numbers.set(slot, 0);
      const mode = modes[this.#held[slot] as number] ?? "none";
      if (mode !== "none") leases.push({ slot, mode });
    }
    for (const [slot, { number }] of this.#early) if (number > 0) this.#early.delete(slot);
    return leases;
  }

  /** The session has ended, or may have: nothing is leased any more. */
  clear(): void {
    this.releaseCount++;
    for (const slot of this.#numbers.keys()) this.#releasedAt.set(slot, this.releaseCount);
    this.#held.fill(0);
    this.#turns.clear();
    this.#numbers.clear();
    this.#released.clear();
    this.#early.clear();
    for (const { given, gate } of this.#recalls.values()) {
      gate.admit("all");
      given.resolve();
    }
    this.#recalls.clear();
    // Their fetches now wait for leases in any order.
    for (const operation of this.#operations) this.done(operation);
  }
}
