/** What a client knows of its cluster, as the server says when it welcomes the client. */
import { rulesWithTraces } from "@cfs/namespace";
import type { Placement } from "@cfs/namespace";
import type { Welcome } from "./connections.ts";
import { SessionQueries } from "./session-queries.ts";

export abstract class ClusterFacts extends SessionQueries {
  clusterId = "";
  placement: Placement = { shardCount: 1, isScattered: false };
  top: Welcome["top"] = undefined;
  nodesTakeTraces = false;

  protected learn({ clusterId, placement, top, rulesVersion = 0 }: Welcome): void {
    this.clusterId = clusterId;
    this.placement = placement;
    this.top = top;
    this.nodesTakeTraces = rulesVersion >= rulesWithTraces;
  }
}
