/** What one node does under one roster: it takes over its shards, and runs an engine on them. */
import type { EngineOptions, Ports, ShardsOptions, ShardsParts, Team } from "@cfs/engine";
import { Shards } from "@cfs/engine";
import type { Beat, ReplicaReport } from "./epoch-calls.ts";

import { ReplicaKeeper } from "./replicas/replica-keeper.ts";
import type { ReplicaKeeperParts } from "./replicas/replica-keeper.ts";
import { SlowLeaderWatch } from "./replicas/slow-leader.ts";
import type { SlowLeaderParts } from "./replicas/slow-leader.ts";
import { keepRules } from "./rules-keeper.ts";
import type { RulesKeeperParts } from "./rules-keeper.ts";

/** What a node runs while it serves. */
export interface Served {
  readonly engine: Ports<"sessions" | "work" | "others" | "shards" | "sharing"> & { close(): Promise<void> };
  /** A new epoch would interrupt a command of an operator. */
  readonly isBusy: boolean;
  close(): Promise<void>;
}

export interface DutyParts<Service extends Served>
  extends
    Pick<ReplicaKeeperParts, "areOthersMoving">,
    Pick<RulesKeeperParts, "rulesVersionOf" | "mayHoldUpgrade" | "random">,
    Pick<SlowLeaderParts, "onSlow">,
    ShardsParts,
    ShardsOptions {
  readonly open: (shards: Shards, holders: Holders) => Promise<Service>;
}

/** Who may hold something in the shards that the node takes. */
export type Holders = Pick<EngineOptions, "clientIds" | "legacies">;

const lookMs = 20;

export class Duty<Service extends Served> {
  readonly #parts: DutyParts<Service>;
  readonly #leading: Promise<Shards>;
  readonly #before: Promise<unknown>;
  #opening: Promise<unknown> = Promise.resolve();
  #keeper: ReplicaKeeper | null = null;
  #watches: readonly { close(): Promise<void> }[] = [];
  readonly team: Team;
  /** Null before the node serves. */
  service: Service | null = null;
  beat: Beat | null = null;

  /** `before`: resolves when no proposal of an earlier epoch is under way on this node. */
  constructor(parts: DutyParts<Service>, before: Promise<unknown>) {
    this.#parts = parts;
    this.team = parts.team;
    this.#before = before;
    // The node gives shards away at once, because proposals in them may never settle otherwise.
    parts.replicas.follow(parts.team);
    this.#leading = before.then(() => Shards.open(parts, parts));
  }

  async lead(): Promise<void> {
    await this.#leading;
  }

  get report(): ReplicaReport | null {
    return this.team.isOver ? null : (this.#keeper?.report ?? null);
  }

  async serve(holders: Holders, mapEpoch: number): Promise<void> {
    this.#opening = this.#open(holders, mapEpoch);
    await this.#opening;
  }

  async #open(holders: Holders, mapEpoch: number): Promise<void> {
    const parts = this.#parts;
    const { replicas, team } = parts;
    const shards = await this.#leading;
    // Segments of these shards may lie on drives that an older table lacks.
    while (!team.isOver && (replicas.map?.mapEpoch ?? 0) < mapEpoch) await replicas.changed(lookMs);
    team.mustLast();
    const service = await parts.open(shards, holders);
    this.service = service;
    team.mustLast();

    const groups = shards.list.map(({ id }) => id);
    this.#keeper = new ReplicaKeeper({ ...parts, groups, beat: () => this.beat, packNow: () => service.engine.work.packer.hurry() });
    this.#keeper.start();
    const pace = new SlowLeaderWatch(parts);
    pace.start();
    this.#watches = [this.#keeper, pace, keepRules({ ...parts, shards })];
  }

  /** After the end of the team: resolves when none of its proposals is under way. */
  async settled(): Promise<void> {
    await this.#before;
    await (await this.#leading.catch(() => null))?.close();
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#opening]);
    await Promise.all([...this.#watches.map((watch) => watch.close()), this.service?.engine.close(), this.service?.close()]);
  }
}
