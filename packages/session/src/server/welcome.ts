/** What a server tells a client that it has admitted. */
import type { Tenant } from "@cfs/namespace";
import type { ServerMessage } from "../format/server-format.ts";
import type { Hello } from "../format/session-format.ts";
import type { OtherServers, ShardLogs, Space } from "./ports.ts";
import { appliedAfter, rulesVersionOf } from "./shard-logs.ts";

export function welcomeOf(
  { shards, space, others }: { readonly shards: ShardLogs; readonly space: Space; readonly others: Pick<OtherServers, "map"> },
  { version, clientId, durableSeq }: Hello,
  isSuspended: boolean,
  tenant: Tenant | null,
): ServerMessage {
  return {
    type: "welcome",
    version,
    clusterId: shards.list[0]?.state.superblock()?.clusterId ?? "",
    // The client sends the rest again, and each shard skips what it has.
    seq: durableSeq,
    availableBytes: space.windowBytes ?? space.availableBytes,
    placement: shards.placement,
    map: others.map,
    isSuspended,
    applied: appliedAfter(shards, clientId, durableSeq),
    rulesVersion: rulesVersionOf(shards),
    ...(tenant !== null && { top: { root: tenant.root, path: tenant.path } }),
  };
}
