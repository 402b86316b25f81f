/** Whether the cluster can do without some of its nodes for a while. Pure. */
import type { Tolerance } from "@cfs/storage";

export interface StopFacts {
  /** Of each shard. */
  readonly voterSets: readonly (readonly number[])[];
  /** The node is up, and follows the log. */
  readonly isWorking: (node: number) => boolean;
  /** Of the data that survives least, beyond what is missing now. */
  readonly tolerance: Pick<Tolerance, "nodes" | "domains">;
  readonly domainOf: (node: number) => string | undefined;
  /** The nodes that `tolerance.nodes` counts as one have the same value. */
  readonly hosts?: ReadonlyMap<number, number>;
}

/** How many units can be lost while the voters that are `up` stay a majority. */
export function spareUnitsOf(up: readonly number[], voterCount: number, unitOf: (node: number) => unknown): number {
  const sizes = [...Map.groupBy(up, unitOf).values()].map(({ length }) => length).toSorted((one, other) => other - one);
  let left = up.length;
  return sizes.findIndex((size) => (left -= size) <= voterCount / 2);
}

export function named(nodes: readonly number[]): string {
  return `server${nodes.length === 1 ? "" : "s"} ${nodes.toSorted((one, other) => one - other).join(", ")}`;
}

/** What it would cost to stop all these running nodes; null for nothing. */
export function riskOfStopping(
  { voterSets, isWorking, tolerance, domainOf, hosts }: StopFacts,
  stopping: readonly number[],
): string | null {
  if (stopping.length === 0) return null;
  for (const voters of voterSets.filter((set) => set.some((node) => stopping.includes(node)))) {
    const missing = voters.filter((node) => stopping.includes(node) || !isWorking(node));
    if (voters.length === 1) return `no other server can take over from ${named(voters)}`;
    if (2 * missing.length >= voters.length) return `it takes a majority of the ${named(voters)}, and ${named(missing)} would be missing`;
  }
  const domainCount = new Set(stopping.map((node) => domainOf(node) ?? node)).size;
  const hostCount = new Set(stopping.map((node) => hosts?.get(node) ?? node)).size;
  const isReadable = hostCount <= tolerance.nodes || domainCount <= tolerance.domains;
  return isReadable ? null : `some file data may have too few fragments without ${named(stopping)}`;
}
