/**
 * The S3 tier over small drives, while servers and the store fail.
 *
 * Promises, beside those of filler.ts and recovery-check.ts: the bucket catches up; data leaves
 * full drives; no blob is left when all files are deleted and their recovery points have expired.
 */
import type { Bucket, TierOptions } from "@cfs/tier/bucket";

import { wallStartMs } from "../engine/sim-clock.ts";
import type { Simulation } from "../engine/simulation.ts";
import { simulationOf } from "../family.ts";
import type { Family } from "../family.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { clusterId } from "../mount/server-node.ts";
import { SafetyViolation } from "../violation.ts";
import { checkRecoveryPoint } from "./recovery-check.ts";
import { SimTier } from "./sim-tier.ts";
import type { TierBug } from "./sim-tier.ts";
import { SmallCluster } from "./small-cluster.ts";

const planted: Readonly<Record<string, TierBug>> = {
  /** An upload without an answer counts as done. */
  trustUnansweredUploads: ({ store }) => {
    const put = store.put.bind(store);
    store.put = (key, bytes) => put(key, bytes).catch(() => undefined);
  },
  /** The collector counts only the blobs of the coordinator. */
  collectBlobsOfOthers: (_bucket, { shards }) => {
    const plant = (): void => {
      const { team } = shards;
      const answer = team.answer.bind(team);
      if (!team.isCoordinator)
        team.answer = (name, args) => (name === "tierUses" ? Promise.resolve({ blobs: [], open: [] }) : answer(name, args));
    };
    plant();
    shards.onRoster(plant);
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
  readonly #tier: SimTier;

  constructor(sim: Simulation, bug: TierBug | undefined) {
    this.#tier = new SimTier(sim, bug);
    this.cluster = new SmallCluster({ sim, rules: standardMountRules, openTier: (...what) => this.#tier.open(...what) });
  }

  async script(): Promise<void> {
    const [{ cluster }, store] = [this, this.#tier.store];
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
      const { safeMs = 0, bucketOnlyBytes = 0 } = this.#tier.hostIn(cluster.servers)?.lead?.status ?? {};
      return safeMs < savedMs ? "the bucket is behind" : bucketOnlyBytes === 0 ? "no data leaves the drives" : null;
    });
    if (!(await cluster.finish("the bucket is to be read", this.#checkSet(frozen(), -1))))
      throw new SafetyViolation("recovery points are whole", "the bucket has none");
    await cluster.readAndRemoveAll();
    await cluster.until(() => ([...store.objects.keys()].some((key) => key.startsWith("blobs/")) ? "garbage stays in the bucket" : null));
    await cluster.checkState();
  }

  /** The result opens the bucket as a total loss at that moment would leave it. */
  #setTier(): Promise<() => Bucket> {
    const { random, servers } = this.cluster;
    const options: TierOptions = {
      mode: random.pick(["cache", "cache", "tiered"] as const),
      ageMs: 2_000,
      intervalMs: random.pick([300, 1_500]),
      retentionMs: 4_000,
      uploadBytesPerSecond: 0,
      downloadBytesPerSecond: 0,
      drillEveryMs: 0,
    };
    return this.#tier.set(servers, options);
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
