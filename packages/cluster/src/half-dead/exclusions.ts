/**
 * Decides which half-dead nodes count as down (docs/adr/0098-half-dead-servers.md). Pure.
 *
 * Invariant: a node is excluded only while a majority of the voters works without it. A fault that
 * all nodes share excludes nobody, because no other node could do better.
 */

/** "drives": they hang. "packets": small ones pass, and large ones do not. */
export type Fault = "drives" | "packets";

export interface Finding {
  readonly node: number;
  readonly fault: Fault;
  /** All nodes treat it as down. */
  readonly isExcluded: boolean;
}

export interface ExclusionFacts {
  /** Of the first shard. */
  readonly voters: readonly number[];
  readonly faults: ReadonlyMap<number, Fault>;
  readonly isReachable: (node: number) => boolean;
  /** It has no fault yet, but may be about to get one. */
  readonly isSuspect: (node: number) => boolean;
  readonly wasExcluded: (node: number) => boolean;
}

/** Each continues "server 2 …". */
export const faultTexts: Readonly<Record<Fault, string>> = { drives: "has a drive that hangs", packets: "loses large packets" };

export function findingsOf({ voters, faults, isReachable, isSuspect, wasExcluded }: ExclusionFacts): Finding[] {
  const working = voters.filter((node) => isReachable(node) && !faults.has(node));
  const proven = working.filter((node) => !isSuspect(node));
  return [...faults].map(([node, fault]) => ({
    node,
    fault,
    isExcluded: 2 * (wasExcluded(node) ? working : proven).length > voters.length,
  }));
}

/** If large packets reach few voters, the fault is probably at the node that sends them. */
export function isSenderAtFault({ voters, faults }: Pick<ExclusionFacts, "voters" | "faults">): boolean {
  return 2 * voters.filter((node) => faults.get(node) === "packets").length > voters.length;
}
