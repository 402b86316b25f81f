/**
 * The locks of one mount. It asks the server for each, unless it has the delegation of the file.
 *
 * A mount asks for the delegation of a file that it locks again and again (locks/delegations.ts).
 * It gives it back when the server recalls it, when the file is idle, and before a program waits.
 * So the server sees all waits, and finds all deadlocks.
 * Invariant: while no request for a file is under way, the table has all locks of the mount on that
 * file. The mount decides by itself only then.
 */
import { CfsError, lockEndMax, overlaps } from "@cfs/core";
import type { ClientId, ErrorCode, FileLock } from "@cfs/core";
import type { HandOver, VfsWait } from "@cfs/vfs";
import type { LockAction, LockMessage } from "../format/lease-format.ts";
import { fileKey, LockTable } from "../locks/lock-table.ts";
import type { LockedFile, LockRequest } from "../locks/lock-table.ts";
import { KeptLocks } from "./kept-locks.ts";

export interface MountLocksParts {
  /** The request is sent again on a new connection. */
  readonly ask: (lock: LockMessage, wait?: VfsWait) => Promise<unknown>;
  readonly test: (lock: FileLock) => Promise<FileLock | null>;
  /** Sends a request on this connection only. Nobody waits for its reply. */
  readonly tell: (lock: LockMessage) => void;
  /** False while the server may have ended the session. */
  readonly isLeased: () => boolean;
}

interface UsedFile {
  readonly file: LockedFile;
  /** "void": the mount has asked, but the answer will not count. */
  delegation: "none" | "asked" | "void" | "granted";
  /** Who has locks in the table of the server. Null until the mount has decided by itself. */
  ownersAtServer: ReadonlySet<string> | null;
  requestCount: number;
  /** Calls since the last tick. */
  callCount: number;
  /** The mount does not ask for the delegation for so many ticks. */
  pauseTicks: number;
}

/** So many calls between two ticks are worth a delegation. */
const callsBeforeAsking = 4;
/** Mounts that share a file would pass its delegation back and forth without this pause. */
const pauseTicks = 10;
/** All locks go to the server again when a delegation ends. With more, that costs too much. */
const heldMax = 256;
/** There is one session in the table of a mount. */
const ownSession = "0".repeat(32) as ClientId;
const nobody = "0".repeat(16);

function ownLock({ owner, ...lock }: FileLock): LockRequest {
  return { ...lock, owner: { session: ownSession, id: owner } };
}

function wholeFile({ ino, kind }: LockedFile, action: LockAction, owner = nobody): LockMessage {
  return { ino, kind, action, owner, type: "write", begin: 0n, end: lockEndMax, pid: 0 };
}

function hasCode(reason: unknown, code: ErrorCode): boolean {
  return reason instanceof CfsError && reason.code === code;
}

export class MountLocks {
  readonly #parts: MountLocksParts;
  readonly #table: LockTable = new LockTable();
  readonly #used: Map<string, UsedFile> = new Map();
  #kept: KeptLocks | null = null;

  constructor(parts: MountLocksParts) {
    this.#parts = parts;
  }

  /** Takes over the locks that are there. */
  keepIn(handOver: HandOver): void {
    this.#kept = new KeptLocks(handOver, { apply: (lock, isUnlock) => this.#apply(lock, isUnlock), held: () => this.claim() });
  }

