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
  #servers: readonly number[] = [];
  readonly dark: DarkShards = new DarkShards({ servers: [] });

  protected learn({ clusterId, placement, top, map, rulesVersion = 0 }: Welcome): void {
    this.clusterId = clusterId;
    this.placement = placement;
    this.top = top;
    this.follow(map);
    this.nodesTakeTraces = rulesVersion >= rulesWithTraces;
    this.serverOf = rulesVersion < rulesWithFirstPages ? null : (ino) => this.#servers[shardOf(ino, placement.shardCount)] ?? 0;
  }

  protected follow(map: Welcome["map"]): void {
    this.dark.follow(map);
    this.#servers = map.servers;
  }

  /** One dark directory must not hold up the others of its request. */
  override fetchFirstPage(...page: Parameters<SessionQueries["fetchFirstPage"]>): ReturnType<SessionQueries["fetchFirstPage"]> {
    return this.dark.has(page[0]) ? Promise.resolve(null) : super.fetchFirstPage(...page);
  }
}
