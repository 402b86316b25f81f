/**
 * Who may call a mount, and as whom.
 *
 * Invariant: a call gets no further than the same user gets through the kernel. So the rules here
 * are those of FUSE (`allow_other`), of the path to the mount point, and of the machine's grants.
 */
import { stat } from "node:fs/promises";
import type { Socket } from "node:net";
import { dirname } from "node:path";
import { CfsError, mayActAs, nobodyId } from "@cfs/core";
import type { IdRange } from "@cfs/core";
import { descriptorCalls } from "@cfs/native";
import type { MountCall } from "./mount-call.ts";

export interface Peer {
  readonly uid: number;
  readonly gid: number;
  readonly groups: readonly number[];
}

export interface CallAccess {
  readonly mountpoint: string;
  readonly ownerUid: number;
  readonly allowsOthers: boolean;
  /** The owner and the group that the mount shows for all files. */
  readonly uid: number | null;
  readonly gid: number | null;
  /** The users and groups that the machine may act as. Null: all. */
  readonly ids: IdRange | null;
}

/** The other end of a Unix socket, as the kernel saw it when the connection was made. */
export function peerOf(socket: Socket): Peer | null {
  const fd = (socket as unknown as { _handle: { fd: number } | null })._handle?.fd ?? -1;
  const [uid, gid, ...groups] = descriptorCalls().fdPeerIds(fd);
  return uid === undefined || gid === undefined ? null : { uid, gid, groups };
}

export async function callerOf(peer: Peer, access: CallAccess): Promise<MountCall["caller"]> {
  const { mountpoint, ownerUid, ids } = access;
  if (peer.uid !== ownerUid && !access.allowsOthers) {
    throw new CfsError("ACCESS_DENIED", `only user ${ownerUid} may use ${mountpoint}`, {
      details: { next: "run the command as that user, or mount with --allow-other" },
    });
  }
  // All callers act as the user that is shown, and the kernel would judge others as strangers.
  if (access.uid !== null && peer.uid !== access.uid && peer.uid !== 0 && peer.uid !== ownerUid)
    throw new CfsError("ACCESS_DENIED", `all files in ${mountpoint} belong to user ${access.uid}`);
  if (peer.uid !== 0 && peer.uid !== ownerUid) await mustReach(peer, mountpoint);
  const isGranted = (id: number): boolean => ids === null || mayActAs(ids, id);
  const stored = (id: number): number => (isGranted(id) ? id : nobodyId);
  const uid = access.uid ?? peer.uid;
  return { uid: stored(uid), gid: stored(access.gid ?? peer.gid), pid: 0, groups: isGranted(uid) ? peer.groups.filter(isGranted) : [] };
}

/** A mount point in a closed directory is closed too. Only modes count here, and no ACLs. */
async function mustReach(peer: Peer, mountpoint: string): Promise<void> {
  for (let path = mountpoint; path !== "/";) {
    path = dirname(path);
    const { uid, gid, mode } = await stat(path);
    const shift = uid === peer.uid ? 6 : gid === peer.gid || peer.groups.includes(gid) ? 3 : 0;
    if (((mode >> shift) & 1) === 0) throw new CfsError("ACCESS_DENIED", `user ${peer.uid} may not enter a directory above ${mountpoint}`);
  }
}
