/**
 * Which session decides on the locks of a file by itself. Pure.
 *
 * While a session has the delegation, the lock table may be wrong about the file. The session
 * corrects it before it gives the delegation back (client/mount-locks.ts).
 * Invariant: no other session gets or tests a lock before that. Requests keep their order.
 * Source: RFC 8881, section 10.4.2.
 */
import type { ClientId } from "@cfs/core";
import { fileKey, parseKey } from "./lock-table.ts";
import type { LockedFile } from "./lock-table.ts";

interface Delegation {
  readonly session: ClientId;
  readonly waiting: (() => void)[];
}

export class Delegations {
  readonly #byFile: Map<string, Delegation> = new Map();
  /** The session is asked to give the delegation back. */
  onRecall: (session: ClientId, file: LockedFile) => void = () => undefined;

  /** Returns false if another session has the delegation, or waits for it to end. */
  grant(session: ClientId, file: LockedFile): boolean {
    const known = this.#byFile.get(fileKey(file));
    if (known !== undefined) return known.session === session && known.waiting.length === 0;
    this.#byFile.set(fileKey(file), { session, waiting: [] });
    return true;
  }

  holderOf(file: LockedFile): ClientId | null {
    return this.#byFile.get(fileKey(file))?.session ?? null;
  }

  /** Runs a request of the session at once, or when no other session has the delegation. */
  whenOwn(session: ClientId, file: LockedFile, work: () => void): void {
    const delegation = this.#byFile.get(fileKey(file));
    if (delegation === undefined || delegation.session === session) return work();
    if (delegation.waiting.push(work) === 1) this.onRecall(delegation.session, file);
  }

  /**
   * Runs an unlock after the requests that wait. It recalls nothing: only the holder has locks on
   * the file, and a suspended holder would never answer.
   */
  inOrder(session: ClientId, file: LockedFile, work: () => void): void {
    const waiting = this.#byFile.get(fileKey(file))?.waiting ?? [];
    if (waiting.length === 0 || this.has(session, file)) work();
    else waiting.push(work);
  }

  /** Does nothing if the session does not have the delegation. */
  giveBack(session: ClientId, file: LockedFile): void {
    this.#end(session, fileKey(file));
  }

  /** The session has ended, or has named all its locks in a claim. */
  drop(session: ClientId, within: (ino: number) => boolean = () => true): void {
    for (const key of [...this.#byFile.keys()]) if (within(parseKey(key).ino)) this.#end(session, key);
  }

  get all(): (LockedFile & { readonly session: ClientId })[] {
    return [...this.#byFile].map(([key, { session }]) => ({ ...parseKey(key), session }));
  }

  /** Forgets these files with their requests, and returns their delegations. */
  extract(within: (ino: number) => boolean): Delegations["all"] {
    return this.all.filter((file) => within(file.ino) && this.#byFile.delete(fileKey(file)));
  }

  #end(session: ClientId, key: string): void {
    const delegation = this.#byFile.get(key);
    if (delegation?.session !== session) return;
    this.#byFile.delete(key);
    for (const work of delegation.waiting) work();
  }

  has(session: ClientId, file: LockedFile): boolean {
    return this.#byFile.get(fileKey(file))?.session === session;
  }

  /** The files on which a request waits until the session gives its delegation back. */
  blockedBy(session: ClientId): LockedFile[] {
    const blocked = [...this.#byFile].filter(([, delegation]) => delegation.session === session && delegation.waiting.length > 0);
    return blocked.map(([key]) => parseKey(key));
  }

  isWaitedFor(session: ClientId): boolean {
    return this.blockedBy(session).length > 0;
  }
}
