/**
 * A node takes over the shards that an epoch gives to it.
 *
 * It does not wait for their old leaders, because these shards have no leases.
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

  /**
   * Does what is due for a group that this node does not lead yet. `givers` transfer what they
   * lead.
   */
  step(group: GroupId, givers: readonly number[], stretch: number): void {
    const attempt = this.#attempts.get(group);
    if (attempt === undefined) {
      const status = this.#driver.status(group);
      // The transfer can come before the roster. A second election would void the table of leases.
      return this.#begin(group, 1, givers.includes(status.leader) || status.role === "candidate");
    }
    const nowMs = this.#clock.monotonicMs();
    const share = (nowMs - attempt.sinceMs) / (attempt.count * attemptMs * stretch);
    if (share < nominationShare) return;
    const { leader, refusedBy } = this.#driver.status(group);
    // That leader transfers the group.
    if (leader !== 0 && share < 1) return;
    const nominee = refusedBy.find((node) => !attempt.nominated.includes(node));
    if (nominee !== undefined) {
      attempt.nominated.push(nominee);
      attempt.sinceMs = nowMs;
      this.#driver.steer(group, (raft) => raft.nominate(nominee));
    } else if (share >= 1) this.#begin(group, attempt.count + 1);
  }

  #begin(group: GroupId, count: number, isGiven = false): void {
    this.#attempts.set(group, { count, nominated: [], sinceMs: this.#clock.monotonicMs() });
    if (!isGiven) this.#driver.steer(group, (raft) => raft.nominate(raft.status().id));
  }
}
