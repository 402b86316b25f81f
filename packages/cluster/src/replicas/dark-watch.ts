/**
 * Decides which shards an epoch leaves out, and when to try them again
 * (docs/internals/dark-shards.md). A wrong decision costs time, and never data.
 */
import type { Clock } from "@cfs/core";
import type { Offer, ReplicaView } from "../epoch-calls.ts";
import type { FailedNodes } from "../peers/failed-nodes.ts";
import { voterWait } from "./obstacles.ts";
import type { Obstacle } from "./obstacles.ts";

export interface Darkness {
  readonly shards: readonly number[];
  /** The nodes that these shards wait for, in ascending order. */
  readonly missing: readonly number[];
  /** Of one shard whose majority runs. A contradiction comes first. */
  readonly obstacle?: Obstacle;
  /** By the clock of this node, unsure voters wait no longer than this. */
  readonly untilMs?: number;
}

export interface DarkWatchParts {
  readonly isUp: (node: number) => boolean;
  /** Default: no node has failed. */
  readonly failed?: () => Pick<FailedNodes, "all" | "leftMs">;
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** A restart or a short cut passes sooner. An epoch with dark shards suspends some mounts. */
const patienceMs = 5_000;

/** The replica with the newest log knows the voters. */
export function newestReplica(shard: number, offers: ReadonlyMap<number, Offer>): ReplicaView | undefined {
  const views = [...offers.values()].flatMap(({ replicas }) => replicas[shard] ?? []);
  return views.toSorted((one, other) => other.lastTerm - one.lastTerm || other.lastIndex - one.lastIndex)[0];
}

export class DarkWatch {
  readonly #parts: DarkWatchParts;
  /** Since when each attempt has found the shard without a majority. */
  readonly #sinceMs = new Map<number, number>();

  constructor(parts: DarkWatchParts) {
    this.#parts = parts;
  }

  /** Null if the shard can work, and if it lacks a majority. */
  obstacleOf(shard: number, offers: ReadonlyMap<number, Offer>): Obstacle | null {
    const { isUp, failed } = this.#parts;
    const { voters = [], quorums = [voters] } = newestReplica(shard, offers) ?? {};
    const viewOf = (node: number): ReplicaView | undefined => offers.get(node)?.replicas[shard] ?? undefined;
    const [contradiction] = voters.flatMap((node) => viewOf(node)?.contradiction ?? []);
    const unsure = new Set(voters.filter((node) => viewOf(node)?.isUnsure === true));
    return contradiction ?? (unsure.size === 0 ? null : voterWait({ quorums, isUp, unsure, failed: failed?.().all ?? new Set() }));
  }

  /** `members`: all nodes of the cluster. The first shard is never dark. */
  judge(shardCount: number, members: readonly number[], offers: ReadonlyMap<number, Offer>): Darkness {
    const { isUp, clock } = this.#parts;
    const [nowMs, shards, missing] = [clock.monotonicMs(), [] as number[], new Set<number>()];
    const obstacles: Obstacle[] = [];
    for (let shard = 1; shard < shardCount; shard++) {
      const { voters = [], quorums = [voters] } = newestReplica(shard, offers) ?? {};
      const isAble = (node: number): boolean => offers.get(node)?.replicas[shard]?.voters.includes(node) === true;
      const obstacle = this.obstacleOf(shard, offers);
      if (obstacle === null && voters.some(isAble) && quorums.every((quorum) => 2 * quorum.filter(isUp).length > quorum.length))
        this.#sinceMs.delete(shard);
      else if (!this.#sinceMs.has(shard)) this.#sinceMs.set(shard, nowMs);
      if (nowMs - (this.#sinceMs.get(shard) ?? nowMs) < patienceMs) continue;
      // Only the return of a node ends the lack of a majority, so one must be missing.
      const away = (voters.length > 0 ? voters : members).filter((node) => !isUp(node) || !offers.has(node));
      if (away.length > 0 || obstacle !== null) shards.push(shard);
      if (obstacle !== null) obstacles.push(obstacle);
      for (const node of away) missing.add(node);
    }
    const obstacle = obstacles.find((one) => "witness" in one) ?? obstacles[0];
    const untilMs = nowMs + Math.max(0, ...[...missing].map((node) => this.#parts.failed?.().leftMs(node) ?? 0));
    return { shards, missing: [...missing].toSorted((one, other) => one - other), ...(obstacle && { obstacle, untilMs }) };
  }

  /** Another node coordinates. */
  forget(): void {
    this.#sinceMs.clear();
  }
}
