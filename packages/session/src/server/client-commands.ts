/** What a command must be, so that a server takes it from a client. */
import { CfsError } from "@cfs/core";
import { clientCommandTypes, homeShardOf, makesDraftOfFile, mayJoinGroup, rulesWithGroups } from "@cfs/namespace";
import type { ClientCommand, GroupMember } from "@cfs/namespace";
import { hasPayload } from "../format/allotment-format.ts";
import type { ShardLogs } from "./ports.ts";
import { logAt } from "./shard-logs.ts";

export function mustBeOfClient({ type }: ClientCommand): void {
  if (!clientCommandTypes.has(type)) throw new CfsError("NOT_PERMITTED", `a client may not send ${type}`);
}

/** A mount of an earlier release does not refuse this by itself. Its session goes on. */
export function refusalOfDraftName(command: ClientCommand): CfsError | null {
  if (command.type !== "rename" || !makesDraftOfFile(command)) return null;
  return new CfsError("NOT_PERMITTED", "rename: only unfinished work of cfs can have the name of a draft");
}

export function mustBeGroup(shards: ShardLogs, members: readonly GroupMember[]): void {
  const shardCount = shards.list.length;
  const shard = homeShardOf((members[0] as GroupMember).command, shardCount);
  for (const { seq, command } of members) {
    if (!mayJoinGroup(command, shard, shardCount)) throw new CfsError("INVALID", `command ${seq} cannot be in a group of shard ${shard}`);
    if (hasPayload(command)) continue;
    mustFitPayload(seq, command, null);
    if ((logAt(shards, shard).state.superblock()?.rulesVersion ?? 1) < rulesWithGroups)
      throw new CfsError("AGAIN", "the shard does not have the rules for groups yet");
  }
}

export function mustFitPayload(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
  const wantsPayload = command.type === "write" && command.source.kind === "payload";
  if (
    wantsPayload !== (payload !== null) ||
    (command.type === "write" && (command.source.kind === "extents" || (payload && payload.length !== command.lengthBytes)))
  ) {
    throw new CfsError("INVALID", `command ${seq}: the payload does not fit the command`);
  }
}
