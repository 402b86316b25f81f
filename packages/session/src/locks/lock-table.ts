/**
 * The locks on files that all mounts see: fcntl(2) byte ranges of processes and of open files, and
 * flock(2). Pure.
 *
 * Both kinds are tables of their own, as on a local file system; flock locks the whole range. An
 * owner is one number of the kernel of one mount: a process for fcntl, an open file for flock and
 * F_OFD_SETLK. Who has to wait is served in the order of the requests, and is refused with DEADLOCK
 * when its wait would close a circle of owners that wait for each other.
 */
import { assert, CfsError, lockEndMax, overlaps, withRange } from "@cfs/core";
import type { ClientId, InodeNumber, LockedRange, LockType } from "@cfs/core";

export type LockKind = "range" | "whole";

export interface LockOwner {
  readonly session: ClientId;
  /** As the kernel of that mount names it, 16 hex digits. */
  readonly id: string;
}

export interface LockRequest extends LockedRange {
  readonly ino: InodeNumber;
  readonly kind: LockKind;
  readonly owner: LockOwner;
}

export type LockedFile = Pick<LockRequest, "ino" | "kind">;

export interface HeldLock extends LockedRange {
  readonly owner: LockOwner;
}

interface Waiting {
  readonly request: LockRequest;
  readonly granted: () => void;
}

interface Owned {
  readonly owner: LockOwner;
  ranges: LockedRange[];
  /** New with each change that can take a range away. */
  stamp: number;
}

interface FileLocks {
  /** By owner. */
  readonly owned: Map<string, Owned>;
  readonly queue: Waiting[];
}

export function keyOf({ session, id }: LockOwner): string {
  return `${session} ${id}`;
}

const nobody: LockOwner = { session: "" as ClientId, id: "" };
const withheld: HeldLock = { type: "write", begin: 0n, end: lockEndMax, pid: 0, owner: nobody };

export class LockTable {
  readonly #files: Map<string, FileLocks> = new Map();
  #lastStamp = 0;
  /** The session gets no lock on the file for now. Call `serveAll` when that may have ended. */
  isWithheld: (session: ClientId, file: LockedFile) => boolean = () => false;
  /** The session that has the delegation of the file. This table may then be wrong about it. */
  delegateOf: (file: LockedFile) => ClientId | null = () => null;

  /** The first lock of somebody else that stands in the way (F_GETLK); null when there is none. */
  conflict(request: LockRequest): HeldLock | null {
    if (this.isWithheld(request.owner.session, request)) return withheld;
    const file = this.#files.get(fileKey(request));
    return file === undefined ? null : conflictIn(file, request);
  }

  /** The sessions with a lock that stands in the way. */
  holdersAgainst(request: LockRequest): ClientId[] {
    const held = this.heldOn(request).filter((lock) => keyOf(lock.owner) !== keyOf(request.owner) && stands(lock, lock.type, request));
    return [...new Set(held.map(({ owner }) => owner.session))];
  }

  /** Their owners. One that has the same stamp later has stood in the way all the time. */
  ownersAgainst(request: LockRequest): readonly Pick<Owned, "owner" | "stamp">[] {
    const file = this.#files.get(fileKey(request));
    return file === undefined ? [] : holdersAgainst(file, request).map((key) => file.owned.get(key) as Owned);
  }

  /** Takes the lock when nobody stands in the way. */
  tryLock(request: LockRequest): boolean {
    if (this.conflict(request) !== null) return false;
    const file = this.#file(request);
    this.#grant(file, request);
    // A change from write to read lets readers in.
    if (file.queue.length > 0) this.#serve(file, request);
    return true;
  }

