/**
 * What one node knows about one rule: its share of the limits, and the use since its last report.
 */
import { TokenBucket } from "@cfs/core";
import { burstMs, isLimited, noCounts } from "./rate-rules.ts";
import type { RateBalance, RateCounts, RateRule, RateUse } from "./rate-rules.ts";

export interface Cost {
  readonly bytes: number;
  readonly operations: number;
}

/** Work that others wait for may run so far ahead of a limit, beside the backlog of its mount. */
const debtMs = 2_000;
/** A mount counts as working for so long. */
const workingMs = 2_000;

export class RateAccount {
  rule: RateRule;
  counts: RateCounts = noCounts();
  /** Work has waited for this account since the last report. */
  isHungry = false;
  /** The mounts that work, on all nodes. */
  mountCount = 1;
  /** The work under way for which this account has the weight. */
  loadBytes = 0;
  /** No report has been answered lately, so this node has the smallest share. */
  isGuessing = true;
  readonly #bytes = new TokenBucket(burstMs);
  readonly #operations = new TokenBucket(burstMs);
  /** When each mount has sent something last. */
  readonly #mounts = new Map<object, number>();

  constructor(rule: RateRule, nodeCount: number, nowMs: number) {
    this.rule = rule;
    this.#bytes.set(rule.bytesPerSecond / nodeCount, nowMs);
    this.#operations.set(rule.operationsPerSecond / nodeCount, nowMs);
  }

  /** `backlog`: null, or what the mount may have under way, if others wait for this work. */
  waitMs(cost: Cost, backlog: Cost | null, nowMs: number): number {
    const { bytesPerSecond, operationsPerSecond } = this.rule;
    const bytesDebt = backlog === null ? 0 : backlog.bytes + (bytesPerSecond * debtMs) / 1000;
    const operationsDebt = backlog === null ? 0 : backlog.operations + (operationsPerSecond * debtMs) / 1000;
    return Math.max(
      cost.bytes === 0 ? 0 : this.#bytes.waitMs(nowMs, bytesDebt),
      cost.operations === 0 ? 0 : this.#operations.waitMs(nowMs, operationsDebt),
    );
  }

  spend({ bytes, operations }: Cost, mount: object, nowMs: number): void {
    this.counts.bytes += bytes;
    this.counts.operations += operations;
    if (!isLimited(this.rule)) return;
    this.#bytes.spend(bytes, nowMs);
    this.#operations.spend(operations, nowMs);
    this.#mounts.set(mount, nowMs);
  }

  observe(latencyMs: number): void {
    if (this.rule.latencyTargetMs === 0) return;
    this.counts.timedCount++;
    if (latencyMs > this.rule.latencyTargetMs) this.counts.slowCount++;
  }

  /** Null if there is nothing to report. */
  takeUse(nowMs: number): RateUse | null {
    const { counts, isHungry } = this;
    for (const [mount, atMs] of this.#mounts) if (nowMs - atMs > workingMs) this.#mounts.delete(mount);
    if (!isHungry && Object.values(counts).every((count) => count === 0)) return null;
    [this.counts, this.isHungry] = [noCounts(), false];
    return { key: this.rule.key, ...counts, isHungry, mountCount: this.#mounts.size };
  }

  /** The balance lacks what this node has spent since its report. */
  settled({ bytes, operations, nodeCount, mountCount }: RateBalance, nowMs: number): void {
    this.#bytes.set(this.rule.bytesPerSecond / nodeCount, nowMs, bytes / nodeCount - this.counts.bytes);
    this.#operations.set(this.rule.operationsPerSecond / nodeCount, nowMs, operations / nodeCount - this.counts.operations);
    [this.mountCount, this.isGuessing] = [mountCount, false];
  }

  /** Other nodes may begin at the same time as this one. A debt stays. */
  rest(nodeCount: number, nowMs: number): void {
    this.#bytes.set(this.rule.bytesPerSecond / nodeCount, nowMs, this.#bytes.balance(nowMs));
    this.#operations.set(this.rule.operationsPerSecond / nodeCount, nowMs, this.#operations.balance(nowMs));
    this.isGuessing = true;
  }

  /** As in the book, a new limit forgives the debt. */
  change(rule: RateRule, nodeCount: number, nowMs: number): void {
    if (rule.bytesPerSecond !== this.rule.bytesPerSecond) this.#bytes.set(rule.bytesPerSecond / nodeCount, nowMs);
    if (rule.operationsPerSecond !== this.rule.operationsPerSecond) this.#operations.set(rule.operationsPerSecond / nodeCount, nowMs);
    this.rule = rule;
  }
}
