/**
 * One quota on the coordinator: what each mount may still write under it, and when servers bar it.
 *
 * Invariant: the usage and the holds of all mounts together exceed the limit by at most 1 %, and
 * with one mount not at all. For that `used` must have been read after the wish has arrived.
 */
import type { ClientId } from "@cfs/core";
import { limitInForce, measures, noAmount } from "@cfs/namespace";
import type { Amount, CreditAnswer, CreditWish, Measure, Quota, QuotaReport } from "@cfs/namespace";

export interface Now {
  readonly sec: number;
  readonly monotonicMs: number;
}

interface Hold {
  /** What the mount may have that is not in the usage yet. */
  readonly amount: Amount;
  readonly untilMs: number;
}

/** A mount reports twice a second while it holds something. */
const holdMs = 10_000;
/** While a mount waits for what others hold, these get no more than they need. */
const contendedMs = 2_000;
/** Changes that mounts had confirmed under another limit have arrived after this time. */
const settleMs = 10_000;
const creditMax: Amount = { bytes: 4 * 2 ** 30, inodes: 100_000 };
const slackShare = 0.01;
/** So far above a limit only a mount gets that ignores its credit, or has late changes. */
const toleranceMin: Amount = { bytes: 16 << 20, inodes: 1_000 };

/** About the most that a mount has under way. */
const backlog: Amount = { bytes: 64 << 20, inodes: 8_192 };
/** Each mount that holds something has told a new coordinator so after this time. */
const reportedMs = 3_000;

const amountOf = (of: (measure: Measure) => number): Amount => ({ bytes: of("bytes"), inodes: of("inodes") });

export class QuotaLedger {
  quota: Quota;
  /** As last read. */
  used: Amount = noAmount;
  readonly #holds = new Map<ClientId, Hold>();
  /** For what an earlier coordinator has allowed. */
  #unknown: Hold = { amount: noAmount, untilMs: 0 };
  #contendedUntilMs = 0;
  /** The usage that mounts may have reached without breaking a rule. */
  readonly #excused: Record<Measure, { limit: number; sinceMs: number; amount: number } | null> = { bytes: null, inodes: null };

  constructor(quota: Quota) {
    this.quota = quota;
  }

  /** Mounts go on under a new roster. They could not report since the last one. */
  beginRoster(nowMs: number): void {
    for (const [clientId, { amount }] of this.#holds) this.#holds.set(clientId, { amount, untilMs: nowMs + holdMs });
    // Shards that were dark add their usage now, and no mount has broken a rule for that.
    for (const measure of measures) this.#excused[measure] = null;
  }

  /** So many mounts may hold something that this coordinator has not heard of. */
  expect(mountCount: number, nowMs: number): void {
    this.#unknown = { amount: amountOf((measure) => mountCount * backlog[measure]), untilMs: nowMs + reportedMs };
  }

  /** Before the usage is read. */
  dropHolds(nowMs: number, hasSession: (clientId: ClientId) => boolean): void {
    for (const [clientId, { untilMs }] of this.#holds) if (untilMs <= nowMs || !hasSession(clientId)) this.#holds.delete(clientId);
  }

  #held(measure: Measure): number {
    let sum = 0;
    for (const { amount } of this.#holds.values()) sum += amount[measure];
    return sum;
  }

  answer(clientId: ClientId, { need, pending, left, wantsMore }: CreditWish, now: Now): CreditAnswer {
    this.#holds.delete(clientId);
    const room = amountOf((measure) => limitInForce(this.quota, measure, now.sec) - this.used[measure]);
    const unknown = now.monotonicMs < this.#unknown.untilMs ? this.#unknown.amount : noAmount;
    const free = amountOf((measure) => room[measure] - pending[measure] - this.#held(measure) - unknown[measure]);
    const lacks = (isShort: (measure: Measure) => boolean): boolean => measures.some((measure) => need[measure] > 0 && isShort(measure));
    const isFull = lacks((measure) => need[measure] > room[measure]);
    const isOwnFault = lacks((measure) => need[measure] + pending[measure] > room[measure]);
    const isTaken = lacks((measure) => need[measure] > free[measure] + slackShare * limitInForce(this.quota, measure, now.sec));
    if (isTaken && !isOwnFault) this.#contendedUntilMs = now.monotonicMs + contendedMs;
    const share = wantsMore && now.monotonicMs >= this.#contendedUntilMs ? 1 / (2 * (this.#holds.size + 2)) : 0;
    const credit = amountOf((measure) => {
      const extra = free[measure] === Infinity ? (wantsMore ? Infinity : 0) : Math.floor(free[measure] * share);
      return Math.max(isOwnFault || isTaken ? 0 : need[measure], Math.min(extra, creditMax[measure]));
    });
    // The mount goes on spending what it had until the answer comes.
    const amount = amountOf((measure) => pending[measure] + Math.max(credit[measure], left[measure]));
    if (amount.bytes + amount.inodes > 0) this.#holds.set(clientId, { amount, untilMs: now.monotonicMs + holdMs });
    return { credit, isFull };
  }

  isFull(measure: Measure, nowSec: number): boolean {
    return this.used[measure] >= limitInForce(this.quota, measure, nowSec);
  }

  /**
   * The usage has grown in a way that credits do not explain. A quota that was set below the usage
   * is no reason, because mounts have confirmed their writes. `isCounted` false: the count adds.
   */
  isOverdrawn(measure: Measure, now: Now, isCounted: boolean): boolean {
    const limit = limitInForce(this.quota, measure, now.sec);
    const possible = this.used[measure] + this.#held(measure);
    const old = this.#excused[measure];
    const excused = old?.limit === limit && isCounted ? old : { limit, sinceMs: now.monotonicMs, amount: possible };
    excused.amount = now.monotonicMs < excused.sinceMs + settleMs ? possible : Math.min(excused.amount, possible);
    this.#excused[measure] = excused;
    return this.used[measure] > Math.max(limit, excused.amount) + Math.max(toleranceMin[measure], 2 * slackShare * limit);
  }

  stateAt(nowSec: number): QuotaReport["state"] {
    if (measures.some((measure) => this.isFull(measure, nowSec))) return "full";
    return measures.some((measure) => this.#isAboveSoft(measure)) ? "soft" : "ok";
  }

  #isAboveSoft(measure: Measure): boolean {
    return this.quota[measure].soft > 0 && this.used[measure] > this.quota[measure].soft;
  }

  /** The record as it should be, if a grace period begins or ends now. */
  withGrace(nowSec: number): Quota | null {
    let { quota } = this;
    for (const measure of measures) {
      const isAbove = this.#isAboveSoft(measure);
      if (isAbove !== quota[measure].overSinceSec > 0)
        quota = { ...quota, [measure]: { ...quota[measure], overSinceSec: isAbove ? nowSec : 0 } };
    }
    return quota === this.quota ? null : quota;
  }
}
