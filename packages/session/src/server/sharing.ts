/**
 * What mounts share beside the namespace: leases, locks, and files that are open without a
 * name. None of it is in the log.
 *
 * When a node takes a shard, the sessions that may hold something there have some time to claim it
 * (`expect`). Until then nobody else gets anything in that shard.
 * docs/internals/leases.md has the rules.
 */
import { CfsError, modeAllows, shardKeyCount, slotOfKey } from "@cfs/core";
import type { ClientId, Clock, GrantedLease, HeldMode, InodeNumber, LeaseKey, WantedLease } from "@cfs/core";
import type { LockMessage } from "../format/lease-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import { LeaseTable } from "../leases/lease-table.ts";
import { Delegations } from "../locks/delegations.ts";
import { fileKey, LockTable } from "../locks/lock-table.ts";
import type { LockedFile, LockRequest } from "../locks/lock-table.ts";
import { LockWaits } from "../locks/lock-waits.ts";
import type { SharingWait } from "../locks/lock-waits.ts";
import { Reservations } from "../locks/reserved-locks.ts";
import { SuspendedLocks } from "../locks/suspended-locks.ts";
import type { TakenLocks } from "../locks/suspended-locks.ts";
import { isStandIn, RangeTable } from "../leases/range-table.ts";
import { lockOf, plainLock } from "./holdings.ts";
import type { Holdings } from "./holdings.ts";
import type { WriterQuestions, WritingSince } from "./writer-questions.ts";

/** Slots for new directories that go with each range of inode numbers. */
const freshSlots = 64;
/** Of the slots of a shard, at most. Other mounts need some too, and each claim names them all. */
const freshShare = 1 / 16;

export class Sharing {
  readonly leases: LeaseTable = new LeaseTable();
  readonly rangeLeases: RangeTable = new RangeTable(this.leases);
  readonly locks: LockTable = new LockTable();
  readonly delegations: Delegations = new Delegations();
  readonly lockWaits: LockWaits = new LockWaits(this.locks, this.delegations, (client, ino) => this.hears(client, ino));
  readonly suspendedLocks: SuspendedLocks = new SuspendedLocks(this.locks, this.delegations, (ino) => this.shardOf(ino));
  readonly reservations: Reservations = new Reservations();
  /** The shards whose orphans need a look (orphan-reviews.ts). */
  readonly unreviewed: Set<number> = new Set();
  onUnreviewed: () => void = () => undefined;
  /** Each names orphans to its mount, on the connection of the last claim. */
  readonly orphanAskers: Map<ClientId, (inos: readonly InodeNumber[]) => void> = new Map();
  /** On the same connections. */
  readonly writerQuestions: Map<ClientId, WriterQuestions> = new Map();
  /** Their next command needs a dark shard. They are turned away, and so get suspended. */
  readonly onStandby: Set<ClientId> = new Set();
  /** Who has a file open, of those who named it when they gave up the lease on it. */
  readonly #openFiles: Map<InodeNumber, Set<ClientId>> = new Map();
  /** What clients have claimed that still redo late changes, by shard. */
  readonly #claimedLocks: Map<ClientId, Map<number, readonly LockRequest[]>> = new Map();
  /**
   * By shard, while a claim is missing. Invariant: each session that believes to hold something in
   * a shard has it in these tables, or is expected there. So no two sessions get leases that
   * conflict.
   */
  readonly #graces: Map<number, { readonly expected: Set<ClientId>; readonly waiting: (() => void)[] }> = new Map();
  /** A store without a cluster has one. */
  shardCount = 1;
  /** False until the client has claimed the shard of the key on its present connection. */
  hears: (client: ClientId, key: LeaseKey) => boolean = () => true;

  constructor() {
    this.locks.delegateOf = (file) => this.delegations.holderOf(file);
  }

  /** `send` brings the recall of a lease or a range lease to its mount. */
  recallBy(send: LeaseTable["onRecall"]): void {
    this.leases.onRecall = (client, recall) => (isStandIn(client) ? this.rangeLeases.recallStandIn(client, recall) : send(client, recall));
  }