  /**
   * Records a lock that its session has had all along, and serves nobody. A write lock may overlap
   * read locks of any session, until its owner has sent a change from write to read again.
   */
  restore(lock: LockRequest): void {
    if (lock.type === "read" || !isWrittenByOthers(this.#file(lock), lock)) this.note(lock);
  }

  /** Records a lock that another table has granted. It ignores conflicts. */
  note(request: LockRequest): void {
    this.#set(this.#file(request), request);
  }

  /**
   * Calls `granted` when the lock is held. Throws DEADLOCK. The result takes the wait back; it does
   * nothing once the lock is held.
   */
  lock(request: LockRequest, granted: () => void): () => void {
    if (this.tryLock(request)) {
      granted();
      return () => undefined;
    }
    const file = this.#file(request);
    if (request.kind === "range" && this.#closesCircle(file, request)) {
      throw new CfsError("DEADLOCK", `waiting for a lock on inode ${request.ino} would never end: its holder waits for this process`);
    }
    const waiting = { request, granted };
    file.queue.push(waiting);
    return () => {
      const at = file.queue.indexOf(waiting);
      if (at < 0) return;
      file.queue.splice(at, 1);
      this.#serve(file, request);
    };
  }

  unlock(request: Pick<LockRequest, "ino" | "kind" | "owner" | "begin" | "end">): void {
    const file = this.#files.get(fileKey(request));
    const owned = file?.owned.get(keyOf(request.owner));
    if (file === undefined || owned === undefined) return;
    owned.ranges = withRange(owned.ranges, request, null);
    owned.stamp = ++this.#lastStamp;
    if (owned.ranges.length === 0) file.owned.delete(keyOf(request.owner));
    this.#serve(file, request);
  }

  /**
   * A session came back and names what it has. What it had beside that goes: it gave that up while
   * it was away.
   */
  claim(session: ClientId, locks: readonly LockRequest[], within?: (ino: InodeNumber) => boolean): void {
    this.#replace(session, locks, within);
  }

  /** Forgets these files with their requests, and returns their locks. */
  extract(within: (ino: InodeNumber) => boolean): LockRequest[] {
    const found = [...this.held()].filter(({ ino }) => within(ino));
    for (const [key, { queue }] of this.#files) if (within(parseKey(key).ino) && this.#files.delete(key)) queue.length = 0;
    return found;
  }

  /** The session has ended: its locks go, and nobody of it waits any more. */
  drop(session: ClientId): void {
    this.#replace(session, []);
  }

  #replace(session: ClientId, locks: readonly LockRequest[], within: (ino: InodeNumber) => boolean = () => true): void {
    const changed = [...this.#files].filter(([key, file]) => within(parseKey(key).ino) && removeFrom(file, session));
    // Nobody is served before all are back.
    for (const lock of locks) this.restore(lock);
    for (const [key, file] of changed) this.#serve(file, parseKey(key));
  }

  /** The session loses all its locks on the file. */
  takeFrom(session: ClientId, where: LockedFile): void {
    const file = this.#files.get(fileKey(where));
    if (file !== undefined && removeFrom(file, session)) this.#serve(file, where);
  }

  /** Whether a lock of the session excludes the request. */
  blocks(session: ClientId, request: LockRequest): boolean {
    const owned = this.#files.get(fileKey(request))?.owned.values() ?? [];
    return [...owned].some(({ owner, ranges }) => owner.session === session && ranges.some((one) => stands(one, one.type, request)));
  }

  /** The files on which a request waits for a lock of the session. */
  blockedBy(session: ClientId): LockedFile[] {
    const blocked = [...this.#files].filter(([, { queue }]) => queue.some(({ request }) => this.blocks(session, request)));
    return blocked.map(([key]) => parseKey(key));
  }

  hasAny(session: ClientId): boolean {
    return [...this.#files.values()].some(({ owned }) => [...owned.values()].some(({ owner }) => owner.session === session));
  }

  /** Somebody waits for a lock of the session. */
  isWaitedFor(session: ClientId): boolean {
    return [...this.#files.values()].some(
      ({ owned, queue }) =>
        queue.some(({ request }) => request.owner.session !== session) &&
        [...owned.values()].some(({ owner }) => owner.session === session),
    );
  }

  /** Locks that sessions hold, for people and for handing them over. */
  *held(): Generator<HeldLock & { readonly ino: InodeNumber; readonly kind: LockKind }> {
    for (const [key, { owned }] of this.#files) {
      for (const { owner, ranges } of owned.values()) for (const range of ranges) yield { ...parseKey(key), ...range, owner };
    }
  }

  heldOn(file: LockedFile): HeldLock[] {
    const owned = this.#files.get(fileKey(file))?.owned.values() ?? [];
    return [...owned].flatMap(({ owner, ranges }) => ranges.map((range) => ({ ...range, owner })));
  }

  /** No other session has a lock on the file, and nobody waits for one. */
  isOnlyUser(session: ClientId, file: LockedFile): boolean {
    const locks = this.#files.get(fileKey(file));
    return locks === undefined || (locks.queue.length === 0 && [...locks.owned.values()].every(({ owner }) => owner.session === session));
  }

  serveAll(): void {
    for (const [key, file] of this.#files) if (file.queue.length > 0) this.#serve(file, parseKey(key));
  }

  /** It checks the grant apart from `conflict`, which has decided on it, and in less time. */
  #grant(file: FileLocks, request: LockRequest): void {
    const { session, id } = request.owner;
    assert((this.delegateOf(request) ?? session) === session, "no lock is granted while another session has the delegation");
    for (const { owner, ranges } of file.owned.values())
      assert(
        (owner.session === session && owner.id === id) || leavesFree(ranges, request),
        "a granted lock conflicts with no lock that is held",
      );
    this.#set(file, request);
  }

  #set(file: FileLocks, { owner, begin, end, type, pid }: LockRequest): void {
    const key = keyOf(owner);
    const [ranges, added] = [file.owned.get(key)?.ranges ?? [], { begin, end, type, pid }];
    const last = ranges.at(-1);
    // A claim names its ranges in order. Sorting them again for each one would stall the server.
    if (last !== undefined && last.end + 1n < begin) ranges.push(added);
    else file.owned.set(key, { owner, ranges: withRange(ranges, added, added), stamp: ++this.#lastStamp });
  }

  /**
   * Whoever can have its lock now gets it, the first one first. A change from write to read may
   * free others, so all are looked at.
   */
  #serve(file: FileLocks, where: LockedFile): void {
    for (let at = 0; at < file.queue.length;) {
      const { request, granted } = file.queue[at] as Waiting;
      if (this.conflict(request) !== null) {
        at++;
        continue;
      }
      file.queue.splice(at, 1);
      this.#grant(file, request);
      granted();
      at = 0;
    }
    if (file.owned.size === 0 && file.queue.length === 0) this.#files.delete(fileKey(where));
  }

  /** Follows who waits for whom, over all files. */
  #closesCircle(file: FileLocks, request: LockRequest): boolean {
    const waits = new Map<string, { readonly file: FileLocks; readonly request: LockRequest }[]>();
    for (const other of this.#files.values()) {
      for (const { request: waiting } of other.queue) {
        if (waiting.kind !== "range") continue;
        const key = keyOf(waiting.owner);
        waits.set(key, [...(waits.get(key) ?? []), { file: other, request: waiting }]);
      }
    }
    const own = keyOf(request.owner);
    const seen = new Set<string>();
    const next = [{ file, request }];
    for (let wait = next.pop(); wait !== undefined; wait = next.pop()) {
      for (const holder of holdersAgainst(wait.file, wait.request)) {
        if (holder === own) return true;
        if (seen.has(holder)) continue;
        seen.add(holder);
        next.push(...(waits.get(holder) ?? []));
      }
    }
    return false;
  }

  #file(where: LockedFile): FileLocks {
    const key = fileKey(where);
    let file = this.#files.get(key);
    if (file === undefined) this.#files.set(key, (file = { owned: new Map(), queue: [] }));
    return file;
  }
}

export function fileKey({ ino, kind }: LockedFile): string {
  return `${kind} ${ino}`;
}

export function parseKey(key: string): LockedFile {
  const [kind, ino] = key.split(" ");
  return { kind: kind as LockKind, ino: Number(ino) as InodeNumber };
}

/** False when the session had nothing there. */
function removeFrom(file: FileLocks, session: ClientId): boolean {
  const keys = [...file.owned].filter(([, { owner }]) => owner.session === session).map(([key]) => key);
  for (const key of keys) file.owned.delete(key);
  const rest = file.queue.filter(({ request }) => request.owner.session !== session);
  const removedCount = file.queue.length - rest.length;
  file.queue.splice(0, file.queue.length, ...rest);
  return keys.length + removedCount > 0;
}

function stands(range: LockedRange, type: LockType, request: LockRequest): boolean {
  return overlaps(range, request) && (type === "write" || request.type === "write");
}

/** The ranges of one owner are sorted, and do not overlap. */
function leavesFree(ranges: readonly LockedRange[], { begin, end, type }: LockedRange): boolean {
  let [at, high] = [0, ranges.length];
  while (at < high) {
    const middle = (at + high) >>> 1;
    if ((ranges[middle] as LockedRange).end < begin) at = middle + 1;
    else high = middle;
  }
  for (let range = ranges[at]; range !== undefined && range.begin <= end; range = ranges[++at])
    if (range.end >= begin && (type === "write" || range.type === "write")) return false;
  return true;
}

function conflictIn({ owned }: FileLocks, request: LockRequest): HeldLock | null {
  const own = keyOf(request.owner);
  for (const [key, { owner, ranges }] of owned) {
    if (key === own) continue;
    const range = ranges.find((one) => stands(one, one.type, request));
    if (range !== undefined) return { ...range, owner };
  }
  return null;
}

function isWrittenByOthers({ owned }: FileLocks, request: LockRequest): boolean {
  for (const { owner, ranges } of owned.values())
    if (owner.session !== request.owner.session && ranges.some((one) => one.type === "write" && overlaps(one, request))) return true;
  return false;
}

function holdersAgainst({ owned }: FileLocks, request: LockRequest): string[] {
  const own = keyOf(request.owner);
  return [...owned].filter(([key, { ranges }]) => key !== own && ranges.some((one) => stands(one, one.type, request))).map(([key]) => key);
}
