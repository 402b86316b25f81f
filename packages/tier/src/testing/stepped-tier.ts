/** The whole tier of one node, whose workers do a step only when the test says so. */
import { systemClock } from "@cfs/core";
import type { Clock, InodeNumber, SegmentId } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { MemoryKv, policyName, shardOf } from "@cfs/namespace";
import type { KeySpace, KvState, Segment, TierPolicy } from "@cfs/namespace";
import { Bucket } from "../bucket/bucket.ts";
import type { ConsistentSet, TierOptions } from "../bucket/catalog.ts";
import { segmentsOf } from "../data/segment-ages.ts";
import { Uploader } from "../data/uploader.ts";
import { newProgress } from "../job.ts";
import { SetKeeper } from "../recovery/set-keeper.ts";
import { SetLoader } from "../recovery/set-loader.ts";
import type { TierContext } from "../tier-context.ts";
import { TierNode } from "../tier-node.ts";
import { memoryTier, setOwner } from "./memory-tier.ts";

export const byRoot = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
export const fileBytes = 5_000;

export class SteppedTier implements AsyncDisposable {
  readonly bed: EngineBed;
  readonly #steps = new Map<string, () => unknown>();
  node!: TierNode;
  sets!: SetKeeper;
  /** Of the tier. Its pauses add to it, and end at once. */
  nowMs: number = Date.now();
  fullness = 0;

  private constructor(bed: EngineBed) {
    this.bed = bed;
  }

  static async start(options: Partial<TierOptions> = {}, shardCount = 1): Promise<SteppedTier> {
    const self = new SteppedTier(await EngineBed.start({ driveCount: 1, shardCount }));
    const { workers, shards } = self.bed.engine;
    // It would join the small segments of the tests.
    self.bed.work.collector.close();
    const add = workers.add.bind(workers);
    workers.add = (plan) => {
      self.#steps.set(plan.name, plan.step);
      return add({ ...plan, step: () => "done" });
    };
    const clock: Clock = {
      ...systemClock(),
      monotonicMs: () => self.nowMs,
      wallTime: () => ({ sec: Math.floor(self.nowMs / 1000), nsec: 0 }),
      after: (delayMs, run) => {
        const timer = setImmediate(() => ((self.nowMs += delayMs), run()));
        return () => clearImmediate(timer);
      },
    };
    const tier = await memoryTier(self.bed, clock);
    const host = { ...tier.host, clusterId: shards.map?.clusterId ?? "" };
    await setOwner(tier, host.clusterId);
    self.#open({
      bucket: tier.bucket,
      host,
      settings: { ...tier.settings, options: { ...tier.settings.options, mode: "cache", ...options } },
    });
    return self;
  }

  #open({ host, bucket, settings }: Pick<TierContext, "host" | "bucket" | "settings">): void {
    this.node = TierNode.open(host, new Bucket(bucket, settings.dataKeys), settings, () => this.sets.sync());
    this.sets = new SetKeeper(this.node);
    Object.defineProperty(this.tier, "fullness", { get: () => this.fullness });
  }

  /** The tier forgets all that it has in memory. */
  async restart(): Promise<void> {
    await this.node.close();
    this.#open(this.tier);
  }

  get tier(): TierContext {
    return this.node.tier;
  }

  get state(): KvState {
    return this.bed.engine.shards.first.state;
  }

  /** Steps of all workers but the collector, until nothing changes. */
  async settle(): Promise<void> {
    for (let count = -1; count !== this.tier.changeCount;) {
      count = this.tier.changeCount;
      await this.node.policies.walkIfDue(count);
      await this.node.policies.fetchIfDue(count);
      await this.sets.sync();
      for (const step of this.#steps.values()) await step();
    }
  }

  /** Records that the work reads from the store. */
  async readsOf(work: () => Promise<unknown>): Promise<number> {
    const { reads } = this.bed.replicas;
    const count = (): number =>
      ["test", "tier-uploader", "tier-collector", "tier-policies", "tier-fetcher"].reduce((sum, name) => sum + reads.of(name), 0);
    const before = count();
    for (const { machine } of this.bed.engine.shards.list) machine.store();
    await this.bed.engine.workers.guard.run("test", work);
    return count() - before;
  }

  /** With a segment of its own. */
  async file(parent?: InodeNumber, lengthBytes: number = fileBytes): Promise<InodeNumber> {
    const ino = await this.bed.create(0, parent);
    await this.bed.write({ ino, offsetBytes: 0, lengthBytes });
    return ino;
  }

  segmentOf(ino: InodeNumber): Segment {
    return this.state.segment([...segmentsOf(this.state.region(ino, 0))][0] as SegmentId) as Segment;
  }

  /** Uploads the files into one blob, and returns its name. */
  async blobOf(...files: InodeNumber[]): Promise<string> {
    await new Uploader(this.tier).upload(
      files.map((ino) => this.segmentOf(ino).id),
      { check: () => undefined },
    );
    return this.segmentOf(files[0] as InodeNumber).copy?.blob ?? "";
  }

  /** Does not wait for the reclaimer. */
  async empty(ino: InodeNumber): Promise<void> {
    const { id } = this.segmentOf(ino);
    await this.bed.punch(ino, 0, this.state.inode(ino)?.sizeBytes ?? 0);
    await this.bed.engine.shards.first.run({ type: "dropSegment", segment: id });
  }

  setPolicy(ino: InodeNumber, policy: TierPolicy): Promise<void> {
    const change = { ino, name: policyName, value: Buffer.from(policy), flags: 0, killSetGid: false, ...byRoot };
    return this.bed.run({ type: "setXattr", ...change }, shardOf(ino, this.bed.engine.shards.count));
  }

  async load(set = this.sets.head?.sets.at(-1) as ConsistentSet): Promise<readonly KeySpace[]> {
    const parts = { bucket: this.tier.bucket, kv: new MemoryKv(), job: { progress: newProgress(), signal: new AbortController().signal } };
    const loader = await SetLoader.open(parts, { set, shardCount: this.bed.engine.shards.count, loadedCount: 0 });
    await loader.loadAll();
    return loader.spaces;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.node.close();
    await this.bed[Symbol.asyncDispose]();
  }
}
