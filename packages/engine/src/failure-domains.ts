/** Which nodes can be lost together, as their labels say. Pure. */
import type { NodeRecord } from "@cfs/namespace";

/** From the largest unit to the smallest. Other labels are notes for people. */
const domainLabels = ["zone", "rack", "host"];

/**
 * By node: its label of the largest unit in which the nodes differ, such as "rack=a". A node
 * without that label is missing in the result.
 */
export function failureDomains(nodes: readonly Pick<NodeRecord, "number" | "labels" | "state">[]): ReadonlyMap<number, string> {
  const present = nodes.filter(({ state }) => state !== "removed");
  for (const name of domainLabels) {
    const found = present.flatMap(({ number, labels }) =>
      labels.filter((one) => one.startsWith(`${name}=`)).map((one) => [number, one] as const),
    );
    if (new Set(found.map(([, label]) => label)).size > 1) return new Map(found);
  }
  return new Map();
}
