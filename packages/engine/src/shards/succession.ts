/**
 * The coordinator seems to be gone, so the voters elect the next one as soon as its lease is over.
 *
 * A broken or refused connection proves no death, because a firewall does the same. So this only
 * drops the part of the voters' faith on which no lease relies. Raft keeps the rest.
 */
import { stretchOf } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { GroupId, MultiRaft } from "@cfs/replication";

export interface SuccessionParts extends Pick<Clock, "patience"> {
  readonly driver: Pick<MultiRaft<unknown>, "broken" | "campaign" | "status" | "steer">;
  readonly clock: Clock;
  readonly group: GroupId;
  /** The place of this node among the voters that are left. They ask one after the other. */
  readonly order: number;
  readonly isBack: () => boolean;
}

export const leaseTicks = 5;
const leaseMs = 500;
/** An election takes less. */
const turnMs = 250;
const lookMs = 25;

/** The result ends the attempts. */
export function beginSuccession(parts: SuccessionParts): () => void {
  const { driver, clock, group, order, isBack } = parts;
  const before = driver.status(group);
  // Faith is counted in ticks, which come late under load.
  const freeMs = clock.monotonicMs() + leaseMs * stretchOf(parts);
  let askMs = order === 0 ? 0 : freeMs + order * turnMs * stretchOf(parts);
  let seenTerm = before.term;
  const look = (): void => {
    if (driver.broken !== null) return;
    const { leader, role, term } = driver.status(group);
    if (leader !== 0 && (term !== before.term || isBack())) return;
    const nowMs = clock.monotonicMs();
    const isEarly = nowMs < freeMs + turnMs;
    // Each time, because the last words of the leader may come after the news of its end.
    driver.steer(group, (raft) => raft.doubtLeader());
    // An election is under way.
    if (term !== seenTerm) askMs = nowMs + (order + 2) * turnMs * stretchOf(parts);
    seenTerm = term;
    // Voters ignore the question while they keep faith, so a pre-candidate asks again.
    if (nowMs >= askMs && role !== "candidate") driver.campaign(group);
    cancel = clock.after((isEarly ? lookMs : turnMs) * stretchOf(parts), look);
  };
  let cancel = clock.after(0, look);
  return () => cancel();
}
