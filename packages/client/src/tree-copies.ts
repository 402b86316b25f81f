/** Clones, restores and gathering on a connection to a cluster: what the vfs needs from it. */
import { setImmediate } from "node:timers/promises";
import type { InodeNumber, Name } from "@cfs/core";
import { clone, gather, inodeIn, resolvePath, restore, viewSource } from "@cfs/vfs";
import type { ApplyOptions, ApplyResult, Caller, Gathered, GatherRequest } from "@cfs/vfs";
import type { ConnectedVfs } from "./connected-vfs.ts";

export type CopyListener = Pick<ApplyOptions, "signal" | "onProgress" | "onFilled">;

export interface SnapshotTop {
  readonly consistencyPoint: number;
  readonly inode: number;
}

const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: [] };

function optionsOf({ vfs, remote }: ConnectedVfs, listener: CopyListener): Omit<ApplyOptions, "source" | "caller"> {
  // The process may have been paused for longer than its leases last.
  return { ...listener, tree: vfs.liveTree, turn: () => setImmediate().then(() => remote.checkLeases()) };
}

/** Both paths begin at the root. The source may lead through `.snapshots/NAME`. */
export async function clonePath(
  connected: ConnectedVfs,
  request: { readonly source: readonly Name[]; readonly target: readonly Name[]; readonly caller: Caller },
  listener: CopyListener,
): Promise<ApplyResult> {
  const { vfs, remote } = connected;
  const { caller } = request;
  remote.checkLeases();
  // The kernel may hold bytes of the source.
  await remote.onFlush();
  const { source, inode } = await resolvePath(vfs.liveTree, request.source, caller, remote);
  return clone({ ...optionsOf(connected, listener), source, caller }, inode, request.target);
}

/** `place`: the path of a new directory, or what to do before the directory changes in place. */
export async function restoreSnapshot(
  connected: ConnectedVfs,
  snapshot: SnapshotTop,
  place: { readonly to: readonly Name[] } | { readonly keepPresent: Parameters<typeof restore>[2]; readonly fileName?: Name | undefined },
  listener: CopyListener,
): Promise<ApplyResult> {
  const source = viewSource(connected.vfs.liveTree, connected.remote, snapshot.consistencyPoint);
  const options = { ...optionsOf(connected, listener), source, caller: superuser };
  const from = await inodeIn(source, snapshot.inode as InodeNumber);
  return "to" in place ? clone(options, from, place.to) : restore(options, from, place.keepPresent, place.fileName);
}

export function gatherPath(connected: ConnectedVfs, request: GatherRequest, signal: AbortSignal): Promise<Gathered> {
  const { vfs, remote } = connected;
  return gather(
    {
      vfs,
      remote,
      shardCount: remote.placement.shardCount,
      nowMs: Date.now,
      purge: (after) => remote.askTrash({ action: "purge", caller: superuser, path: "", parent: after.parent, after }),
    },
    { ...optionsOf(connected, { signal, onProgress: () => undefined }), source: vfs.liveTree, caller: superuser },
    request,
  );
}
