/** What people hear while unsure voters wait, or logs contradict each other. */
import type { Reason } from "@cfs/api";
import { named, obstacleText, voterWait } from "@cfs/cluster";
import type { Neighbours, Obstacle } from "@cfs/cluster";
import { counted } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import { reason } from "./reasons.ts";

/** `what` waits, such as "all shards". `leftMs`: until a server that is away counts as failed. */
export function obstacleReason(what: string, obstacle: Obstacle, leftMs: (node: number) => number): Reason {
  const why = obstacleText(obstacle);
  if ("witness" in obstacle) {
    const { witness, leader } = obstacle;
    const advice = `keep the drives of both; server ${witness} has writes that server ${leader} lacks, so stop server ${witness}, restart the others, and copy those writes out of its drives: cfs salvage --data DIR --to NEWDIR; then replace it as the manual says`;
    return reason("logs-contradict", `programs wait for ${what}: ${why}`, { advice });
  }
  const { awaited } = obstacle;
  const minutes = counted(Math.max(1, Math.ceil(Math.max(...awaited.map(leftMs)) / 60_000)), "minute");
  const advice = `start ${named(awaited)}; otherwise the others go on within ${minutes}, and synced writes are lost if their drives are damaged too; to go on now: cfs admin node fail ${awaited[0]}`;
  return reason("voters-wait", `programs wait for ${what}: ${why}`, { advice });
}

/** As this node sees it, which has asked the others for their votes. Null while the shard works. */
export function firstShardObstacle({ driver, leader }: Pick<Replicas, "driver" | "leader">, neighbours: Neighbours): Reason | null {
  if (leader !== 0 && neighbours.isUp(leader)) return null;
  const { configuration, unsure, contradiction } = driver.status(firstGroup);
  const quorums = [configuration.voters, configuration.votersOutgoing];
  const facts = { quorums, isUp: (node: number) => neighbours.isUp(node), unsure: new Set(unsure), failed: neighbours.failed.all };
  const obstacle = contradiction ?? voterWait(facts);
  return obstacle && obstacleReason("all shards", obstacle, (node) => neighbours.failed.leftMs(node));
}
