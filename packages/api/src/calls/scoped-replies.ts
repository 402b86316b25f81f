/** Cuts lists down to what lies in the scope of a caller who manages one directory. */
import type { QuotaListReply, SnapshotListReply, TrashReply } from "../generated/messages.ts";
import type { Scope } from "./definition.ts";

/** The records of the scope, with the paths to show. */
export async function within<One extends Parameters<Scope["find"]>[0]>(scope: Scope, records: readonly One[]): Promise<One[]> {
  const found: One[] = [];
  for (const record of records) {
    const path = await scope.find(record);
    if (path !== null) found.push({ ...record, path });
  }
  return found;
}

export async function scopedQuotas(reply: QuotaListReply, scope: Scope): Promise<QuotaListReply> {
  const ofDirectories = reply.quotas.filter(({ kind }) => kind === "directory").map((quota) => ({ ...quota, inode: quota.id }));
  return { ...reply, quotas: (await within(scope, ofDirectories)).map(({ inode: _inode, ...quota }) => quota) };
}

export async function scopedSnapshots(reply: SnapshotListReply, scope: Scope): Promise<SnapshotListReply> {
  const snapshots = await within(scope, reply.snapshots);
  return { isCurrent: reply.isCurrent, snapshots, heldBytes: snapshots.reduce((sum, { ownBytes }) => sum + ownBytes, 0) };
}

/** The servers have sums only for the whole cluster. */
export async function scopedTrash({ directories }: TrashReply, scope: Scope): Promise<TrashReply> {
  return { directories: await within(scope, directories), entryCount: 0, heldBytes: 0, lacksSums: true };
}
