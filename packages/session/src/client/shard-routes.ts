/**
 * Gives each shard that a mount uses a lane and a claim, and follows the shard to its next node
 * (docs/internals/fail-over.md). A lane opens at its first use, and closes when it is idle.
 *
 * Invariant: a lane ends before any shard that it has carried goes to another one. So a mount never
 * listens to two leaders of a shard, and its claim names all that the earlier ones have granted.
 */
import { BackOff, CfsError, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Routes } from "../format/map-format.ts";
import { DarkShards } from "./dark-shards.ts";
import type { Lane } from "./lane.ts";
import type { Lanes, Router } from "./lanes.ts";

export interface RouteEvents {
  /** The shards in which the session may have anything. It outlives all connections. */
  readonly used: Set<number>;
  claim(lane: Lane, shards: readonly number[], isFirst: boolean): void;
  /** Nothing that was asked in these shards gets an answer any more. */
  onLaneEnded(within: (place: number) => boolean): void;
  onRoutes(routes: Routes): void;
  /** The places of the locks, and of the requests without an answer. */
  busyPlaces(): readonly number[];
  /** The session is resuming or ending, so its lanes must end together. */
  isFixed(): boolean;
}

export interface ShardRoutesParts {
  readonly lanes: Lanes;
  readonly events: RouteEvents;
  readonly clock: Clock;
  /** Resolves after the welcome. */
  readonly join: (address: string) => Promise<Lane>;
  /** Calls `ended`. */
  readonly endLane: (lane: Lane, reason: CfsError) => void;
  readonly endAll: (reason: CfsError) => void;
  readonly signal: AbortSignal;
}

const idlePings = 10;
/** Well above the time in which a shard gets another leader, or counts as dark. */
const stuckPings = 20;
/** That of the coordinator, and two that keep the leases alive while it is replaced. */
const idleLanesMax = 3;
/**
 * After many claims of new shards, a mount claims all others of that node at once. That costs a
 * commit in each, and so must not come before the mount has waited for this part of them.
 */
const singleClaimsPart = 1 / 4;
const singleClaimsMin = 4;
const [retryMs, retryMaxMs] = [4, 200];

export class ShardRoutes implements Router {
  readonly #parts: ShardRoutesParts;
  /** By address. */
  readonly #open: Map<string, Lane>;
  readonly #dialing = new Set<string>();
  /**
   * By address: a server that ends each lane at once is not asked in a loop. They last until the
   * next ping or roster, because a planned move ends a lane with each of its rosters.
   */
  readonly #pauses = new Map<string, BackOff>();
  /** Shards that need a claim. */
  readonly #wanted: Set<number>;
  #routes: Routes;
  #spareNumber: number;
  #isPlanned = false;
  #owed = { rank: 0, pingCount: 0 };

  /** `seed` spreads the spare lanes of all mounts over the nodes. */
  constructor(parts: ShardRoutesParts, routes: Routes, open: Map<string, Lane>, seed: number) {
    this.#parts = parts;
    this.#routes = routes;
    this.#open = open;
    this.#spareNumber = seed;
    this.#wanted = new Set([0, ...parts.events.used]);
    parts.lanes.router = this;
    parts.lanes.route([...open.values()], this.#byShard());
    this.#plan();
  }

  /** Several servers have shards. */
  get isSpread(): boolean {
    return this.#routes.map.others.length > 0;
  }

  need(shard: number): void {
    if (this.#wanted.has(shard) || shard >= this.#routes.map.servers.length) return;
    this.#wanted.add(shard);
    this.#plan();
  }

  /** A lane has got `routes`. */
  follow(routes: Routes): void {
    const { lanes, events, endAll, endLane } = this.#parts;
    if (routes.map.epoch > this.#routes.map.epoch) {
      const dark = new DarkShards(routes.map);
      if ([...events.used].some((shard) => dark.has(shard) !== lanes.dark.has(shard)))
        return endAll(new CfsError("AGAIN", "a shard of this mount has lost its majority, or has it again"));
      this.#routes = routes;
      this.#pauses.clear();
      lanes.dark.follow(routes.map);
      events.onRoutes(routes);
    }
    const byShard = this.#byShard();
    for (const [address, lane] of this.#open) {
      const isListed = address === this.#routes.coordinator || this.#routes.map.others.includes(address);
      if (!isListed || [...lane.shards.keys()].some((shard) => byShard[shard] !== lane))
        endLane(lane, new CfsError("AGAIN", "a shard has moved to another server"));
    }
    this.#route();
  }

  ended(lane: Lane): void {
    const { lanes, events } = this.#parts;
    const [address] = [...this.#open].find(([, open]) => open === lane) ?? [];
    if (address === undefined) return;
    this.#open.delete(address);
    for (const shard of lane.shards.keys()) this.#wanted.add(shard);
    lanes.remove(lane);
    events.onLaneEnded((place) => lane.shards.has(lanes.shardOf(place)));
    this.#plan();
  }

  #byShard(): (Lane | null)[] {
    return this.#routes.map.servers.map((_, shard) => {
      const lane = this.#open.get(addressOfShard(this.#routes, shard));
      return lane?.told.served.has(shard) === true && !this.#parts.lanes.dark.has(shard) ? lane : null;
    });
  }

