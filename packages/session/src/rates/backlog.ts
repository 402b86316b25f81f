/**
 * How much a limited mount may have under way. Its fsync, its reads and its releases wait behind
 * that, so it is about half a second of its share of the limit.
 */
import type { Cost, RateAccount } from "./rate-account.ts";

const backlogMs = 500;
/** Less would keep writes from filling a segment, and commands from sharing a sync. */
const least: Cost = { bytes: 1 << 20, operations: 8 };

/** A figure that is 0 sets no bound. */
export const noBacklog: Cost = { bytes: 0, operations: 0 };
/** A mount of an older release does not hear of its backlog, and finds that of bytes by itself. */
export const oldMountBacklog: Cost = { bytes: 4 << 20, operations: 8192 };

export function backlogOf(accounts: readonly Pick<RateAccount, "rule" | "mountCount">[]): Cost {
  const bound = (name: "bytesPerSecond" | "operationsPerSecond", leastAmount: number): number => {
    const shares = accounts.filter(({ rule }) => rule[name] > 0).map(({ rule, mountCount }) => rule[name] / mountCount);
    return shares.length === 0 ? 0 : Math.max(leastAmount, Math.floor((Math.min(...shares) * backlogMs) / 1000));
  };
  return { bytes: bound("bytesPerSecond", least.bytes), operations: bound("operationsPerSecond", least.operations) };
}

/** The difference is not worth a message. */
export function isNear(one: Cost, other: Cost): boolean {
  const isNearAmount = (a: number, b: number): boolean => 4 * Math.abs(a - b) <= Math.min(a, b);
  return isNearAmount(one.bytes, other.bytes) && isNearAmount(one.operations, other.operations);
}
