/**
 * The S3 tier over small drives, while servers and the store fail.
 *
 * Promises, beside those of filler.ts and recovery-check.ts: the bucket catches up; data leaves
 * full drives; no blob is left when all files are deleted and their recovery points have expired.
 */
import type { Engine, EngineParts } from "@cfs/engine";
import { TierHost } from "@cfs/tier";
import { claim } from "@cfs/tier/bucket";
import type { Bucket, TierOptions } from "@cfs/tier/bucket";
import { tierCode } from "@cfs/tier/testing";

import { wallStartMs } from "../engine/sim-clock.ts";
import type { SimProcess } from "../engine/sim-process.ts";
import type { Simulation } from "../engine/simulation.ts";
import { simulationOf } from "../family.ts";
import type { Family } from "../family.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { clusterId } from "../mount/server-node.ts";
import { SafetyViolation } from "../violation.ts";
import { checkRecoveryPoint } from "./recovery-check.ts";
import { bucketOn, SimBucket } from "./sim-bucket.ts";
import { SmallCluster } from "./small-cluster.ts";

type Bug = (bucket: Bucket, engine: Engine) => void;

const planted: Readonly<Record<string, Bug>> = {
  /** An upload without an answer counts as done. */
  trustUnansweredUploads: ({ store }) => {
    const put = store.put.bind(store);
    store.put = (key, bytes) => put(key, bytes).catch(() => undefined);
  },
  /** The collector counts only the blobs of the coordinator. */
  collectBlobsOfOthers: (_bucket, { shards: { team } }) => {
    const answer = team.answer.bind(team);
    if (!team.isCoordinator)
      team.answer = (name, args) => (name === "tierUses" ? Promise.resolve({ blobs: [], open: [] }) : answer(name, args));
  },
};

export const tierFamily: Family = {
  name: "tier",
  about: "as full, with an S3 tier whose store fails too",
  planted: Object.keys(planted),
  run: (seed, options) => {
    const run = new TierRun(simulationOf(seed, options), planted[options.planted ?? ""]);
    return run.cluster.tell(() => run.script());
  },
};

const troubleUs = 14e6;

class TierRun {
  readonly cluster: SmallCluster;
  readonly #store: SimBucket;
  readonly #bug: Bug | undefined;
  readonly #hosts = new WeakMap<Engine, TierHost>();

  constructor(sim: Simulation, bug: Bug | undefined) {
    this.cluster = new SmallCluster({ sim, rules: standardMountRules, openTier: (...what) => this.#openTier(...what) });
    this.#store = new SimBucket(sim);
    this.#bug = bug;
  }

  /** As `openService` does it. */
  async #openTier(engine: Engine, parts: EngineParts, process: SimProcess): Promise<TierHost> {
    const openBucket: typeof tierCode.openBucket = async (_parts, _address, dataKeys) => {
      const bucket = bucketOn(this.#store.connect(process), parts, dataKeys);
      this.#bug?.(bucket, engine);
      return bucket;
    };
    const own = { engine, clusterId, startedMs: 0, pool: parts.io.pool, drivePath: () => "", code: { ...tierCode, openBucket } };
    const host = new TierHost({ ...parts, ...own });
    this.#hosts.set(engine, host);
    try {
      await host.start();
      return host;
    } catch (reason) {
      await using closing = new AsyncDisposableStack();
      closing.defer(() => engine.close());
      await host.close();
      throw reason;
    }
  }

  get #host(): TierHost | undefined {
    const { engine } = this.cluster.servers;
    return engine && this.#hosts.get(engine);
  }

  async script(): Promise<void> {
    const [{ cluster }, store] = [this, this.#store];
    const { sim, random } = cluster;
    const frozen = await cluster.finish("the tier is to be set", this.#setTier());
    for (const at of [0, 0, -1])
      sim.queue.schedule((0.3 + 0.7 * random.next()) * troubleUs, () => {
        this.#checkSet(frozen(), at).catch((reason: unknown) => sim.fail(reason));
      });
    store.faultRate = random.pick([0.02, 0.1]);
    await cluster.trouble(troubleUs, {
      outage: () => {
        store.isDown = true;
        return () => (store.isDown = false);
      },
    });
    store.faultRate = 0;
    await cluster.each("full drives take no file", async (filler) => {
      while (!(await filler.save())) await filler.think();
    });
    const savedMs = wallStartMs + sim.nowUs / 1000;
    await cluster.until(() => {
      const { safeMs = 0, bucketOnlyBytes = 0 } = this.#host?.lead?.status ?? {};
      return safeMs < savedMs ? "the bucket is behind" : bucketOnlyBytes === 0 ? "no data leaves the drives" : null;
    });
    if (!(await cluster.finish("the bucket is to be read", this.#checkSet(frozen(), -1))))
      throw new SafetyViolation("recovery points are whole", "the bucket has none");
    await cluster.readAndRemoveAll();
    await cluster.until(() => ([...store.objects.keys()].some((key) => key.startsWith("blobs/")) ? "garbage stays in the bucket" : null));
    await cluster.checkState();
  }

  /** The result opens the bucket as a total loss at that moment would leave it. */
  async #setTier(): Promise<() => Bucket> {
    const { random, servers, engine } = this.cluster;
    const host = this.#host as TierHost;
    const process = servers.list[engine.shards.team.self - 1]?.process as SimProcess;
    const options: TierOptions = {
      mode: random.pick(["cache", "cache", "tiered"] as const),
      ageMs: 2_000,
      intervalMs: random.pick([300, 1_500]),
      retentionMs: 4_000,
      uploadBytesPerSecond: 0,
      downloadBytesPerSecond: 0,
      drillEveryMs: 0,
    };
    const dataKeys = await claim(bucketOn(this.#store.connect(process), host.parts), clusterId, "key");
    await host.change({ url: "s3://simulated", endpoint: "", options, state: "active", dataKeys });
    return () => bucketOn(this.#store.frozen(), host.parts, dataKeys);
  }

  /** `at`: 0 for the oldest set, and -1 for the newest. False if there is none. */
  async #checkSet(bucket: Bucket, at: number): Promise<boolean> {
    const head = await bucket.readHead(clusterId);
    const set = head?.sets.at(at);
    if (head === null || set === undefined) return false;
    const files = this.cluster.fillers.flatMap(({ synced }) => synced);
    const comparedCount = await checkRecoveryPoint(bucket, head, set, files);
    this.cluster.checkCount += comparedCount;
    return true;
  }
}
