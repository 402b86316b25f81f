/**
 * Runs the engine of a node from its first shard to its last, and takes it from roster to roster.
 *
 * Invariant: a roster leads only when no proposal of an earlier roster's work, and none of a tenure
 * that has ended, is under way on this node.
 */
import { assert, CfsError } from "@cfs/core";
import { Shards, Tenures } from "@cfs/engine";
import type { Holders, Legacy, NodeEngine, Ports, ShardsOptions, ShardsParts, Team } from "@cfs/engine";
import type { Beat, ReplicaReport } from "./epoch-calls.ts";
import { ReplicaKeeper } from "./replicas/replica-keeper.ts";
import type { ReplicaOverview } from "./replicas/replica-overview.ts";
import { SlowLeaderWatch } from "./replicas/slow-leader.ts";
import type { SlowLeaderParts } from "./replicas/slow-leader.ts";
import { keepRules } from "./rules-keeper.ts";
import type { RulesKeeperParts } from "./rules-keeper.ts";

/** What answers for the cluster under one roster: admin calls and reports. */
export interface Served {
  readonly engine: Ports<"sessions" | "work" | "others" | "shards" | "sharing" | "figures">;
  /** A new roster would interrupt a command of an operator. */
  readonly isBusy: boolean;
  close(): Promise<void>;
}

/** The engine, and what lives as long. */
export interface NodeService<Service extends Served> {
  readonly engine: Pick<NodeEngine, "front" | "sessions" | "others" | "workers" | "close">;
  /** `overview` is null unless this node coordinates. AGAIN when the roster is over. */
  serve(shards: Shards, holders: Holders, overview: ReplicaOverview | null): Promise<Service>;
  close(): Promise<void>;
}

export interface EngineHostParts<Service extends Served>
  extends
    Pick<RulesKeeperParts, "rulesVersionOf" | "mayHoldUpgrade">,
    Pick<SlowLeaderParts, "onSlow">,
    Omit<ShardsParts, "team" | "tenures">,
    ShardsOptions {
  readonly cluster: Tenures["cluster"];
  readonly open: (shards: Shards) => Promise<NodeService<Service>>;
  /** The newest of this roster. */
  readonly beat: () => Beat | null;
  /** The node cannot go on. */
  readonly onFailed: (reason: CfsError) => void;
}

const lookMs = 20;

export class EngineHost<Service extends Served> {
  readonly #parts: EngineHostParts<Service>;
  /** These parts can change nothing any more, so they close beside their successors. */
  readonly #closing = new Set<Promise<void>>();
  #opening: Promise<NodeService<Service>> | null = null;
  #node: NodeService<Service> | null = null;
  #settled: Promise<unknown> = Promise.resolve();
  /** Null for a node without shards. */
  #leading: Promise<Shards | null> = Promise.resolve(null);
  #serving: Promise<unknown> = Promise.resolve();
  #keeper: ReplicaKeeper | null = null;
  readonly #ofRoster: { close(): Promise<void> }[] = [];
  /** Null while this node has no shard. */
  tenures: Tenures | null = null;
  /** Null between two rosters. */
  team: Team | null = null;
  /** Null until the node serves under `team`. */
  service: Service | null = null;

  constructor(parts: EngineHostParts<Service>) {
    this.#parts = parts;
  }

  /** Null unless it takes mounts. It does so between two rosters too. */
  get engine(): NodeService<Service>["engine"] | null {
    return this.#node?.engine.front.isOpen === true ? this.#node.engine : null;
  }

