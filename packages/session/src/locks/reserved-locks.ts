/**
 * Keeps the range locks of an NFS gateway for its successor. The clients of a gateway outlive its
 * session, and take their locks again through another one.
 *
 * Invariant: while the session of a reservation is away, or its locks are changing hands, no other
 * session gets a range lock on its files. All of this is in the first shard, so it also holds for a
 * new coordinator, whose tables lack the locks of a dead gateway.
 */
import { gatewayFolders, rootInode } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Name } from "@cfs/core";
import type { KvState } from "@cfs/namespace";
import { decodeReservation, reservationPrefix } from "../format/reservation-format.ts";
import type { Reservation } from "../format/reservation-format.ts";
import type { Delegations } from "./delegations.ts";
import type { LockTable } from "./lock-table.ts";

type FirstShard = Pick<KvState, "dirent" | "inode" | "xattr" | "session">;

export interface ReservedLocksParts {
  readonly sharing: { readonly locks: LockTable; readonly delegations: Delegations };
  readonly clock: Pick<Clock, "after" | "wallTime">;
}

const retryMs = 250;

/** `firstShard` is null on a node that does not serve it. Such a node has no range locks. */
export function honorReservations({ sharing, clock }: ReservedLocksParts, firstShard: () => FirstShard | null): void {
  let isRetrying = false;
  const retry = (): void => {
    isRetrying = false;
    sharing.locks.serveAll();
  };
  sharing.locks.isWithheld = (session, file) => {
    const state = file.kind === "range" ? firstShard() : null;
    // The holder of a delegation only reports the locks that it has.
    if (state === null || sharing.delegations.has(session, file)) return false;
    const heirs = heirsOf(state, file.ino, clock);
    if (heirs.length === 0 || heirs.includes(session)) return false;
    // No event marks the end of a reservation. This goes on only while a request waits.
    if (!isRetrying) clock.after(retryMs, retry);
    isRetrying = true;
    return true;
  };
}

/** The sessions for which the file is kept now. Several gateways can have had locks on it. */
function heirsOf(state: FirstShard, ino: InodeNumber, clock: ReservedLocksParts["clock"]): ClientId[] {
  const isAway = (session: ClientId): boolean => {
    const record = state.session(session);
    return record === null || (record.suspension ?? null) !== null;
  };
  return reservationsIn(state)
    .filter(({ session, isChangingHands, untilSec }) => (isChangingHands || isAway(session)) && clock.wallTime().sec < untilSec)
    .filter(({ files }) => files === "all" || files.includes(ino))
    .map(({ session }) => session);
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