  #apply(lock: FileLock, isUnlock: boolean): void {
    if (isUnlock) this.#table.unlock(ownLock(lock));
    else this.#table.note(ownLock(lock));
    this.#kept?.add(lock, isUnlock);
  }

  async lock(lock: FileLock, waits: boolean, wait?: VfsWait): Promise<void> {
    const used = this.#use(lock);
    if (this.#decides(used)) {
      if (this.#table.tryLock(ownLock(lock))) return this.#kept?.add(lock, false);
      if (!waits) throw new CfsError("AGAIN", `inode ${lock.ino} is locked by somebody else`);
      this.#giveBack(used, pauseTicks);
    }
    try {
      await this.#ask(used, { ...lock, action: waits ? "wait" : "try" }, wait);
    } catch (reason) {
      if (!hasCode(reason, "INTERRUPTED") || !this.#weakens(lock)) throw reason;
      // A server whose answer is lost may have let readers in, so the write lock may be gone.
      await this.#ask(used, { ...lock, action: "try" }).catch((refusal: unknown) => {
        throw hasCode(refusal, "AGAIN") ? reason : refusal;
      });
    }
  }

  /** Whether it changes a write lock of its owner to a read lock. */
  #weakens(lock: FileLock): boolean {
    const held = lock.type === "read" ? this.#table.heldOn(lock) : [];
    return held.some((one) => one.owner.id === lock.owner && one.type === "write" && overlaps(one, lock));
  }

  /**
   * The server has done what was asked. To be called in the turn of its reply, because a claim can
   * follow before any promise. The server may grant a lock before it confirms the change that has
   * made room for it, and just before an unlock.
   */
  answered(lock: LockMessage): void {
    if (lock.action === "try" || lock.action === "wait" || lock.action === "unlock") this.#apply(lock, lock.action === "unlock");
  }

  async unlock(lock: FileLock): Promise<void> {
    const used = this.#use(lock);
    const isLocal = this.#decides(used);
    this.#apply(lock, true);
    if (!isLocal) await this.#ask(used, { ...lock, action: "unlock" });
  }

  /** The pid is 0 for a process of another mount. */
  async test(lock: FileLock): Promise<FileLock | null> {
    if (this.#decides(this.#use(lock))) {
      const held = this.#table.conflict(ownLock(lock));
      return held === null ? null : { ...lock, type: held.type, begin: held.begin, end: held.end, pid: held.pid };
    }
    return this.#parts.test(lock);
  }

  async #ask(used: UsedFile, lock: LockMessage, wait?: VfsWait): Promise<void> {
    used.requestCount++;
    try {
      await this.#parts.ask(lock, wait);
    } finally {
      used.requestCount--;
    }
  }

  #use({ ino, kind }: LockedFile): UsedFile {
    const file = { ino, kind };
    let used = this.#used.get(fileKey(file));
    if (used === undefined) {
      used = { file, delegation: "none", ownersAtServer: null, requestCount: 0, callCount: 0, pauseTicks: 0 };
      this.#used.set(fileKey(file), used);
    }
    if (++used.callCount >= callsBeforeAsking && used.delegation === "none" && used.pauseTicks === 0) this.#askForDelegation(used);
    return used;
  }

  #askForDelegation(used: UsedFile): void {
    used.delegation = "asked";
    const granted = (): void => {
      const isVoid = used.delegation === "void";
      used.delegation = "granted";
      if (isVoid) this.#giveBack(used, pauseTicks);
    };
    const refused = (): void => {
      used.delegation = "none";
      used.pauseTicks = pauseTicks;
    };
    this.#parts.ask(wholeFile(used.file, "delegate")).then(granted, refused);
  }

  /** Whether the mount decides on this call by itself. */
  #decides(used: UsedFile): boolean {
    if (used.delegation !== "granted" || used.requestCount > 0) return false;
    if (!this.#parts.isLeased()) {
      this.#giveBack(used, 0);
      return false;
    }
    if (used.ownersAtServer !== null) return true;
    const held = this.#table.heldOn(used.file);
    if (held.length > heldMax) this.#giveBack(used, pauseTicks);
    else used.ownersAtServer = new Set(held.map(({ owner }) => owner.id));
    return used.ownersAtServer !== null;
  }

  /** Others wait until the last of these requests, so they see no step in between. */
  #giveBack(used: UsedFile, ticks: number): void {
    const { tell } = this.#parts;
    if (used.ownersAtServer !== null) {
      for (const owner of used.ownersAtServer) tell(wholeFile(used.file, "unlock", owner));
      for (const { owner, ...range } of this.#table.heldOn(used.file)) tell({ ...used.file, ...range, owner: owner.id, action: "try" });
    }
    tell(wholeFile(used.file, "giveBack"));
    this.#forgetDelegation(used);
    used.pauseTicks = ticks;
  }

  #forgetDelegation(used: UsedFile): void {
    used.delegation = used.delegation === "asked" || used.delegation === "void" ? "void" : "none";
    used.ownersAtServer = null;
  }

  /** Another mount waits for the delegation. */
  recalled(file: LockedFile): void {
    const used = this.#used.get(fileKey(file));
    if (used === undefined) this.#parts.tell(wholeFile(file, "giveBack"));
    else this.#giveBack(used, pauseTicks);
  }

  /** To be called about once a second. */
  tick(): void {
    for (const [key, used] of this.#used) {
      const isIdle = used.callCount === 0;
      used.callCount = 0;
      used.pauseTicks = Math.max(0, used.pauseTicks - 1);
      if (isIdle && used.delegation === "granted") this.#giveBack(used, 0);
      if (isIdle && used.delegation === "none" && used.requestCount === 0 && used.pauseTicks === 0) this.#used.delete(key);
    }
  }

  /** The claim on the next connection names all locks, and ends all delegations. */
  disconnected(within: (place: number) => boolean = () => true): void {
    for (const used of this.#used.values()) if (within(used.file.ino)) this.#forgetDelegation(used);
  }

  /** The session has ended, and its locks with it. */
  lost(): void {
    this.disconnected();
    this.#table.drop(ownSession);
  }

  /** Another mount has taken the locks on the file. Returns whether this one still had any. */
  lose(file: LockedFile): boolean {
    const wasHeld = this.#table.heldOn(file).length > 0;
    this.#table.takeFrom(ownSession, file);
    return wasHeld;
  }

  get lockedFiles(): LockedFile[] {
    return [...new Map([...this.#table.held()].map(({ ino, kind }) => [fileKey({ ino, kind }), { ino, kind }])).values()];
  }

  claim(): LockMessage[] {
    return [...this.#table.held()].map(({ owner, ...lock }) => ({ ...lock, owner: owner.id, action: "try" as const }));
  }
}
