/**
 * The true balance of each limit, on the coordinator, and the figures of the last half minute.
 *
 * A node spends a share of the balance, and reports that. What the nodes have spent too much is a
 * debt of all of them. Only nodes whose work waits divide the rate, so it follows the load.
 * Invariant: in any time, all nodes together spend the rate of that time plus a bounded amount.
 */
import { TokenBucket } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { burstMs, noCounts } from "./rate-rules.ts";
import type { RateBalance, RateCounts, RateRule, RateUse } from "./rate-rules.ts";

export interface RateFigures {
  readonly rule: RateRule;
  /** Since this node has had the rule. */
  readonly total: Readonly<RateCounts>;
  /** Of the last five whole seconds. */
  readonly bytesPerSecond: number;
  readonly operationsPerSecond: number;
  readonly isHeld: boolean;
  /** Of the reads and changes of the last half minute, 0 to 1. */
  readonly slowShare: number;
  readonly missesTarget: boolean;
}

interface Report {
  readonly use: RateUse;
  readonly atMs: number;
  /** What the node has spent lately; older reports count less. */
  readonly bytes: number;
  readonly operations: number;
}

interface Entry {
  rule: RateRule;
  readonly bytes: TokenBucket;
  readonly operations: TokenBucket;
  /** The last report of each node. */
  readonly nodes: Map<number, Report>;
  readonly total: RateCounts;
  readonly bySecond: Map<number, RateCounts>;
}

/** A node with work reports every 100 ms. */
const reportLifeMs = 500;
const memoryMs = 3_000;
/** A node gets at most the rate of this time more or less than the others. */
const evenMs = 100;
const keptSeconds = 30;
const rateSeconds = 5;
/** The target is one for the 99th percentile. */
const slowShareMax = 0.01;
/** A mount that does little must not raise an alarm with one slow call. */
const slowCountMin = 5;

function add(sum: RateCounts, more: Readonly<RateCounts>): RateCounts {
  for (const name of Object.keys(sum) as (keyof RateCounts)[]) sum[name] += more[name];
  return sum;
}

/** The node that reports last sees most of the debt. So a node that has had less gets more. */
function balanceOf(entry: Entry, own: Report): RateBalance {
  const reports = [...entry.nodes.values()].filter(({ atMs }) => own.atMs - atMs <= reportLifeMs);
  const sharing = reports.filter((report) => report === own || report.use.isHungry);
  const balance = (name: "bytes" | "operations", perSecond: number): number => {
    const lead = sharing.reduce((sum, report) => sum + own[name] - report[name], 0);
    const leadMax = (sharing.length * perSecond * evenMs) / 1000;
    return entry[name].balance(own.atMs) - Math.max(-leadMax, Math.min(lead, leadMax));
  };
  return {
    key: own.use.key,
    bytes: balance("bytes", entry.rule.bytesPerSecond),
    operations: balance("operations", entry.rule.operationsPerSecond),
    nodeCount: sharing.length,
    // A mount can work on several nodes, so a sum would be too high.
    mountCount: Math.max(1, ...reports.map(({ use }) => use.mountCount)),
  };
}

export class RateBook {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #entries: ReadonlyMap<string, Entry> = new Map();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  setRules(rules: readonly RateRule[]): void {
    this.#entries = new Map(rules.map((rule) => [rule.key, this.#entryFor(rule)]));
  }

  /** A new limit forgives the debt of the old one, which could take long at a lower rate. */
  #entryFor(rule: RateRule): Entry {
    const [known, nowMs] = [this.#entries.get(rule.key), this.#clock.monotonicMs()];
    const bytes = new TokenBucket(burstMs);
    const operations = new TokenBucket(burstMs);
    const entry: Entry = known ?? { rule, bytes, operations, nodes: new Map(), total: noCounts(), bySecond: new Map() };
    if (known?.rule.bytesPerSecond !== rule.bytesPerSecond) entry.bytes.set(rule.bytesPerSecond, nowMs);
    if (known?.rule.operationsPerSecond !== rule.operationsPerSecond) entry.operations.set(rule.operationsPerSecond, nowMs);
    if (entry.rule.latencyTargetMs !== rule.latencyTargetMs)
      for (const counts of entry.bySecond.values()) [counts.timedCount, counts.slowCount] = [0, 0];
    entry.rule = rule;
    return entry;
  }

  settle(node: number, uses: readonly RateUse[]): RateBalance[] {
    const nowMs = this.#clock.monotonicMs();
    return uses.flatMap((use) => {
      const entry = this.#entries.get(use.key);
      if (entry === undefined) return [];
      this.#count(entry, use, Math.floor(nowMs / 1000));
      entry.bytes.spendLate(use.bytes, nowMs);
      entry.operations.spendLate(use.operations, nowMs);
      const last = entry.nodes.get(node);
      const kept = last === undefined ? 0 : Math.exp((last.atMs - nowMs) / memoryMs);
      const [bytes, operations] = [(last?.bytes ?? 0) * kept + use.bytes, (last?.operations ?? 0) * kept + use.operations];
      const own = { use, atMs: nowMs, bytes, operations };
      entry.nodes.set(node, own);
      return [balanceOf(entry, own)];
    });
  }

  #count({ total, bySecond }: Entry, use: RateUse, second: number): void {
    add(total, use);
    bySecond.set(second, add(bySecond.get(second) ?? noCounts(), use));
    if (bySecond.size > keptSeconds + 1) bySecond.delete(bySecond.keys().next().value as number);
  }

  get figures(): RateFigures[] {
    const second = Math.floor(this.#clock.monotonicMs() / 1000);
    return [...this.#entries.values()].map(({ rule, total, bySecond }) => {
      const sum = (first: number, end: number): RateCounts =>
        [...bySecond].reduce((counts, [at, more]) => (at >= first && at < end ? add(counts, more) : counts), noCounts());
      const [recent, { timedCount, slowCount }] = [sum(second - rateSeconds, second), sum(second - keptSeconds, second + 1)];
      const slowShare = slowCount / Math.max(1, timedCount);
      return {
        rule,
        total,
        bytesPerSecond: recent.bytes / rateSeconds,
        operationsPerSecond: recent.operations / rateSeconds,
        isHeld: recent.heldMs > 0,
        slowShare,
        missesTarget: slowCount >= slowCountMin && slowShare > slowShareMax,
      };
    });
  }
}
