/**
 * Keeps the range locks of an NFS gateway for its successor. The clients of a gateway outlive its
 * session, and take their locks again through another one.
 *
 * Invariant: while the session of a reservation is away, or its locks are changing hands, no other
 * session gets a range lock on its files. All of this is in the first shard, so it also holds for a
 * new coordinator, whose tables lack the locks of a dead gateway. The other nodes get a copy
 * (engine: spread-reservations.ts).
 */
import { gatewayFolders, rootInode } from "@cfs/core";
import type { ClientId, Clock, Name } from "@cfs/core";
import type { KvState } from "@cfs/namespace";
import { decodeReservation, reservationPrefix } from "../format/reservation-format.ts";
import type { Reservation } from "../format/reservation-format.ts";
import type { LockMessage } from "../format/lease-format.ts";
import type { Delegations } from "./delegations.ts";
import type { LockTable } from "./lock-table.ts";

type FirstShard = Pick<KvState, "dirent" | "inode" | "xattr" | "session">;

export interface ReservedLocksParts {
  readonly sharing: { readonly locks: LockTable; readonly delegations: Delegations; readonly reservations: Reservations };
  readonly clock: Pick<Clock, "after" | "wallTime">;
}

const retryMs = 250;

/** What a node knows of the reservations. */
export class Reservations {
  /** Shards that the node has taken since its last copy, with the range requests that wait. */
  readonly #unsure = new Map<number, (() => void)[]>();
  /** On the coordinator: sessions of dead processes, which are back only to end (replay.ts). */
  readonly replayed: Set<ClientId> = new Set();
  copy: readonly Reservation[] = [];
  /** Those that keep others out now. */
  binding: () => readonly Reservation[] = () => this.copy;
  /** Resolves when all nodes have them. Null in a store without a cluster. */
  spread: (() => Promise<unknown>) | null = null;

  get needsNews(): boolean {
    return this.#unsure.size + this.copy.length > 0;
  }

  /** The claim of a replay names no locks, so all nodes must know before it is welcomed. */
  async noteReplay(session: ClientId): Promise<void> {
    this.replayed.add(session);
    if (this.binding().some((reservation) => reservation.session === session)) await this.spread?.();
  }

  takeShard(shard: number): void {
    this.#unsure.set(shard, []);
  }

  giveShard(shard: number): void {
    this.#unsure.delete(shard);
  }

  /** Null if a range request of the shard need not wait. */
  queueOf(shard: number): (() => void)[] | null {
    return this.#unsure.get(shard) ?? null;
  }

  learn(binding: readonly Reservation[]): void {
    const waiting = [...this.#unsure.values()].flat();
    this.copy = binding;
    this.#unsure.clear();
    for (const work of waiting) work();
  }
}

/** A gateway tests a lock on the folder after a change. The answer waits until all nodes know. */
export function asksToSpread({ action, kind, ino }: LockMessage, state: FirstShard | undefined): boolean {
  return action === "test" && kind === "range" && state?.dirent(rootInode, gatewayFolders.nfsGateways as Name)?.ino === ino;
}

/** `firstShard` is null on a node that does not serve it. */
export function honorReservations({ sharing, clock }: ReservedLocksParts, firstShard: () => FirstShard | null): void {
  let isRetrying = false;
  const retry = (): void => {
    isRetrying = false;
    sharing.locks.serveAll();
  };
  const { reservations } = sharing;
  reservations.binding = () => {
    const state = firstShard();
    if (state !== null)
      reservations.copy = bindingIn(state, reservations.replayed).filter(({ untilSec }) => clock.wallTime().sec < untilSec);
    return reservations.copy;
  };
  sharing.locks.isWithheld = (session, file) => {
    // The holder of a delegation only reports the locks that it has.
    if (file.kind !== "range" || sharing.delegations.has(session, file)) return false;
    // Several gateways can have had locks on the file.
    const heirs = reservations.binding().filter(({ files }) => files === "all" || files.includes(file.ino));
    if (heirs.length === 0 || heirs.some((heir) => heir.session === session)) return false;
    // No event marks the end of a reservation. This goes on only while a request waits.
    if (!isRetrying) clock.after(retryMs, retry);
    isRetrying = true;
    return true;
  };
}

function bindingIn(state: FirstShard, replayed: ReadonlySet<ClientId>): Reservation[] {
  const isAway = (session: ClientId): boolean => {
    const record = state.session(session);
    return record === null || (record.suspension ?? null) !== null || replayed.has(session);
  };
  return reservationsIn(state).filter(({ session, isChangingHands }) => isChangingHands || isAway(session));
}

function reservationsIn(state: FirstShard): Reservation[] {
  const entry = state.dirent(rootInode, gatewayFolders.nfsGateways as Name);
  const folder = entry && state.inode(entry.ino);
  if (folder === null) return [];
  return folder.xattrNames.flatMap((name) => {
    const value = name.startsWith(reservationPrefix) ? state.xattr(folder.ino, name) : null;
    return (value && decodeReservation(value)) ?? [];
  });
}
