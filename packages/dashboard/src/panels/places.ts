/** Under which title the dashboard shows each server. Pure. */
import type { Node } from "@cfs/api";

type Labelled = Pick<Node, "number" | "labels">;

export interface Places {
  /** By server: such as "rack a, host n1", or "" for the rest. */
  readonly places: ReadonlyMap<number, string>;
  readonly restTitle: string;
}

const named = ({ labels }: Labelled, name: string): string | undefined => labels.findLast((one) => one.startsWith(`${name}=`));

/** From the labels alone, because the status needs a majority. */
export function placesOf(nodes: readonly Labelled[]): Places {
  const countOf = (name: string): number => new Set(nodes.flatMap((node) => named(node, name) ?? [])).size;
  const upper = ["zone", "rack"].find((name) => countOf(name) > 1) ?? "rack";
  // Each rack may have its own "host=1".
  const hosts = Map.groupBy(nodes, (node) => `${named(node, upper)} ${named(node, "host")}`);
  const places = new Map<number, string>();
  for (const own of hosts.values())
    for (const node of own) {
      const names = own.length > 1 ? [upper, "host"] : [upper];
      places.set(node.number, names.flatMap((name) => named(node, name)?.replace("=", " ") ?? []).join(", "));
    }
  return { places, restTitle: countOf(upper) > 0 ? `Without a ${upper}` : "Hosts with one server" };
}
