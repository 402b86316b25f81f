/** What the parts of the tier on one node share. */
import { CfsError, inParallel, pause, slicesOf, wallMs } from "@cfs/core";
import type { Clock, Logger, SegmentId } from "@cfs/core";
import { DriveFill, isPassing, writeThroughShare } from "@cfs/engine";
import type { Ports, Shards, Team } from "@cfs/engine";
import { rulesWithTierQueues } from "@cfs/namespace";
import type { TierChange } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Bucket } from "./bucket/bucket.ts";
import { leaseLeftMs, Ownership } from "./ownership.ts";
import type { TierSettings } from "./settings.ts";
import type { TierHostParts } from "./tier-host.ts";

export type TierPorts = Ports<
  | "budget"
  | "shards"
  | "segments"
  | "others"
  | "capacity"
  | "reads"
  | "sessions"
  | "figures"
  | "workers"
  | "work"
  | "tier"
  | "inspection"
  | "paths"
  | "allShards"
  | "views"
  | "snapshots"
  | "goals"
  | "reduction"
>;

type SegmentChange = Extract<TierChange, { readonly segment: SegmentId }>;

const changesPerCommand = 512;
const itemsPerTurn = 64;
const [retryMs, retriesMax] = [100, 100];

export class TierContext {
  readonly engine: TierPorts;
  readonly host: TierHostParts;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly bucket: Bucket;
  readonly fill: DriveFill;
  /** For the coordinator. */
  readonly ownership: Ownership;
  /** Asks the bucket now, by way of the coordinator. */
  readonly mustOwn: () => Promise<void>;
  settings: TierSettings;
  /** The roster whose coordinator has confirmed the settings. Under any other, nothing changes. */
  team: Team;
  isClosed = false;
  #itemCount = 0;

  constructor(host: TierHostParts, bucket: Bucket, settings: TierSettings) {
    this.host = host;
    this.engine = host.engine;
    this.clock = host.clock;
    this.logger = host.logger;
    this.bucket = bucket;
    this.fill = new DriveFill(host.engine.capacity);
    this.settings = settings;
    this.ownership = new Ownership(this);
    this.team = host.engine.shards.team;
    const ownership = (): Ownership => {
      this.mustBeOpen();
      return this.ownership;
    };
    const callsOf = host.engine.shards.offer({ tierOwn: () => ownership().check(), tierLease: () => ownership().leaseMs() });
    this.mustOwn = () => callsOf.ofShard(0).tierOwn();
    let leaseEndMs = Number.NEGATIVE_INFINITY;
    bucket.mustOwn = async () => {
      const askedMs = this.machineMs;
      if (leaseLeftMs(leaseEndMs, askedMs) === 0) leaseEndMs = askedMs + (await callsOf.ofShard(0).tierLease());
    };
  }

  /** Since 1970. */
  get nowMs(): number {
    return wallMs(this.clock);
  }

  /** For leases: the time of the cluster notices only later that this machine was suspended. */
  get machineMs(): number {
    return wallMs(this.host.machineClock ?? this.clock);
  }

  /** User data that would fit if the drives were empty. */
  get capacityBytes(): number {
    return this.fill.capacityBytes;
  }

  /** From 0 for empty drives to 1 when only their reserve is free. */
  get fullness(): number {
    return this.fill.share;
  }

  /** Grows with each change of a shard of this node. */
  get changeCount(): number {
    return this.engine.shards.list.reduce((sum, { appliedIndex }) => sum + appliedIndex, 0);
  }

  /** The rules allow the queues of the tier, so all nodes know their calls too. */
  get hasQueues(): boolean {
    return (this.engine.shards.map?.rulesVersion ?? 1) >= rulesWithTierQueues;
  }

  /** All shards of this node have their lists and references. Until then walks find the work. */
  get isListed(): boolean {
    const { list } = this.engine.shards;
    return this.hasQueues && list.every(({ state }) => state.derived.isComplete && state.references.pass === "ended");
  }

  /** For work that outlives a roster: a request that fails between two of them is repeated. */
  async acrossRosters<Result>(request: () => Promise<Result>): Promise<Result> {
    for (let count = 0; ; count++, await pause(this.clock, retryMs)) {
      try {
        return await request();
      } catch (reason) {
        if (!isPassing(reason) || this.isClosed || count === retriesMax) throw reason;
      }
    }
  }

  get isActive(): boolean {
    return this.settings.state === "active" && !this.isClosed && !this.team.isOver;
  }

  mustBeOpen(): void {
    this.team.mustLast();
    if (this.isClosed) throw new CfsError("INTERRUPTED", "the S3 tier is closing");
  }

  mustBeActive(): void {
    this.mustBeOpen();
    if (this.settings.state === "paused")
      throw new CfsError("BUSY", "the S3 tier is paused", { details: { next: "cfs admin tier resume" } });
    if (!this.isActive)
      throw new CfsError("READ_ONLY", "this cluster only reads its bucket", {
        details: { next: "run cfs admin tier remove, then set a tier with a new prefix" },
      });
  }

  /** Sends each change to the shard of its segment. Work that has waited names its own `shards`. */
  commit(all: readonly SegmentChange[], shards: Shards = this.engine.shards): Promise<void> {
    const byShard = Map.groupBy(all, ({ segment }) => shards.ofSegment(segment));
    return inParallel(byShard, 32, ([shard, own]) => this.commitIn(shard, own));
  }

  async commitIn(shard: Shard, all: readonly TierChange[]): Promise<void> {
    for (const changes of slicesOf(all, changesPerCommand))
      await shard.commit({ type: "changeTier", changes }, "the state rejected a change of the tier");
  }

  /** After each item of a loop that reads records: now and then it lets other work run. */
  async breathe(): Promise<void> {
    if (++this.#itemCount % itemsPerTurn === 0) await pause(this.clock, 0);
  }
}

/** Shares of the drives. */
export const fullness = { evictionEnds: 0.6, evictionBegins: 0.8, recallEnds: 0.9, writeThrough: writeThroughShare as number } as const;
