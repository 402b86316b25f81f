/**
 * Has the entry count of a directory checked before a command removes it (entry-witness.ts in
 * namespace). A directory in another shard is checked when the transaction reads it.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { confirmEntries, confirmEntriesEarly, shardOf, witnessedEntriesMax } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { ShardLog, ShardLogs } from "./ports.ts";

function removedBy({ list }: ShardLogs, command: ClientCommand): { readonly log: ShardLog; readonly ino: InodeNumber } | null {
  if (command.type !== "rename" && (command.type !== "unlink" || !command.directory)) return null;
  const [parent, name] = command.type === "rename" ? [command.newParent, command.newName] : [command.parent, command.name];
  const log = list[shardOf(parent, list.length)];
  const dirent = log?.state.dirent(parent, name);
  return log && dirent?.kind === "directory" && list[shardOf(dirent.ino, list.length)] === log ? { log, ino: dirent.ino } : null;
}

/** When the command arrives. A wait for each one in turn would split the batches of `rm -r`. */
export function confirmRemovalEarly(shards: ShardLogs, command: ClientCommand): Promise<void> | null {
  return unlessDamaged(() => {
    const removed = removedBy(shards, command);
    return removed && confirmEntriesEarly(removed.log.state, removed.ino);
  });
}

/** Null if the command may go. `allApplied` waits for the commands before it. */
export function confirmRemoval(shards: ShardLogs, command: ClientCommand, allApplied: () => Promise<void>): Promise<void> | null {
  return unlessDamaged(() => {
    const { log, ino } = removedBy(shards, command) ?? {};
    if (log === undefined || ino === undefined) return null;
    if ((log.state.inode(ino)?.entryCount ?? 0) <= witnessedEntriesMax) return confirmEntries(log, ino, allApplied);
    return allApplied().then(() => confirmEntries(log, ino) ?? undefined);
  });
}

function unlessDamaged(look: () => Promise<void> | null): Promise<void> | null {
  try {
    return look();
  } catch (reason) {
    // The command meets the same record, and reports it.
    if (reason instanceof CfsError) return null;
    throw reason;
  }
}
