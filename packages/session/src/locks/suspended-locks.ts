/**
 * The locks of suspended sessions. They stay until another session asks for a lock that they
 * exclude. Then the suspended session loses all its locks on that file.
 *
 * Invariant: the log names the file before the other session gets its lock. So a mount never trusts
 * a lock that another one has had meanwhile, also after a restart of the server.
 * Source: the courteous server of RFC 8881, section 8.4.3.
 */
import type { ClientId } from "@cfs/core";
import type { Suspension } from "@cfs/namespace";
import type { Delegations } from "./delegations.ts";
import { fileKey, parseKey } from "./lock-table.ts";
import type { LockedFile, LockRequest, LockTable } from "./lock-table.ts";

export type TakenLocks = Suspension["takenLocks"];

interface Suspended {
  /** It has named its locks since its suspension, and keeps them. */
  isBack: boolean;
  /** The shards that it has not claimed. There any lock may exclude one of its own. */
  readonly unknown: Set<number>;
  /** By `fileKey`. It outlasts a claim, because the answer to that can get lost. */
  taken: Set<string> | "all";
}

/** The log keeps so many files for one session. Beyond that, all its locks count as taken. */
export const takenLocksMax = 256;

export class SuspendedLocks {
  readonly #locks: LockTable;
  readonly #delegations: Delegations;
  readonly #shardOf: (ino: number) => number;
  readonly #sessions: Map<ClientId, Suspended> = new Map();
  /** By file, while the log gets its entry: the requests that wait for that, in their order. */
  readonly #waiting: Map<string, (() => void)[]> = new Map();
  /** Calls `done` when the log says that these sessions have lost their locks on the file. */
  record: (sessions: readonly ClientId[], file: LockedFile, done: () => void) => void = (_sessions, _file, done) => done();

  constructor(locks: LockTable, delegations: Delegations, shardOf: (ino: number) => number) {
    this.#shardOf = shardOf;
    this.#locks = locks;
    this.#delegations = delegations;
  }

  /** `taken` is what the log says. Those who wait for a lock of the session get it now. */
  suspend(session: ClientId, unclaimed: readonly number[], taken: TakenLocks): void {
    const unknown = new Set([...unclaimed, ...this.unknownShardsOf(session)]);
    this.#sessions.set(session, { isBack: false, unknown, taken: taken === "all" ? taken : new Set(taken.map(fileKey)) });
    for (const file of [...this.#locks.blockedBy(session), ...this.#delegations.blockedBy(session)])
      this.#inTurn(file, () => this.#take([session], file));
  }

  /**
   * Runs `work` when no suspended session stands in the way. Requests for one file keep their
   * order.
   */
  whenFree(request: LockRequest, isUnlock: boolean, work: () => void): void {
    if (this.#sessions.size === 0 && this.#waiting.size === 0) return work();
    this.#inTurn(request, () => {
      const inTheWay = isUnlock ? [] : [...this.#sessions.keys()].filter((session) => this.#blocks(session, request));
      if (inTheWay.length === 0) return work();
      this.#take(inTheWay, request);
      this.whenFree(request, isUnlock, work);
    });
  }

  /** A suspended session may have locks on the file that the tables lack. */
  mayHaveLocks(file: LockedFile): boolean {
    return [...this.#sessions.values()].some((suspended) => suspended.unknown.has(this.#shardOf(file.ino)) && !isTaken(suspended, file));
  }

  #blocks(session: ClientId, request: LockRequest): boolean {
    const suspended = this.#sessions.get(session) as Suspended;
    if (suspended.unknown.has(this.#shardOf(request.ino))) return !isTaken(suspended, request);
    return !suspended.isBack && (this.#delegations.has(session, request) || this.#locks.blocks(session, request));
  }

  #inTurn(file: LockedFile, work: () => void): void {
    const waiting = this.#waiting.get(fileKey(file));
    if (waiting === undefined) work();
    else waiting.push(work);
  }

  #take(sessions: readonly ClientId[], { ino, kind }: LockedFile): void {
    const [file, waiting] = [{ ino, kind }, [] as (() => void)[]];
    this.#waiting.set(fileKey(file), waiting);
    this.record(sessions, file, () => {
      this.#waiting.delete(fileKey(file));
      for (const session of sessions) this.#takeFrom(session, file);
      for (const work of waiting) this.#inTurn(file, work);
    });
  }

  #takeFrom(session: ClientId, file: LockedFile): void {
    const suspended = this.#sessions.get(session);
    // It has come back while the log got the entry.
    if (suspended === undefined || suspended.isBack) return;
    if (suspended.taken !== "all" && suspended.taken.add(fileKey(file)).size > takenLocksMax) suspended.taken = "all";
    this.#locks.takeFrom(session, file);
    this.#delegations.giveBack(session, file);
  }

  /** The session names its locks. Returns where it has lost them. */
  claim(session: ClientId, isResuming: boolean): TakenLocks {
    const suspended = this.#sessions.get(session);
    if (suspended === undefined || !isResuming) {
      this.drop(session);
      return [];
    }
    suspended.isBack = true;
    suspended.unknown.clear();
    return suspended.taken === "all" ? "all" : [...suspended.taken].map(parseKey);
  }

  /** The session was suspended, and has not named its locks here since. */
  isAway(session: ClientId): boolean {
    return this.#sessions.get(session)?.isBack === false;
  }

  unknownShardsOf(session: ClientId): number[] {
    return [...(this.#sessions.get(session)?.unknown ?? [])];
  }

  giveShard(shard: number): void {
    for (const { unknown } of this.#sessions.values()) unknown.delete(shard);
  }

  get away(): ClientId[] {
    return [...this.#sessions.keys()].filter((session) => this.isAway(session));
  }

  drop(session: ClientId): void {
    this.#sessions.delete(session);
  }
}

function isTaken({ taken }: Suspended, file: LockedFile): boolean {
  return taken === "all" || taken.has(fileKey(file));
}
