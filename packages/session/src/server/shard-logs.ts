/** Finds the shard of an inode. */
import { CfsError, shardKeyCount } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { ClientCommand, Inode, KvState } from "@cfs/namespace";
import type { ShardLog, ShardLogs } from "./ports.ts";

/** Null when another node serves it. */
export function findLog<Log>({ list }: Pick<ShardLogs<Log>, "list">, ino: InodeNumber): Log | null {
  return list[list.length === 1 ? 0 : shardOf(ino, list.length)] ?? null;
}

export function logOf<Log>(shards: Pick<ShardLogs<Log>, "list">, ino: InodeNumber): Log {
  return logAt(shards, shardOf(ino, shards.list.length));
}

export function logAt<Log>({ list }: Pick<ShardLogs<Log>, "list">, shard: number): Log {
  const log = list[shard] ?? null;
  if (log === null) throw new CfsError("INVALID", `this server does not serve shard ${shard} of ${list.length}`);
  return log;
}

/** A shard gets the record of a session when it first needs it. Null when it has the record. */
export function openSessionIn(log: Pick<ShardLog, "state" | "run">, clientId: ClientId): Promise<unknown> | null {
  return log.state.session(clientId) === null ? log.run({ type: "openSession", clientId }) : null;
}

/** Only this session can make an inode with this number. False in a shard of another node. */
export function isGrantedTo(shards: ShardLogs, clientId: ClientId, ino: InodeNumber): boolean {
  const count = Math.floor(ino / shardKeyCount);
  const grants = findLog(shards, ino)?.state.session(clientId)?.grants ?? [];
  return grants.some(({ begin, end }) => count >= begin && count < end);
}

/**
 * The last command of the client in each shard of this node that has a later one than `afterSeq`.
 */
export function appliedAfter(
  { list }: ShardLogs,
  clientId: ClientId,
  afterSeq: number,
): { readonly shard: number; readonly seq: number }[] {
  return list.map((log, shard) => ({ shard, seq: log?.state.session(clientId)?.seq ?? 0 })).filter(({ seq }) => seq > afterSeq);
}

/**
 * A file in another shard than its directory is made by a transaction, which can finish after its
 * answer. Locks do not hold writes back, so these wait here. Null if none has to.
 */
export function whenFilesExist(shards: ShardLogs, commands: readonly { readonly command: ClientCommand }[]): Promise<void> | null {
  for (const { command } of commands) {
    if (command.type !== "write" && command.type !== "allocate" && command.type !== "copyRange") continue;
    for (const ino of command.type === "copyRange" ? [command.source, command.target] : [command.ino]) {
      const log = findLog(shards, ino);
      const unlocked = log?.whenUnlocked(ino) ?? null;
      if (unlocked === null || log?.state.inode(ino) !== null) continue;
      log.mustNotBeStranded?.(ino);
      return unlocked;
    }
  }
  return null;
}

/** Every node of the cluster knows these rules. */
export function rulesVersionOf({ list }: ShardLogs): number {
  return list.find((log) => log !== null)?.state.superblock()?.rulesVersion ?? 1;
}

/** Whether the inode is in this tree, or in one that is nested in it. */
export function isInTree({ list }: ShardLogs<{ readonly state: KvState }>, { tree }: Pick<Inode, "tree">, root: InodeNumber): boolean {
  return tree === root || list.find((log) => log !== null)?.state.trees.isWithin(tree, root) === true;
}
