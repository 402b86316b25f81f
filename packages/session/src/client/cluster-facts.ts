/** What a client knows of its cluster, as the server says when it welcomes the client. */
import { rulesWithFirstPages, rulesWithTraces, shardOf } from "@cfs/namespace";
import type { Placement } from "@cfs/namespace";
import type { Welcome } from "./connections.ts";
import { DarkShards } from "./dark-shards.ts";
import { SessionQueries } from "./session-queries.ts";

export abstract class ClusterFacts extends SessionQueries {
  clusterId = "";
  placement: Placement = { shardCount: 1, isScattered: false };
  top: Welcome["top"] = undefined;
  nodesTakeTraces = false;
  readonly dark: DarkShards = new DarkShards({ servers: [] });

  protected learn({ clusterId, placement, top, map, rulesVersion = 0 }: Welcome): void {
    this.clusterId = clusterId;
    this.placement = placement;
    this.top = top;
    this.dark.follow(map);
    this.nodesTakeTraces = rulesVersion >= rulesWithTraces;
    this.serverOf = rulesVersion < rulesWithFirstPages ? null : (ino) => map.servers[shardOf(ino, placement.shardCount)] ?? 0;
  }
}