  get report(): ReplicaReport | null {
    return this.team?.isOver === false ? (this.#keeper?.report ?? null) : null;
  }

  /** Work of an earlier roster may still read the shards that this node had then. */
  get hasLateWork(): boolean {
    return this.#closing.size > 0 || this.#node?.engine.workers.list.some(({ isLate }) => isLate) === true;
  }

  /** Ends the tenures that go to others, and returns what those should know. */
  follow(team: Team): readonly Legacy[] {
    const parts = this.#parts;
    this.leave();
    this.team = team;
    const legacies = this.tenures?.follow(team) ?? [];
    if (team.present.includes(team.self)) this.tenures ??= new Tenures(parts, team, parts.cluster);
    else this.closeEngine();
    // The node gives shards away at once, because proposals in them may never settle otherwise.
    parts.replicas.follow(team);
    const { tenures } = this;
    this.#leading = this.#settled.then(() => tenures && Shards.open({ ...parts, team, tenures }, parts));
    return legacies;
  }

  async lead(): Promise<void> {
    await this.#leading;
  }

  async serve(holders: Holders, mapEpoch: number, overview: ReplicaOverview | null): Promise<void> {
    await (this.#serving = this.#serve(holders, mapEpoch, overview));
  }

  async #serve(holders: Holders, mapEpoch: number, overview: ReplicaOverview | null): Promise<void> {
    const { replicas } = this.#parts;
    const shards = await this.#leading;
    if (shards === null) throw new CfsError("AGAIN", `server ${replicas.self} has no shard`);
    const { team } = shards;
    // Segments of these shards may lie on drives that an older table lacks.
    while (!team.isOver && (replicas.map?.mapEpoch ?? 0) < mapEpoch) await replicas.changed(lookMs);
    team.mustLast();
    // The end of an earlier roster may have made its attempt fail.
    const node = await (this.#opening = this.#opening?.catch(() => this.#parts.open(shards)) ?? this.#parts.open(shards));
    team.mustLast();
    assert(shards.tenures === this.tenures, "an engine ends only after its last roster");
    this.#node = node;
    const service = await node.serve(shards, holders, overview);
    if (team.isOver) await service.close();
    team.mustLast();
    this.service = service;

    const parts = { ...this.#parts, team, shards, areOthersMoving: () => overview?.areOthersMoving !== false };
    this.#keeper = new ReplicaKeeper({
      ...parts,
      groups: shards.list.map(({ id }) => id),
      packNow: () => service.engine.work.packer.hurry(),
    });
    this.#keeper.start();
    const pace = new SlowLeaderWatch(parts);
    pace.start();
    this.#ofRoster.push(this.#keeper, pace, keepRules(parts), service);
  }

  /** Ends the roster. Mounts and the work on each tenure go on. */
  leave(): void {
    if (this.team === null) return;
    this.team.end();
    this.team = null;
    this.service = null;
    this.#keeper = null;
    this.#awaitBeforeLead(this.#leading.catch(() => null).then((shards) => shards?.close()));
    this.#closeBeside([Promise.allSettled([this.#serving]), ...this.#ofRoster.splice(0).map((part) => part.close())]);
  }

  /** Ends all tenures. */
  closeEngine(): void {
    if (this.tenures === null) return;
    const { tenures } = this;
    const node = this.#node;
    const opened = this.#opening?.catch(() => null);
    this.tenures = null;
    this.#node = null;
    this.#opening = null;
    this.#awaitBeforeLead(tenures.close());
    this.#closeBeside([node?.engine.close(), opened?.then((one) => one?.close())]);
  }

  #awaitBeforeLead(work: Promise<void>): void {
    this.#settled = Promise.all([this.#settled, work]).then(() => undefined);
  }

  #closeBeside(steps: readonly unknown[]): void {
    const closing: Promise<void> = Promise.all(steps)
      .then(
        () => undefined,
        (reason: unknown) => this.#parts.onFailed(CfsError.from(reason)),
      )
      .finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }

  /** For a node that needs nobody else, before it stops: completes the work that is under way. */
  async finish(): Promise<void> {
    const { service } = this;
    const node = this.#node;
    assert(service !== null && node !== null, "a node finishes while it serves");
    // Before the tier: a mount repeats a read without an answer, but not one that has failed.
    await node.engine.front.close();
    await service.close();
    await node.close();
  }

  async close(): Promise<void> {
    this.leave();
    this.closeEngine();
    await Promise.all([this.#settled, ...this.#closing]);
  }
}
