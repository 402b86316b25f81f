/** Decides which node serves which shard. Pure. */

export interface ShardChoice {
  /** 0 when it has none. */
  readonly leader: number;
  /** The nodes that may serve it; at least one. */
  readonly fit: readonly number[];
}

class Loads extends Map<number, number> {
  of(node: number): number {
    return this.get(node) ?? 0;
  }

  add(node: number, count: number): void {
    this.set(node, this.of(node) + count);
  }

  lowest(nodes: readonly number[]): number {
    return nodes.reduce((one, other) => (this.of(other) < this.of(one) ? other : one));
  }
}

/** A leader that is fit stays. Each other shard goes to its fit node with the fewest shards. */
export function replaceLeaders(shards: readonly ShardChoice[]): number[] {
  const loads = new Loads();
  for (const { leader, fit } of shards) if (fit.includes(leader)) loads.add(leader, 1);
  return shards.map(({ leader, fit }) => {
    if (fit.includes(leader)) return leader;
    const node = loads.lowest(fit);
    loads.add(node, 1);
    return node;
  });
}

/** Also moves shards, until no single move makes the numbers more even. */
export function spreadLeaders(shards: readonly ShardChoice[]): number[] {
  const owners = replaceLeaders(shards);
  const loads = new Loads();
  for (const node of owners) loads.add(node, 1);
  // The nodes with the most shards give first, so that few shards move.
  for (let level = Math.max(...loads.values()), isUneven = true; isUneven; level--) {
    isUneven = false;
    for (const [shard, { fit }] of shards.entries()) {
      const [from, to] = [owners[shard] as number, loads.lowest(fit)];
      if (loads.of(from) <= loads.of(to) + 1) continue;
      isUneven = true;
      if (loads.of(from) < level) continue;
      loads.add(from, -1);
      loads.add(to, 1);
      owners[shard] = to;
    }
  }
  return owners;
}

/** A shard waits for all that move with it, because they share the processor. */
const movesMax = 16;

/**
 * The next roster on the way to `wanted`. `keeperOf`: the node that serves a shard and can go on
 * with that. Shards without one always move.
 */
export function nextLeaders(wanted: readonly number[], keeperOf: (shard: number) => number | undefined): number[] {
  const keepers = wanted.map((node, shard) => (node === 0 ? 0 : keeperOf(shard)));
  let leftCount = movesMax;
  return wanted.map((node, shard) => {
    const keeper = keepers[shard] ?? node;
    return keeper === node || leftCount-- > 0 ? node : keeper;
  });
}

/** Applies the wishes in their order, and skips one that would leave no node. */
export function prefer(nodes: readonly number[], ...wishes: readonly ((node: number) => boolean)[]): readonly number[] {
  return wishes.reduce((left, wish) => (left.some(wish) ? left.filter(wish) : left), nodes);
}
