/**
 * Runs commands: on the partial state first, then, with the next sequence number, into the session
 * to the server.
 *
 * Invariant: a command is submitted if and only if it succeeded on the partial state, in the same
 * synchronous stretch; so the order of submission is the order of application. The exceptions are
 * a reap of an inode that is no longer cached, and a write under a range lease.
 */
import { RecentMap } from "@cfs/core";
import type { ClientId, Clock, InodeNumber } from "@cfs/core";
import { applyCommand, hasWriteBack, homeShardOf, isAtimeUpdate, shardOf, withoutReap, withoutVia } from "@cfs/namespace";
import type { ApplyContext, ClientCommand, Inode, Moment, Reap, Write } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { HandOver } from "../hand-over/hand-over.ts";
import { noteName, noteSeen } from "../ports/basis.ts";
import type { Basis, GrowingBasis, SeenInode } from "../ports/basis.ts";
import { recordMissIn } from "../ports/miss.ts";
import { quickError, quickErrorOf } from "../ports/quick-error.ts";
import type { OpenUnlink, Remote } from "../ports/remote.ts";
import type { Awaitable } from "../ports/vfs.ts";
import type { Attempts } from "./attempts.ts";
import { CopyPlaces } from "./copy-places.ts";
import { CrashOrder } from "./crash-order.ts";
import type { InodeNumbers, NewPlace } from "./inode-numbers.ts";
import { LockGuard } from "./lock-guard.ts";
import { ShardUses } from "./shard-uses.ts";
import { StampClock } from "./stamp-clock.ts";
import type { PooledPayload } from "./write-memory.ts";

export interface CommandRunnerParts {
  readonly remote: Remote;
  readonly clock: Clock;
  readonly state: PartialState;
  readonly durability: Durability;
  readonly numbers: InodeNumbers;
  readonly attempts: Attempts;
  readonly handOver?: HandOver | undefined;
}

const noPayload: readonly Uint8Array[] = Object.freeze([]);
/**
 * On this side it says only that somebody has the file open; the server puts in the session's own.
 */
const context: ApplyContext = { clientId: "0".repeat(32) as ClientId, payloadIndex: null };

export interface ChangeTerms {
  /** Takes the place of the clock. */
  readonly time: Moment;
  /** Runs in the step of the change, with leases to write. If false, that fails with AGAIN. */
  readonly holds: (state: Pick<PartialState, "inode" | "dirent">) => boolean;
  /** A link or a rename may cross the border of a quota. The caller has seen that it fits. */
  readonly crossesBorders?: boolean;
}

export class CommandRunner {
  readonly #remote: Remote;
  readonly #clock: StampClock;
  readonly #state: PartialState;
  readonly #durability: Durability;
  readonly #numbers: InodeNumbers;
  readonly #attempts: Attempts;
  readonly #handOver: HandOver | undefined;
  readonly #isReadOnly: boolean;
  readonly #withdrawals: WeakMap<Promise<unknown>, () => void> = new WeakMap();
  readonly #uses: ShardUses;
  readonly order: CrashOrder;
  readonly copies: CopyPlaces;
  readonly lockGuard: LockGuard = new LockGuard();
  /** By file: its last command that relies on bytes which only the servers have. */
  readonly #borrowingSeqs: RecentMap<InodeNumber, number> = new RecentMap(65_536);
  /** What the last transaction has waited for. The others of its chain share that wait. */
  #awaitedSeq = 0;
  /** The home shard of the command that runs, and all its shards once it has used another one. */
  #home = 0;
  #shards: number[] | null = null;
  /** The file of the last reap had extents. */
  #isFreeing = false;
  /** The command that runs; null at all other times. */
  #running: { readonly command: ClientCommand; readonly basis: GrowingBasis } | null = null;
  #terms: ChangeTerms | null = null;
  #time: Moment | null = null;
  /** As the terms of the step that runs say. */
  crossesBorders = false;
  /** Called after every change with the inodes that lost their last name. */
  onOrphans: (orphans: readonly InodeNumber[]) => void = () => {};
  /** Called for each inode that a command has used, before the command is kept. */
  onChanged: (ino: InodeNumber, before: SeenInode | null) => void = () => {};

