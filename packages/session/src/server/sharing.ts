/**
 * What mounts share beside the namespace: leases, locks, and files that are open without a
 * name. None of it is in the log.
 *
 * After a start the clients from before it have some time to come back and claim what they had
 * (`expect`); until then nobody else gets what they may have (`inherit`).
 * docs/internals/leases.md has the rules.
 */
import { CfsError, slotOfKey } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, LeaseKey, WantedLease } from "@cfs/core";
import { LeaseTable } from "../leases/lease-table.ts";
import { Delegations } from "../locks/delegations.ts";
import { fileKey, LockTable } from "../locks/lock-table.ts";
import { SuspendedLocks } from "../locks/suspended-locks.ts";
import type { TakenLocks } from "../locks/suspended-locks.ts";
import type { ClientMessage } from "../format/session-format.ts";
import type { LockMessage } from "../format/lease-format.ts";
import type { LockedFile, LockRequest } from "../locks/lock-table.ts";
import { LockWaits } from "../locks/lock-waits.ts";
import type { SharingWait } from "../locks/lock-waits.ts";

/** Slots for new directories that go with each range of inode numbers. */
const freshSlots = 64;

export class Sharing {
  readonly leases: LeaseTable = new LeaseTable();
  readonly locks: LockTable = new LockTable();
  readonly delegations: Delegations = new Delegations();
  readonly lockWaits: LockWaits = new LockWaits(this.locks, this.delegations);
  readonly suspendedLocks: SuspendedLocks = new SuspendedLocks(this.locks, this.delegations);
  /** Their next command needs a dark shard. They are turned away, and so get suspended. */
  readonly onStandby: Set<ClientId> = new Set();
  /** Who has a file open, of those who named it when they gave up the lease on it. */
  readonly #openFiles: Map<InodeNumber, Set<ClientId>> = new Map();
  /** What clients have claimed that still redo late changes. */
  readonly #claimedLocks: Map<ClientId, readonly LockRequest[]> = new Map();
  /** Clients from before the start that may still come back. */
  readonly #expected: Set<ClientId> = new Set();
  #waiting: (() => void)[] = [];
  /** What the last epoch knew. Null when nobody is expected any more. */
  #inherited: {
    readonly holders: ReadonlyMap<number, readonly ClientId[]>;
    readonly isKept: (slot: number) => boolean;
    readonly claimed: Set<ClientId>;
  } | null = null;
  /** Requests for leases, by the client whose claim they wait for. */
  readonly #behindClaims: Map<ClientId, (() => void)[]> = new Map();

  /** `isKept`: nobody has granted a lease in the slot since `earlier` did. */
  inherit(earlier: Sharing, isKept: (slot: number) => boolean): void {
    // A table that lacks a claim proves nothing.
    if (earlier.#expected.size === 0 && this.#expected.size > 0)
      this.#inherited = { holders: earlier.leases.holders(), isKept, claimed: new Set() };
  }

  /** Runs `work` when the table has all leases that mounts may have in the slot of the key. */
  #whenKnown(client: ClientId, key: LeaseKey, work: () => void): void {
    const [inherited, slot] = [this.#inherited, slotOfKey(key)];
    // The server's own work makes no claim, and relies on the open files of all mounts too.
    if (inherited === null || !inherited.claimed.has(client) || !inherited.isKept(slot)) return this.whenSettled(work);
    const late = inherited.holders.get(slot)?.find((holder) => this.#expected.has(holder));
    if (late === undefined) return work();
    const behind = this.#behindClaims.get(late) ?? [];
    this.#behindClaims.set(late, behind);
    behind.push(() => this.#whenKnown(client, key, work));
  }

  /** Nobody gets a new lease or lock before these have claimed theirs, or were given up. */
  expect(clients: Iterable<ClientId>): void {
    for (const client of clients) this.#expected.add(client);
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
    const lostLocks = isBack ? this.suspendedLocks.claim(client, claim.isResuming === true) : [];
    this.#forgetOpen(client);
    for (const ino of claim.openFiles) this.#noteOpen(client, ino);
    if (isBack) {
      const lost = new Set(lostLocks === "all" ? claim.locks.map(fileKey) : lostLocks.map(fileKey));
      const locks = claim.locks.filter((lock) => !lost.has(fileKey(lock))).map((lock) => requestOf(client, lock));
      this.#claimedLocks.set(client, locks);
      if (claim.hasLate === true) for (const lock of locks) this.locks.restore(lock);
      else this.redone(client);
    }
    this.leases.claim(client, claim.leases, (leases) => granted(leases, lostLocks));
    this.#inherited?.claimed.add(client);
    this.#settled(client);
  }

  /**
   * Frees the locks that the last claim has not named. Their next holder must see what was changed
   * under them, so this waits for the late changes of the client.
   */
  redone(client: ClientId): void {
    const locks = this.#claimedLocks.get(client);
    if (locks === undefined) return;
    this.#claimedLocks.delete(client);
    this.locks.claim(client, locks);
    this.delegations.drop(client);
  }

  /**
   * The client is silent, and none of its commands is under way. Its leases have ended on its own
   * clock, so they are free. It keeps its open files, and its locks until somebody wants them.
   */
  suspend(client: ClientId, takenLocks: TakenLocks): void {
    this.leases.drop(client);
    this.suspendedLocks.suspend(client, !this.#expected.has(client), takenLocks);
    this.#settled(client);
  }

  #settled(client: ClientId): void {
    if (!this.#expected.delete(client)) return;
    for (const go of this.#behindClaims.get(client) ?? []) go();
    this.#behindClaims.delete(client);
    if (this.#expected.size > 0) return;
    this.#inherited = null;
    for (const go of this.#waiting.splice(0)) go();
  }

  /** Runs `work` at once, or when all that are expected have come back or were given up. */
  whenSettled(work: () => void): void {
    if (this.#expected.size === 0) work();
    else this.#waiting.push(work);
  }

  /** Whether the session may read the inode already. */
  mayRead(client: ClientId, ino: InodeNumber): boolean {
    return this.leases.held(client, ino) !== "none";
  }

  /**
   * Takes the leases one after the other, and calls `granted` with all of them. The result ends the
   * wait: nobody would hear of what is granted after that.
   */
  take(client: ClientId, wanted: readonly WantedLease[], granted: (leases: readonly GrantedLease[]) => void): () => void {
    const taken: GrantedLease[] = [];
    let takenCount = 0;
    let cancel = (): void => undefined;
    let isCancelled = false;
    const next = (): void => {
      const lease = wanted[takenCount];
      if (isCancelled) return;
      if (lease === undefined) return granted(taken);
      const before = takenCount;
      const giveUp = this.leases.request(client, lease, (leases) => {
        taken.push(...leases);
        takenCount++;
        next();
      });
      if (takenCount === before) cancel = giveUp;
    };
    if (wanted.length === 1) this.#whenKnown(client, (wanted[0] as WantedLease).key, next);
    else this.whenSettled(next);
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  /** A lease to read an entry that is listed, where nobody stands in the way. */
  tryRead(client: ClientId, ino: InodeNumber): GrantedLease | null {
    return this.#expected.size > 0 ? null : this.leases.tryTake(client, ino, "read");
  }

  /** No other session can have a change of the inode that has not arrived. */
  isSettled(client: ClientId, ino: InodeNumber): boolean {
    return this.#expected.size === 0 && !this.leases.isWrittenByOther(client, ino);
  }

  freshSlots(client: ClientId, shard: number, shardCount: number): readonly GrantedLease[] {
    return this.#expected.size > 0 ? [] : this.leases.takeUnused(client, freshSlots, { residue: shard, shardCount });
  }

  release(client: ClientId, { lease, openFiles, details }: ClientMessage & { readonly type: "release" }): void {
    for (const ino of openFiles) this.#noteOpen(client, ino);
    this.leases.keep(client, details?.kept ?? []);
    this.leases.release(client, lease);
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
  isExpected(client: ClientId): boolean {
    return this.#expected.has(client);
  }

  hasOpen(client: ClientId, ino: InodeNumber): boolean {
    return this.#openFiles.get(ino)?.has(client) === true;
  }

  /** Another client that has the file open: a file without links stays for it. */
  heirOf(ino: InodeNumber, client: ClientId): ClientId | null {
    for (const other of this.#openFiles.get(ino) ?? []) if (other !== client) return other;
    // One that may still come back may have it open.
    for (const other of this.#expected) if (other !== client) return other;
    return null;
  }

  /** Runs a lock request when the table is right about the locks of all others on the file. */
  whenLocksKnown(client: ClientId, lock: LockMessage, work: () => void): void {
    const whenOwn = (): void => this.delegations.whenOwn(client, lock, work);
    this.whenSettled(() => this.suspendedLocks.whenFree(requestOf(client, lock), lock.action === "unlock", whenOwn));
  }

  /** Lets the client decide on the locks of the file, if nobody else uses them. */
  delegate(client: ClientId, file: LockedFile): boolean {
    const areAllKnown = this.#expected.size === 0 && !this.suspendedLocks.mayHaveLocks(file);
    if (this.locks.isWithheld(client, file)) return false;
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
    const forLeases = this.leases.waits().map(({ waiter, holders, mode, ino, key, sinceMs }): SharingWait => {
      return { waiter, holders, kind: "lease", mode, key: ino === 0 ? key : ino, waitedMs: nowMs - sinceMs };
    });
    return [...forLeases, ...this.lockWaits.list(nowMs, countMax)];
  }

  /** Somebody waits for something that the session has. */
  isWaitedFor(client: ClientId): boolean {
    return this.leases.isWaitedFor(client) || this.locks.isWaitedFor(client) || this.delegations.isWaitedFor(client);
  }

  /** The session has ended, or never came back. */
  drop(client: ClientId): void {
    this.leases.drop(client);
    this.locks.drop(client);
    this.delegations.drop(client);
    this.suspendedLocks.drop(client);
    this.#claimedLocks.delete(client);
    this.onStandby.delete(client);
    this.#forgetOpen(client);
    this.#settled(client);
  }

  #forgetOpen(client: ClientId): void {
    for (const [ino, clients] of this.#openFiles) {
      clients.delete(client);
      if (clients.size === 0) this.#openFiles.delete(ino);
    }
  }
}

export function requestOf(client: ClientId, { ino, kind, type, begin, end, owner, pid }: LockMessage): LockRequest {
  return { ino, kind, type, begin, end, pid, owner: { session: client, id: owner } };
}
