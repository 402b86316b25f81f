/**
 * Parts busy shards that one node serves. Pure.
 *
 * A busy shard changes places with a quiet one. So the numbers of shards stay even, and nothing has
 * to move back when the load ends.
 */
import { spreadLeaders } from "./leader-plan.ts";
import type { ShardChoice } from "./leader-plan.ts";

export interface LoadedShard extends ShardChoice {
  /** Calls in a second. */
  readonly load: number;
}

interface Exchange {
  readonly busy: number;
  readonly to: number;
  /** Undefined if that node has fewer shards, and gives none back. */
  readonly quiet: number | undefined;
  /** The higher load of both nodes afterwards. */
  readonly peak: number;
}

/** A node with less has time to spare. */
const loadMin = 500;
/** A new leader begins with cold caches, so the busiest node must lose this share of its load. */
const gainMin = 0.2;

/** Returns the leaders. They are the given ones unless others are clearly better. */
export function shareLoad(shards: readonly LoadedShard[]): number[] {
  const given = shards.map(({ leader }) => leader);
  const peakOf = (owners: readonly number[]): number => Math.max(...loadsOf(shards, owners).values());
  if (peakOf(given) < loadMin) return given;
  const owners = [...given];
  // Each exchange lowers the sum of the squares of the loads, so this ends.
  for (let best = bestExchange(shards, owners); best !== null; best = bestExchange(shards, owners)) {
    if (best.quiet !== undefined) owners[best.quiet] = owners[best.busy] as number;
    owners[best.busy] = best.to;
  }
  const even = spreadLeaders(shards.map(({ fit }, shard) => ({ leader: owners[shard] as number, fit })));
  return peakOf(even) <= (1 - gainMin) * peakOf(given) ? even : given;
}

function loadsOf(shards: readonly LoadedShard[], owners: readonly number[]): Map<number, number> {
  const loads = new Map<number, number>();
  for (const [shard, node] of owners.entries()) loads.set(node, (loads.get(node) ?? 0) + (shards[shard]?.load ?? 0));
  return loads;
}

/** The one that helps the busiest node most. Null if none takes a tenth of its load. */
function bestExchange(shards: readonly LoadedShard[], owners: readonly number[]): Exchange | null {
  const loads = loadsOf(shards, owners);
  const [from, peak] = [...loads].reduce((one, other) => (other[1] > one[1] ? other : one));
  const shardsOf = Map.groupBy(owners.keys(), (shard) => owners[shard]);
  const loadOf = (shard: number | undefined): number => (shard === undefined ? 0 : (shards[shard]?.load ?? 0));
  const own = shardsOf.get(from) ?? [];
  let best: Exchange | null = null;
  for (const busy of own)
    for (const to of shards[busy]?.fit ?? []) {
      const theirs = shardsOf.get(to) ?? [];
      const partners = theirs.length < own.length ? [undefined] : theirs.filter((shard) => shards[shard]?.fit.includes(from));
      for (const quiet of partners) {
        const moved = loadOf(busy) - loadOf(quiet);
        const after = Math.max(peak - moved, (loads.get(to) ?? 0) + moved);
        if (after < (best?.peak ?? (1 - gainMin / 2) * peak)) best = { busy, to, quiet, peak: after };
      }
    }
  return best;
}