  constructor(parts: CommandRunnerParts, options: { readonly isReadOnly: boolean }) {
    this.#remote = parts.remote;
    this.#clock = new StampClock(parts.clock);
    this.#state = parts.state;
    this.#durability = parts.durability;
    this.#uses = new ShardUses(parts.durability, parts.remote.placement.shardCount);
    this.order = new CrashOrder(parts.durability, this.#uses, parts.state, parts.remote.placement.shardCount);
    this.copies = new CopyPlaces(parts.state, parts.remote);
    this.#numbers = parts.numbers;
    this.#attempts = parts.attempts;
    this.#handOver = parts.handOver;
    this.#isReadOnly = options.isReadOnly;
    parts.state.onUse = (ino) => this.#use(ino);
    parts.state.isParent = (ino) => this.#running !== null && changesNamesIn(this.#running.command, ino);
    parts.state.onName = (parent, name, ino) => {
      if (this.#running !== null) noteName(this.#running.basis, this.#running.command, parent, name, ino);
    };
  }

  #use(ino: InodeNumber): void {
    if (this.#running === null) return;
    this.#useShardOf(ino);
    const inode = this.#state.peekInode(ino)?.inode;
    if (inode) noteSeen(this.#running.basis, inode);
  }

  #useShardOf(ino: InodeNumber): void {
    const shard = shardOf(ino, this.#remote.placement.shardCount);
    if (shard !== this.#home && this.#shards?.includes(shard) !== true) (this.#shards ??= [this.#home]).push(shard);
  }

  get isReadOnly(): boolean {
    return this.#isReadOnly;
  }

  now(): Moment {
    return this.#time ?? this.#clock.now();
  }

  /** The terms count for the first change that `call` begins, which it must do without a wait. */
  under<T>(terms: ChangeTerms, call: () => T): T {
    this.#terms = terms;
    try {
      return call();
    } finally {
      this.#terms = null;
    }
  }

  #stepUnder<T>({ time, holds, crossesBorders = false }: ChangeTerms, step: () => T): T {
    if (!this.changing(() => holds(this.#state))) throw quickError("AGAIN", "another program has changed it meanwhile");
    this.#time = time;
    this.crossesBorders = crossesBorders;
    try {
      return step();
    } finally {
      this.#time = null;
      this.crossesBorders = false;
    }
  }

  /** The kernel has changed a file by itself, and says when. */
  changedByKernel(time: Moment): void {
    this.#clock.seen(time);
  }

  /** Runs a step that applies commands; its result waits while too much is on its way. */
  change<T>(step: () => T): Awaitable<T> {
    if (this.#isReadOnly) throw quickError("READ_ONLY", "this mount is read-only");
    let state: "waiting" | "made" | "withdrawn" = "waiting";
    const terms = this.#terms;
    this.#terms = null;
    const attempt = (): T => {
      if (state === "withdrawn") throw withdrawn();
      const value = terms === null ? step() : this.#stepUnder(terms, step);
      state = "made";
      return this.#finish(value);
    };
    const result = this.#held(this.#attempts.run(attempt, true));
    if (!(result instanceof Promise)) return result;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    result.then(resolve, reject);
    this.#withdrawals.set(promise, () => {
      if (state === "made") return;
      state = "withdrawn";
      reject(withdrawn());
    });
    return promise;
  }

  /** Runs a step that redoes a late change. The memory of that change is counted already. */
  redo(step: () => void): Awaitable<void> {
    return this.#attempts.runAhead(() => this.#finish(step()));
  }

  /** See `Vfs.withdraw`. */
  withdraw(change: Promise<unknown>): void {
    this.#withdrawals.get(change)?.();
  }

  /**
   * Back-pressure: holds a result back while the memory of what is on its way is over its budget.
   */
  #held<T>(result: Awaitable<T>): Awaitable<T> {
    if (result instanceof Promise) return result.then((value) => (this.#durability.isFree ? value : this.#whenRoom(value)));
    return this.#durability.isFree ? result : this.#whenRoom(result);
  }

  /**
   * Applies and submits, inside a step. Throws a miss before any change, or a CfsError that
   * names the command.
   */
  apply(plain: ClientCommand, payload: PooledPayload | null = null, spaceBytes = 0): void {
    this.lockGuard.check(plain);
    // A late change comes with the home and the reap that it had.
    const command = this.#marked(withoutReap(withoutVia(plain)));
    this.#home = homeShardOf(command, this.#remote.placement.shardCount);
    this.#shards = null;
    if (command.type === "makeNode") this.#useShardOf(command.ino);
    const basis: GrowingBasis = { inodes: [], named: 0, replaced: 0 };
    this.#running = { command, basis };
    this.#applyAs(command, this.#durability.lastSeq + 1);
    for (const before of basis.inodes) this.onChanged(before.ino, before);
    if (!isAtimeUpdate(command)) this.#announce(command, this.#durability.lastSeq + 1, 0);
    this.#submit(command, payload, spaceBytes, basis);
    if (command.type === "copyRange") this.#borrowingSeqs.set(command.target, this.#durability.lastSeq);
    else if (command.type === "link" && basis.inodes.some(({ ino, nlink }) => ino === command.ino && nlink === 0))
      this.#borrowingSeqs.set(command.ino, this.#durability.lastSeq);
  }

  /**
   * Whether an outage could still cost the file its bytes, although all commands are kept: others
   * can change the source of a copy, and an eviction frees a file that has no name yet.
   */
  borrowsBytes(ino: InodeNumber): boolean {
    const seq = this.#borrowingSeqs.get(ino);
    return seq !== undefined && (seq > this.#durability.durableSeq || this.#durability.parked.some((change) => change.seq === seq));
  }

  #marked(command: ClientCommand): ClientCommand {
    if (!("parent" in command)) return command;
    const isShared = this.#state.isShared(command.parent) || (command.type === "rename" && this.#state.isShared(command.newParent));
    return isShared ? { ...command, isConcurrent: true } : command;
  }

  /** Submits a write under a range lease. The state has no record of its file. */
  submitRanged(command: Write, payload: PooledPayload, inode: Inode): void {
    const basis: GrowingBasis = { inodes: [], named: 0, replaced: 0 };
    noteSeen(basis, inode);
    this.#home = homeShardOf(command, this.#remote.placement.shardCount);
    this.#shards = null;
    this.#state.changedWithoutRecord(command.ino, this.#durability.lastSeq + 1);
    this.#announce(command, this.#durability.lastSeq + 1, 0);
    this.#submit(command, payload, command.lengthBytes, basis);
  }

  /** Applies a write as a part of the last command. The caller appends its bytes to that one. */
  applyJoined(command: Write, runBytes: number): void {
    if (command.isShared !== true) this.#applyAs(command, this.#durability.lastSeq);
    this.onChanged(command.ino, null);
    this.#durability.growLast(command.lengthBytes);
    this.#numbers.fills.noteBytes(shardOf(command.ino, this.#remote.placement.shardCount), command.lengthBytes);
    this.#announce(command, this.#durability.lastSeq, runBytes);
  }

  #announce(command: ClientCommand, seq: number, runBytes: number): void {
    if (this.#handOver !== undefined && this.#handOver.request !== 0) this.#handOver.onCommand(command, seq, runBytes);
  }

  #applyAs(command: ClientCommand, seq: number): void {
    this.#state.stampSeq = seq;
    this.#state.isChanging = true;
    let errno: number;
    try {
      ({ errno } = applyCommand(this.#state, command, context));
    } finally {
      this.#running = null;
      this.#state.isChanging = false;
    }
    if (errno !== 0) throw quickErrorOf(errno, describe(command));
  }

  /** Like apply, with the next new inode number, which is used up only by success. */
  applyNew(wish: Omit<NewPlace, "above">, make: (ino: InodeNumber) => ClientCommand): InodeNumber {
    const parent = this.#state.peekInode(wish.parent)?.inode;
    // An origin with write-back lies in one shard.
    const node = parent && hasWriteBack(parent) ? { ...wish, beside: wish.parent } : wish;
    const ino = this.#numbers.peek({ ...node, above: () => this.changing(() => this.#state.parentOf(node.parent)) });
    const isPlaced = node.beside !== undefined || node.slot !== undefined;
    if (isPlaced && !this.#numbers.isInOwnSlot(ino, node.parent)) this.changing(() => this.#state.inode(ino));
    this.apply(make(ino));
    this.#numbers.take(ino);
    return ino;
  }

  /** Reads what is about to be changed, with a lease to write. */
  changing<T>(read: () => T): T {
    this.#state.isChanging = true;
    try {
      return read();
    } finally {
      this.#state.isChanging = false;
    }
  }

  /**
   * Reaps an orphan. Never waits: when the inode is not cached, there is nothing here to change.
   */
  reap(ino: InodeNumber): void {
    const command = { type: "reap", ino } as const;
    this.#isFreeing = this.#state.peekInode(ino)?.inode?.hasExtents === true;
    const unlink = this.#remote.openUnlink;
    try {
      if (unlink?.ino === ino) this.#joinReap(command, unlink);
      else this.apply(command);
    } catch (reason) {
      // Without a lease it is not cached either.
      if (recordMissIn(reason) === null) throw reason;
      this.#state.orphans.delete(ino);
      this.#submit(command, null, 0);
      this.#state.voidInode(ino, this.#durability.lastSeq);
    }
    this.#state.settle();
  }

  #joinReap(command: Reap, unlink: OpenUnlink): void {
    this.#applyAs(command, this.#durability.lastSeq);
    if (this.#isFreeing) this.#durability.lastFrees();
    unlink.reap();
  }

  #submit(command: ClientCommand, payload: PooledPayload | null, spaceBytes: number, basis?: Basis): void {
    const memoryBytes = payload?.memoryBytes ?? ownBytesOf(command);
    const shards = this.#shards;
    if (shards !== null && payload === null && this.#remote.hasChains === true)
      return this.#submitCrossing(command, shards, spaceBytes, basis);
    const plain = command.type === "reap" && this.#isFreeing ? "freeing" : "none";
    const burden = payload === null ? (shards === null ? plain : "crossing") : "payload";
    const afterSeq = this.order.next(command, this.#home, shards, basis);
    const rangedIno = command.type === "write" && command.isShared === true ? command.ino : 0;
    const leasedIno = command.type === "write" && rangedIno === 0 ? command.ino : 0;
    const seq = this.#durability.submit(memoryBytes, spaceBytes, isAtimeUpdate(command), burden, rangedIno, leasedIno);
    if (command.type === "write") this.#numbers.fills.noteBytes(this.#home, command.lengthBytes);
    else if (command.type === "copyRange") this.copies.cloned(command.source, command.target);
    if ("mayFail" in command) this.#durability.mayFailSeq = seq;
    this.#uses.note(seq, this.#home, this.#home);
    const parts = payload?.parts ?? noPayload;
    this.#remote.submit(seq, command, parts, payload?.release ?? null, shards !== null, payload?.buffer, basis, afterSeq);
  }

  #submitCrossing(command: ClientCommand, shards: readonly number[], spaceBytes: number, basis?: Basis): void {
    const mayChoose = command.type === "unlink" || command.type === "rename" || (command.type === "link" && command.restores === undefined);
    // Only the home shard takes no locks, for which the others in a shared directory would wait.
    const home = mayChoose && !this.#state.isShared(command.parent) ? this.#uses.bestHome(shards) : this.#home;
    const afterSeq = this.order.next(command, home, shards, basis);
    const isChained = afterSeq <= this.#awaitedSeq && this.#uses.isChained(home, shards);
    this.#awaitedSeq = afterSeq;
    const seq = this.#durability.submit(0, spaceBytes, false, isChained ? "chained" : "crossing");
    for (const shard of shards) this.#uses.note(seq, home, shard);
    // A tree that was written aside can lie in any shards, so its rename waits for all of them.
    const isDirectory = (ino: InodeNumber | 0 = 0): boolean => ino !== 0 && this.#state.peekInode(ino)?.inode?.kind === "directory";
    const movesTree = command.type === "rename" && (isDirectory(basis?.named) || isDirectory(basis?.replaced));
    const sent = mayChoose && home !== this.#home ? { ...command, via: home } : command;
    this.#remote.submit(seq, sent, noPayload, null, movesTree || shards, undefined, basis, afterSeq);
  }

  #finish<T>(result: T): T {
    this.#state.settle();
    const orphans = this.#state.takeNewOrphans();
    if (orphans.length > 0) this.onOrphans(orphans);
    return result;
  }

  async #whenRoom<T>(value: T): Promise<T> {
    const { pacer, hasRoom } = this.#durability;
    if (hasRoom) await pacer?.whenPaid();
    while (!this.#durability.hasRoom) await this.#durability.whenRoom();
    return value;
  }
}

/** A command fails by the names alone if it would also move, link or remove this directory. */
function changesNamesIn(command: ClientCommand, ino: InodeNumber): boolean {
  return "parent" in command && (command.parent === ino || (command.type === "rename" && command.newParent === ino));
}

function withdrawn(): Error {
  return quickError("INTERRUPTED", "the caller has withdrawn the change");
}

/** Bytes that a command carries itself. */
function ownBytesOf(command: ClientCommand): number {
  if (command.type === "write") return command.source.kind === "inline" ? command.lengthBytes : 0;
  return command.type === "setXattr" ? (command.value?.length ?? 0) : 0;
}

/** For error messages: what was tried. Only the caller knows the path, and adds it. */
function describe(command: ClientCommand): string {
  switch (command.type) {
    case "makeNode":
      return `making ${command.name ?? "a nameless file"}`;
    case "link":
      return `making the link ${command.name}`;
    case "unlink":
      return `removing ${command.name}`;
    case "rename":
      return `renaming ${command.name} to ${command.newName}`;
    case "copyRange":
      return `copying ${command.lengthBytes} bytes`;
    case "write":
    case "allocate":
      return `${command.type} of ${command.lengthBytes} bytes at ${command.offsetBytes}`;
    case "setXattr":
      return `setting the attribute ${command.name}`;
    default:
      return command.type === "reap" ? "freeing a deleted file" : "changing its attributes";
  }
}
