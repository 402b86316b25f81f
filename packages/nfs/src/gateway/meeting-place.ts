/**
 * /.nfs-gateways of a cluster, where its gateways know of each other.
 *
 *     pnfs/ID        a running gateway with --pnfs (roster.ts)
 *     services/NAME  the clients that may reclaim (service.ts)
 *     attributes     the files with their locks (lock-reservation.ts)
 */
import { lockEndMax } from "@cfs/core";
import type { ClientId, FileLock, InodeNumber } from "@cfs/core";
import type { Remote } from "@cfs/vfs";
import type { ClusterFiles } from "../store/cluster-files.ts";

export interface MeetingPlace {
  readonly files: ClusterFiles;
  readonly folder: InodeNumber;
  readonly remote: Pick<Remote, "testLock"> & { readonly clientId: ClientId };
}

/** A lock that every other one of its kind excludes. No client has this owner. */
export function exclusiveLock(kind: FileLock["kind"], ino: InodeNumber): FileLock {
  return { kind, ino, type: "write", begin: 0n, end: lockEndMax, owner: "f".repeat(16), pid: 0 };
}
