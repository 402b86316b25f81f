/** What a client knows of its cluster, as the server says when it welcomes the client. */
import { assert, blockNamesMax, rulesWithViewHolds } from "@cfs/core";
import type { BlockNames, InodeNumber } from "@cfs/core";
import {
  rulesWithChains,
  rulesWithRepeatedClaims,
  rulesWithRootFiles,
  rulesWithSharedWork,
  rulesWithGroups,
  rulesWithJoinedReaps,
  rulesWithStamps,
  rulesWithStreams,
  rulesWithTraces,
  rulesWithViewPlans,
  rulesWithWasteLists,
  shardOf,
} from "@cfs/namespace";
import type { Placement } from "@cfs/namespace";
import type { VfsWait } from "@cfs/vfs";
import { decodeNumbersReply } from "../format/reply-format.ts";
import type { Welcome } from "./connections.ts";
import { DarkShards } from "./dark-shards.ts";
import { NameRequests } from "./name-requests.ts";
import { SessionQueries } from "./session-queries.ts";

export abstract class ClusterFacts extends SessionQueries {
  clusterId = "";
  honorsViewHolds = false;
  placement: Placement = { shardCount: 1, isScattered: false };
  top: Welcome["top"] = undefined;
  nodesTakeTraces = false;
  /** Other servers can take over. */
  hasOthers: boolean = false;
  /** All servers answer `fetchBlockNames`. */
  namesBlocks: boolean = false;
  sharesWork: boolean = false;
  joinsReaps: boolean = false;
  #awaitsSpace = false;
  protected mayRepeatClaims: boolean = false;
  hasChains = false;
  /** All servers give open allotments. */
  takesStreams = false;
  /** All servers take groups with other commands between their writes. */
  takesFiles = false;
  /** All servers give read plans for files in snapshots. */
  plansViews: boolean = false;
  #knowsCarriedPlans = false;
  #knowsRootFiles = false;
  /** After a welcome the cluster may have another history, with other files under the same cuts. */
  welcomeCount: number = 0;
  readonly #names: NameRequests = new NameRequests({
    ask: (request) => this.ask(request),
    shardOf: (ino) => shardOf(ino, this.placement.shardCount),
  });
  #hasOtherServers = false;
  #servers: readonly number[] = [];
  readonly dark: DarkShards = new DarkShards({ servers: [] });

  protected learn({ clusterId, placement, top, map, rulesVersion = 0 }: Welcome): void {
    this.welcomeCount++;
    // Servers that come back on copies of their drives use the places of segments again.
    this.keptPlans?.clear();
    this.#knowsCarriedPlans = rulesVersion >= rulesWithJoinedReaps;
    this.#awaitsSpace = rulesVersion >= rulesWithWasteLists;
    this.mayRepeatClaims = rulesVersion >= rulesWithRepeatedClaims;
    this.#knowsRootFiles = rulesVersion >= rulesWithRootFiles;
    this.sharesWork = rulesVersion >= rulesWithSharedWork;
    this.joinsReaps = rulesVersion >= rulesWithJoinedReaps;
    this.takesFiles = rulesVersion >= rulesWithGroups;
    this.takesStreams = rulesVersion >= rulesWithStreams;
    this.plansViews = rulesVersion >= rulesWithViewPlans;
    this.namesBlocks = rulesVersion >= rulesWithStamps;
    this.clusterId = clusterId;
    this.placement = placement;
    this.top = top;
    this.honorsViewHolds = rulesVersion >= rulesWithViewHolds;
    this.follow(map);
    this.nodesTakeTraces = rulesVersion >= rulesWithTraces;
  }

  protected follow(map: Welcome["map"]): void {
    this.dark.follow(map);
    this.#servers = map.servers;
    this.#hasOtherServers = map.others.length > 0;
  }

  /** Shards get new rules one by one, but only when all servers know them. */
  protected followRules(rulesVersion: number = 0): void {
    this.#awaitsSpace ||= rulesVersion >= rulesWithWasteLists;
    this.mayRepeatClaims ||= rulesVersion >= rulesWithRepeatedClaims;
    this.#knowsRootFiles ||= rulesVersion >= rulesWithRootFiles;
    this.sharesWork ||= rulesVersion >= rulesWithSharedWork;
    this.joinsReaps ||= rulesVersion >= rulesWithJoinedReaps;
    this.#knowsCarriedPlans ||= rulesVersion >= rulesWithJoinedReaps;
    this.hasChains ||= rulesVersion >= rulesWithChains;
    this.takesFiles ||= rulesVersion >= rulesWithGroups;
    this.takesStreams ||= rulesVersion >= rulesWithStreams;
    this.plansViews ||= rulesVersion >= rulesWithViewPlans;
    this.namesBlocks ||= rulesVersion >= rulesWithStamps;
    this.honorsViewHolds ||= rulesVersion >= rulesWithViewHolds;
  }

  /** On a single server the first shard is as fast as any other. */
  get placesRootFiles(): boolean {
    return this.#knowsRootFiles && this.#hasOtherServers && this.placement.shardCount > 1;
  }

  /** A single server reads a small file from its own drives, so a plan would save nothing. */
  get carriesPlans(): boolean {
    return this.#knowsCarriedPlans && this.hasOthers;
  }

  async awaitSpace(needBytes: number): Promise<boolean> {
    return this.#awaitsSpace && decodeNumbersReply((await this.ask({ kind: "space", needBytes })).body, 1)[0] === 1;
  }

  /** It takes no lease and passes all commands, so the changes of the file must be durable. */
  fetchBlockNames(cut: number, ino: InodeNumber, firstBlock: number, count: number, wait?: VfsWait): Promise<BlockNames> {
    assert(count >= 0 && count <= blockNamesMax, "a call asks for at most `blockNamesMax` names");
    const server = this.namesBlocks && !this.dark.has(ino) ? (this.#servers[shardOf(ino, this.placement.shardCount)] ?? 0) : null;
    return this.#names.namesOf({ cut, ino, firstBlock, count }, server, wait);
  }
}