  shardOf(key: LeaseKey): number {
    return slotOfKey(key) % this.shardCount;
  }

  #within(shards: Iterable<number>): (key: LeaseKey) => boolean {
    const all = new Set(shards);
    return (key) => all.has(this.shardOf(key));
  }

  #isInGrace(key: LeaseKey): boolean {
    return this.#graces.size > 0 && this.#graces.has(this.shardOf(key));
  }

  /** Nobody gets a new lease or lock in the shard before these have claimed, or were given up. */
  expect(clients: Iterable<ClientId>, shard = 0): void {
    const grace = this.#graces.get(shard) ?? { expected: new Set(), waiting: [] };
    for (const client of clients) grace.expected.add(client);
    if (grace.expected.size > 0) this.#graces.set(shard, grace);
  }

  needReview(shards: readonly number[]): void {
    for (const shard of shards) this.unreviewed.add(shard);
    this.onUnreviewed();
  }

  /** The node takes a shard. `recorded`: its sessions. `holdings`: nobody has served it since. */
  takeShard(shard: number, recorded: readonly ClientId[], holdings: Holdings | null): void {
    this.reservations.takeShard(shard);
    this.needReview([shard]);
    if (holdings === null) return this.expect(recorded, shard);
    const unknown = new Set([...holdings.unknown, ...this.suspendedLocks.away]);
    const known = new Set(recorded.filter((client) => !unknown.has(client)));
    this.expect(
      recorded.filter((client) => unknown.has(client)),
      shard,
    );
    for (const { session, lease } of holdings.leases) if (known.has(session)) this.leases.restore(session, lease);
    for (const { session, ino } of holdings.openFiles)
      if (known.has(session) || this.isExpected(session, ino)) this.#noteOpen(session, ino);
    for (const lock of holdings.locks) if (known.has(lock.owner.session)) this.locks.note(lockOf(lock));
  }

  /** The node serves these shards no more. Whoever waits there gets no answer. */
  giveShards(shards: readonly number[]): Map<number, Holdings> {
    const [within, unsure] = [this.#within(shards), [...this.suspendedLocks.away, ...this.#claimedLocks.keys()]];
    const all = new Map<number, Holdings>();
    for (const shard of shards) {
      all.set(shard, { leases: [], openFiles: [], locks: [], unknown: [...unsure, ...(this.#graces.get(shard)?.expected ?? [])] });
      this.#graces.delete(shard);
      this.reservations.giveShard(shard);
      this.suspendedLocks.giveShard(shard);
      for (const [client, claimed] of this.#claimedLocks)
        if (claimed.delete(shard) && claimed.size === 0) this.#claimedLocks.delete(client);
    }
    const at = (key: LeaseKey): Holdings => all.get(this.shardOf(key)) as Holdings;
    for (const held of this.leases.extract(within)) {
      if (isStandIn(held.session)) continue;
      // Only the hello of a tenant tells the next node how far its leases reach.
      if (this.leases.reaches.isConfined(held.session)) at(held.lease.key).unknown.push(held.session);
      else at(held.lease.key).leases.push(held);
    }
    for (const lock of this.locks.extract(within)) at(lock.ino).locks.push(plainLock(lock));
    for (const { session, ino } of [...this.delegations.extract(within), ...this.rangeLeases.extract(within)])
      at(ino).unknown.push(session);
    for (const [ino, clients] of this.#openFiles)
      if (within(ino) && this.#openFiles.delete(ino)) for (const session of clients) at(ino).openFiles.push({ session, ino });
    return all;
  }

  /** Who must be in touch with which shard: others wait for it there, or it has a lock there. */
  *needed(): Generator<readonly [client: ClientId, shard: number]> {
    for (const [shard, { expected }] of this.#graces) for (const client of expected) yield [client, shard];
    for (const { holders, key } of this.rangeLeases.waits()) for (const client of holders) yield [client, this.shardOf(key)];
    const locks = [...this.locks.held()].map(({ owner, ino }) => ({ session: owner.session, ino }));
    for (const { session, ino } of [...locks, ...this.delegations.all])
      if (!this.suspendedLocks.isAway(session)) yield [session, this.shardOf(ino)];
  }

  /**
   * A client names what it has. `granted` hears what of that it still has, before anything is
   * recalled. `isBack`: on a new connection. Else only its leases had ended: its locks are as they
   * were, and it may wait for others.
   */
  claim(
    client: ClientId,
    claim: ClientMessage & { readonly type: "claim" },
    isBack: boolean,
    granted: (leases: readonly GrantedLease[], lostLocks: TakenLocks) => void,
  ): void {
    // Its claim of other shards may come later. Nobody takes its locks there without a record.
    if (isBack) for (const shard of this.suspendedLocks.unknownShardsOf(client)) this.expect([client], shard);
    const lostLocks = isBack ? this.suspendedLocks.claim(client, claim.isResuming === true) : [];
    const shards = claim.scope?.shards ?? [0];
    const within = this.#within(shards);
    this.#forgetOpen(client, within);
    for (const ino of claim.openFiles) this.#noteOpen(client, ino);
    if (isBack) {
      const lost = new Set(lostLocks === "all" ? claim.locks.map(fileKey) : lostLocks.map(fileKey));
      const locks = claim.locks.filter((lock) => !lost.has(fileKey(lock))).map((lock) => requestOf(client, lock));
      const [claimed, byShard] = [
        this.#claimedLocks.get(client) ?? new Map<number, readonly LockRequest[]>(),
        Map.groupBy(locks, ({ ino }) => this.shardOf(ino)),
      ];
      for (const shard of shards) claimed.set(shard, byShard.get(shard) ?? []);
      this.#claimedLocks.set(client, claimed);
      if (claim.hasLate === true) for (const lock of locks) this.locks.restore(lock);
      else this.redone(client, shards);
    }
    this.leases.claim(client, claim.leases, (leases) => granted(leases, lostLocks), within);
    this.rangeLeases.drop(client, within);
    this.#settled(client, shards);
    this.needReview(shards);
  }

  /**
   * Frees the locks that the last claim has not named. Their next holder must see what was changed
   * under them, so this waits for the late changes of the client.
   */
  redone(client: ClientId, shards: readonly number[] = [...(this.#claimedLocks.get(client)?.keys() ?? [])]): void {
    const claimed = this.#claimedLocks.get(client);
    if (claimed === undefined) return;
    const [locks, within] = [shards.flatMap((shard) => claimed.get(shard) ?? []), this.#within(shards)];
    for (const shard of shards) claimed.delete(shard);
    if (claimed.size === 0) this.#claimedLocks.delete(client);
    this.locks.claim(client, locks, within);
    this.delegations.drop(client, within);
    this.needReview(shards);
  }

  /**
   * The client is silent, and none of its commands is under way. Its leases have ended on its own
   * clock, so they are free. It keeps its open files, and its locks until somebody wants them.
   */
  suspend(client: ClientId, takenLocks: TakenLocks): void {
    this.leases.drop(client);
    this.rangeLeases.drop(client);
    const unclaimed = [...this.#graces].flatMap(([shard, { expected }]) => (expected.has(client) ? shard : []));
    this.suspendedLocks.suspend(client, unclaimed, takenLocks);
    this.#settled(client);
  }

  #settled(client: ClientId, shards: readonly number[] = [...this.#graces.keys()]): void {
    for (const shard of shards) {
      const grace = this.#graces.get(shard);
      if (grace?.expected.delete(client) !== true || grace.expected.size > 0) continue;
      this.#graces.delete(shard);
      for (const go of grace.waiting) go();
    }
  }

  /** Runs `work` at once, or when nobody is expected in the shard of the key any more. */
  whenSettled(work: () => void, key: LeaseKey = 0): void {
    const grace = this.#graces.get(this.shardOf(key));
    if (grace === undefined) work();
    else grace.waiting.push(work);
  }

  /** Whether the session may read the inode already. */
  mayRead(client: ClientId, ino: InodeNumber): boolean {
    return modeAllows(this.leases.held(client, ino), "read") && this.hears(client, ino);
  }

  /**
   * Takes leases of one shard in turn, and calls `granted` with all of them. The result ends the
   * wait: nobody would hear of what is granted after that.
   */
  take(client: ClientId, wanted: readonly WantedLease[], granted: (leases: readonly GrantedLease[]) => void): () => void {
    const taken: GrantedLease[] = [];
    let cancel = (): void => undefined;
    let isCancelled = false;
    const next = (): void => {
      const lease = wanted[taken.length];
      if (isCancelled) return;
      if (lease === undefined) return granted(taken);
      const before = taken.length;
      const giveUp = this.leases.request(client, lease, (one) => {
        taken.push(one);
        next();
      });
      if (taken.length === before) cancel = giveUp;
    };
    this.whenSettled(next, wanted[0]?.key);
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  /** See `LeaseTable.tryTake`. */
  tryTake(client: ClientId, key: LeaseKey, mode: HeldMode): GrantedLease | null {
    return this.#isInGrace(key) || !this.hears(client, key) ? null : this.leases.tryTake(client, key, mode);
  }

  /** See `LeaseTable.tryAlong`. */
  tryAlong(client: ClientId, ino: InodeNumber): GrantedLease | null {
    return this.#isInGrace(ino) || !this.hears(client, ino) ? null : this.leases.tryAlong(client, ino);
  }

  /** No other session can have a change of the inode that has not arrived. */
  isSettled(client: ClientId, ino: InodeNumber): boolean {
    return !this.#isInGrace(ino) && this.hears(client, ino) && !this.leases.isWrittenByOther(client, ino);
  }

  freshSlots(client: ClientId, shard: number, shardCount: number): readonly GrantedLease[] {
    const count = Math.min(freshSlots, Math.ceil((freshShare * shardKeyCount) / shardCount));
    return this.#isInGrace(shard) ? [] : this.leases.takeUnused(client, count, { residue: shard, shardCount });
  }

  release(client: ClientId, { lease, openFiles, details }: ClientMessage & { readonly type: "release" }): void {
    for (const ino of openFiles) this.#noteOpen(client, ino);
    this.leases.keep(client, details?.kept ?? []);
    this.leases.release(client, lease, details?.along);
  }

  #noteOpen(client: ClientId, ino: InodeNumber): void {
    const clients = this.#openFiles.get(ino);
    if (clients === undefined) this.#openFiles.set(ino, new Set([client]));
    else clients.add(client);
  }

  /** The last handle of the client is closed. */
  closed(client: ClientId, ino: InodeNumber): void {
    const clients = this.#openFiles.get(ino);
    clients?.delete(client);
    if (clients?.size === 0) this.#openFiles.delete(ino);
  }

  /** The client has not yet named what it has. */
  isExpected(client: ClientId, key: LeaseKey = 0): boolean {
    return this.#graces.get(this.shardOf(key))?.expected.has(client) === true;
  }

  hasOpen(client: ClientId, ino: InodeNumber): boolean {
    return this.#openFiles.get(ino)?.has(client) === true;
  }

  /** Another client that has the file open: a file without links stays for it. */
  heirOf(ino: InodeNumber, client: ClientId): ClientId | null {
    for (const other of this.#openFiles.get(ino) ?? []) if (other !== client) return other;
    // One that may still come back may have it open.
    for (const other of this.#graces.get(this.shardOf(ino))?.expected ?? []) if (other !== client) return other;
    return null;
  }

  /** Of the earliest writer. A mount that has kept its lease on the file has not named it yet. */
  async writingSince(clock: Clock, ino: InodeNumber): Promise<WritingSince> {
    if (this.#isInGrace(ino)) return "unknown";
    const ask = async (client: ClientId): Promise<WritingSince> => {
      const questions = this.writerQuestions.get(client);
      return questions === undefined ? "unknown" : questions.ask(clock, ino);
    };
    const answers = await Promise.all([...(this.#openFiles.get(ino) ?? [])].map(ask));
    const times = answers.filter((answer) => typeof answer === "number");
    return answers.includes("unknown") ? "unknown" : times.length === 0 ? null : Math.min(...times);
  }

  /** Runs a lock request when the table is right about the locks of all others on the file. */
  whenLocksKnown(client: ClientId, lock: LockMessage, work: () => void): void {
    // Nobody else has a lock there. The locks of the holder must count before it gives that back.
    if (this.delegations.has(client, lock)) return work();
    const queue = lock.kind === "range" ? this.reservations.queueOf(this.shardOf(lock.ino)) : null;
    if (queue !== null) return void queue.push(() => this.whenLocksKnown(client, lock, work));
    const isUnlock = lock.action === "unlock";
    const whenOwn = (): void => (isUnlock ? this.delegations.inOrder(client, lock, work) : this.delegations.whenOwn(client, lock, work));
    this.whenSettled(() => this.suspendedLocks.whenFree(requestOf(client, lock), isUnlock, whenOwn), lock.ino);
  }

  /** Lets the client decide on the locks of the file, if nobody else uses them. */
  delegate(client: ClientId, file: LockedFile): boolean {
    const areAllKnown = !this.#isInGrace(file.ino) && !this.suspendedLocks.mayHaveLocks(file);
    if (this.locks.isWithheld(client, file) || this.reservations.queueOf(this.shardOf(file.ino)) !== null) return false;
    return areAllKnown && this.locks.isOnlyUser(client, file) && this.delegations.grant(client, file);
  }

  /** Calls `done` when the lock is held, or with DEADLOCK. The result takes the wait back. */
  lock(client: ClientId, lock: LockMessage, done: (error?: CfsError) => void): () => void {
    const request = requestOf(client, lock);
    let cancel = (): void => undefined;
    let isCancelled = false;
    this.whenLocksKnown(client, lock, () => {
      try {
        if (!isCancelled) cancel = this.locks.lock(request, done);
      } catch (reason) {
        done(CfsError.from(reason));
      }
    });
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  /** Requests that wait. The oldest `countMax` are among them. */
  waits(nowMs: number, countMax: number): SharingWait[] {
    const forLeases = this.rangeLeases.waits().map(({ waiter, holders, mode, ino, key, sinceMs }): SharingWait => {
      return {
        waiter,
        holders,
        kind: "lease",
        mode: mode === "read" ? mode : "write",
        key: ino === 0 ? key : ino,
        waitedMs: nowMs - sinceMs,
      };
    });
    return [...forLeases, ...this.lockWaits.list(nowMs, countMax)];
  }

  /** Somebody waits for something that the session has. */
  isWaitedFor(client: ClientId): boolean {
    return [this.leases, this.rangeLeases, this.locks, this.delegations].some((table) => table.isWaitedFor(client));
  }

  /** The session has ended, or never came back. */
  drop(client: ClientId): void {
    this.leases.drop(client);
    this.rangeLeases.drop(client);
    this.locks.drop(client);
    this.delegations.drop(client);
    this.suspendedLocks.drop(client);
    this.reservations.replayed.delete(client);
    this.#claimedLocks.delete(client);
    this.onStandby.delete(client);
    this.orphanAskers.delete(client);
    this.writerQuestions.delete(client);
    this.#forgetOpen(client);
    this.#settled(client);
  }

  #forgetOpen(client: ClientId, within: (key: LeaseKey) => boolean = () => true): void {
    for (const [ino, clients] of this.#openFiles) {
      if (within(ino)) clients.delete(client);
      if (clients.size === 0) this.#openFiles.delete(ino);
    }
  }
}

export function requestOf(client: ClientId, { ino, kind, type, begin, end, owner, pid }: LockMessage): LockRequest {
  return { ino, kind, type, begin, end, pid, owner: { session: client, id: owner } };
}
