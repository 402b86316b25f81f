/**
 * The leader of the first shard takes over the other shards.
 *
 * It does not wait for their leases, because only the lease of the first shard protects answers.
 * Voters refuse it where their log is longer. Then it nominates one of them, which wins the
 * election, sends the missing entries and transfers the leadership back.
 */
import type { Clock } from "@cfs/core";
import type { GroupId, MultiRaft } from "@cfs/replication";

/** The first attempt has this long. Later ones get more, because a slow drive delays each vote. */
const attemptMs = 1_000;
/** An election with a refusal has so much of that time before the next voter is nominated. */
const nominationShare = 1 / 5;

interface Attempt {
  readonly count: number;
  readonly nominated: number[];
  sinceMs: number;
}

export class TakeOver {
  readonly #driver: Pick<MultiRaft<unknown>, "status" | "steer">;
  readonly #clock: Clock;
  readonly #attempts: Map<GroupId, Attempt> = new Map();

  constructor(driver: Pick<MultiRaft<unknown>, "status" | "steer">, clock: Clock) {
    this.#driver = driver;
    this.#clock = clock;
  }

  /** Does what is due for a group that this node does not lead yet. */
  step(group: GroupId): void {
    const attempt = this.#attempts.get(group);
    if (attempt === undefined) return this.#begin(group, 1);
    const nowMs = this.#clock.monotonicMs();
    const share = (nowMs - attempt.sinceMs) / (attempt.count * attemptMs);
    if (share < nominationShare) return;
    const { leader, refusedBy } = this.#driver.status(group);
    // That leader transfers the group. If it fails, the election timers of the group run out.
    if (leader !== 0) return;
    const nominee = refusedBy.find((node) => !attempt.nominated.includes(node));
    if (nominee !== undefined) {
      attempt.nominated.push(nominee);
      attempt.sinceMs = nowMs;
      this.#driver.steer(group, (raft) => raft.nominate(nominee));
    } else if (share >= 1) this.#begin(group, attempt.count + 1);
  }

  #begin(group: GroupId, count: number): void {
    this.#attempts.set(group, { count, nominated: [], sinceMs: this.#clock.monotonicMs() });
    this.#driver.steer(group, (raft) => raft.nominate(raft.status().id));
  }
}
