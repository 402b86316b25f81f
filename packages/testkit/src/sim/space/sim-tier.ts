/** The S3 tier of a simulated cluster: the real host of each engine, on one simulated store. */
import { CfsError } from "@cfs/core";
import type { EngineParts } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { TierHost } from "@cfs/tier";
import { claim } from "@cfs/tier/bucket";
import type { Bucket, TierOptions } from "@cfs/tier/bucket";
import { tierCode } from "@cfs/tier/testing";

import type { SimProcess } from "../engine/sim-process.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { ServerGroup } from "../mount/server-group.ts";
import { clusterId } from "../mount/server-node.ts";
import { bucketOn, SimBucket } from "./sim-bucket.ts";

export type TierBug = (bucket: Bucket, engine: OpenEngine) => void;

export class SimTier {
  readonly store: SimBucket;
  readonly #bug: TierBug | undefined;
  readonly #hosts = new WeakMap<OpenEngine["workers"], TierHost>();

  constructor(sim: Simulation, bug?: TierBug) {
    this.store = new SimBucket(sim);
    this.#bug = bug;
  }

  /** As `openNodeService` does it. */
  open(engine: OpenEngine, parts: EngineParts, process: SimProcess): TierHost {
    const openBucket: typeof tierCode.openBucket = async (_parts, _address, dataKeys) => {
      const bucket = bucketOn(this.store.connect(process), parts, dataKeys);
      this.#bug?.(bucket, engine);
      return bucket;
    };
    const own = { engine, clusterId, startedMs: 0, pool: parts.io.pool, drivePath: () => "", code: { ...tierCode, openBucket } };
    const host = new TierHost({ ...parts, ...own });
    this.#hosts.set(engine.workers, host);
    return host;
  }

  /** That of the coordinator. */
  hostIn({ engine }: ServerGroup): TierHost | undefined {
    return engine && this.#hosts.get(engine.workers);
  }

  /** The result opens the bucket as a total loss at that moment would leave it. */
  async set(servers: ServerGroup, options: TierOptions): Promise<() => Bucket> {
    const host = this.hostIn(servers);
    if (host === undefined) throw new CfsError("UNREACHABLE", "no server coordinates");
    const process = servers.list[host.parts.engine.shards.team.self - 1]?.process as SimProcess;
    const dataKeys = await claim(bucketOn(this.store.connect(process), host.parts), clusterId, "key");
    await host.change({ url: "s3://simulated", endpoint: "", options, state: "active", dataKeys });
    return () => bucketOn(this.store.frozen(), host.parts, dataKeys);
  }
}