  /** A claim asks the vfs, which may be in the middle of a step. */
  #plan(): void {
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    queueMicrotask(() => {
      this.#isPlanned = false;
      this.#route();
    });
  }

  #route(): void {
    const { lanes, events, signal, endLane } = this.#parts;
    for (const lane of lanes.overtaking(this.#byShard())) endLane(lane, new CfsError("AGAIN", "a shard has come with earlier commands"));
    if (signal.aborted) return;
    lanes.route([...this.#open.values()], this.#byShard());
    for (const [lane, shards] of Map.groupBy(this.#wanted, (shard) => lanes.of(shard))) {
      if (lane !== null) this.#claim(lane, shards);
      else
        for (const shard of shards) {
          if (lanes.dark.has(shard)) events.used.add(shard);
          else this.#dial(addressOfShard(this.#routes, shard));
        }
    }
  }

  #claim(lane: Lane, wanted: readonly number[]): void {
    const { lanes, events } = this.#parts;
    const isOpen = (shard: number): boolean => lanes.of(shard) === lane && (lane.shards.get(shard) ?? "unclaimed") === "unclaimed";
    for (const shard of wanted) this.#wanted.delete(shard);
    const singleClaimsMax = Math.max(singleClaimsMin, singleClaimsPart * lane.told.served.size);
    const isWide = wanted.some((shard) => !events.used.has(shard)) && ++lane.firstClaims > singleClaimsMax;
    const shards = (isWide ? [...lane.told.served] : wanted).filter(isOpen);
    for (const [isFirst, some] of Map.groupBy(shards, (shard) => !events.used.has(shard))) {
      for (const shard of some) {
        lane.shards.set(shard, isFirst ? "first" : "again");
        events.used.add(shard);
      }
      lane.idleCount = 0;
      events.claim(lane, some, isFirst);
    }
  }

  #dial(address: string): void {
    if (this.#open.has(address) || this.#dialing.has(address) || this.#parts.events.isFixed()) return;
    this.#dialing.add(address);
    const goOn = (): void => {
      this.#dialing.delete(address);
      this.#route();
    };
    this.#join(address)
      .then(goOn)
      .catch((reason: unknown) => this.#parts.endAll(CfsError.from(reason)));
  }

  async #join(address: string): Promise<void> {
    const { clock, join, endAll } = this.#parts;
    const pauses = this.#pauses.get(address);
    if (pauses === undefined) this.#pauses.set(address, new BackOff(retryMs, retryMaxMs));
    else await pause(clock, pauses.next());
    try {
      const lane = await join(address);
      if (!lane.isEnded) this.#open.set(address, lane);
    } catch (reason) {
      // No lane is left that could bring the next map.
      if (this.#open.size === 0) endAll(CfsError.from(reason));
    }
  }

  /** With each ping. A server that has not answered since `silentSinceMs` loses its lane. */
  tick(silentSinceMs: number): void {
    const { lanes, events, endLane } = this.#parts;
    for (const [address, lane] of this.#open) {
      lane.idleCount++;
      this.#pauses.delete(address);
      if ((lane.answeredMs ?? 0) < silentSinceMs) endLane(lane, new CfsError("TIMED_OUT", `${address} does not answer`));
    }
    if (events.isFixed()) return;
    if (lanes.lacksLane) this.#noteStuck();
    if (this.#open.size > idleLanesMax && !lanes.isWaiting) this.#closeIdle();
    const { others } = this.#routes.map;
    if (this.#open.size < 2 && others.length > 0) this.#dial(others[this.#spareNumber++ % others.length] as string);
    if (this.#wanted.size > 0) this.#plan();
  }

  /**
   * Releases and claims wait behind the commands for a node that this mount cannot reach. The other
   * nodes still hear the mount, and would wait as long as the cut lasts.
   */
  #noteStuck(): void {
    const { lanes } = this.#parts;
    const rank = lanes.owedRank;
    if (rank !== this.#owed.rank) this.#owed = { rank, pingCount: 0 };
    if (rank > 0 && ++this.#owed.pingCount >= stuckPings) lanes.send(lanes.first, { type: "stuck" }, "none");
  }

  /** The server keeps the leases, and summons the mount when it needs one back. */
  #closeIdle(): void {
    const { lanes, events, endLane } = this.#parts;
    const busy = new Set([0, ...events.busyPlaces()].map((place) => lanes.of(place)));
    for (const lane of lanes.list.toSorted((one, other) => other.idleCount - one.idleCount)) {
      if (this.#open.size <= idleLanesMax || lane.idleCount < idlePings) return;
      if (busy.has(lane) || lane.underWay.length + lane.openCloses.length + lane.openClaims > 0) continue;
      endLane(lane, new CfsError("AGAIN", "the connection is idle"));
      for (const shard of lane.shards.keys()) this.#wanted.delete(shard);
    }
  }

  /** The session has resumed. */
  goOn(): void {
    this.#plan();
  }
}

export function addressOfShard({ map, coordinator }: Routes, shard: number): string {
  return map.others[(map.servers[shard] ?? 0) - 1] ?? coordinator;
}
