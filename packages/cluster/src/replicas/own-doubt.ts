/**
 * A voter whose copies of the journal may all have gone bad is unsure after each start
 * (docs/adr/0133-unsure-voters.md). It needs no more copies than drives may fail for that.
 */
import { firstGroup, treeTableOf } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import { autoCode } from "@cfs/storage";

const usualParity = 2;

export function mayHaveForgotten(copyCount: number, parities: readonly number[] = []): boolean {
  return copyCount <= Math.max(usualParity, ...parities);
}

/** Call it before the node hears another one. */
export async function doubtOwnLog(replicas: Pick<Replicas, "driver" | "machine" | "map">, copyCount: number): Promise<void> {
  const { nodes = [], isAuto = false } = replicas.map ?? {};
  const { state } = replicas.machine(firstGroup);
  const trees = nodes.length < 2 || state.trees.number === 0 ? [] : [...(await treeTableOf(state)).values()];
  const settings = [...trees.flatMap(({ storage }) => storage?.redundancy ?? []), ...(isAuto ? (["auto"] as const) : [])];
  const nodeCount = nodes.filter((node) => node.state !== "removed").length;
  const parities = settings.map((setting) => (setting === "auto" ? autoCode(nodeCount) : setting)?.m ?? 0);
  if (mayHaveForgotten(copyCount, [...new Set(parities)])) replicas.driver.standings.doubt();
}
