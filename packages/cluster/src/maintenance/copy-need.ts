/**
 * How many copies of journal and state each node needs, so that the cluster survives as many lost
 * drives as its safest data (docs/adr/0080-journal-on-flash.md).
 */
import type { ReportRequest } from "@cfs/api";
import type { StorageSetting } from "@cfs/core";
import { treeTableOf } from "@cfs/engine";
import type { Ports, Replicas } from "@cfs/engine";
import type { ReplicaOverview } from "../replicas/replica-overview.ts";

export interface CopyNeedParts {
  readonly engine: Ports<"goals" | "storage" | "segments" | "overview" | "table" | "shards">;
  readonly replicas: Pick<Replicas, "voters">;
  readonly keeper: Pick<ReplicaOverview, "shards" | "hasExposedPayloads" | "areOthersMoving">;
  readonly isUp: (node: number) => boolean;
}

const usual = { k: 4, m: 2 };

/**
 * A node is lost with its last copy, and a shard with half of its voters. The fragments of a node
 * go with it, so one copy needs `isSpread`: no node has two fragments of a segment.
 */
export function copiesFor(parity: number, voterCount: number, isSpread: boolean): number {
  return Math.max(isSpread ? 1 : 2, Math.ceil((Math.max(usual.m, parity) + 1) / Math.ceil(Math.max(1, voterCount) / 2)));
}

export class CopyNeed {
  readonly #parts: CopyNeedParts;
  /** The different settings of directories, and the number of their table. */
  #known: { readonly number: number; readonly settings: readonly StorageSetting[] } | null = null;

  constructor(parts: CopyNeedParts) {
    this.#parts = parts;
  }

  async refresh(): Promise<void> {
    const { shards, storage } = this.#parts.engine;
    const { number } = shards.first.state.trees;
    if (number === this.#known?.number) return;
    const trees = number === 0 ? [] : [...(await treeTableOf(shards.first.state)).values()];
    const all = trees.filter((tree) => tree.storage !== undefined).map(({ root }) => storage.inTree(root));
    this.#known = { number, settings: [...new Map(all.map((one) => [JSON.stringify(one), one])).values()] };
  }

  get now(): Pick<ReportRequest, "copiesMin" | "mayReduceCopies"> {
    const { engine, replicas, keeper, isUp } = this.#parts;
    const { planner } = engine.segments;
    const { census, isCurrent } = engine.overview;
    const nodes = engine.table.nodes.filter(({ state }) => state === "ok");
    const isDataCalm = isCurrent && census.unreadableBytes + census.degradedBytes + census.moveBytes + census.reencodeBytes === 0;
    const areShardsCalm = engine.shards.team.isWhole && (nodes.length < 3 || !(keeper.hasExposedPayloads || keeper.areOthersMoving));
    const isCalm = this.#known !== null && isDataCalm && areShardsCalm && nodes.every(({ number }) => isUp(number));
    const settings = [engine.storage.inTree(0), ...(this.#known?.settings ?? [])];
    const parities = settings.flatMap((one) => [false, true].map((isOld) => planner.targets.ideal(engine.goals.wishOf(one, isOld)).m));
    const voterCount = Math.min(replicas.voters.length, ...keeper.shards.map(({ voters }) => voters.length));
    // The restart of one node must not make all others copy their state.
    const isSpread =
      nodes.length >= usual.k + usual.m && (!isCalm || (planner.newTolerance.nodes >= usual.m && census.unplacedFragments === 0));
    // An upgrade alone takes no copy away.
    const hasChosen = settings.some(({ redundancy, placement }) => (redundancy ?? placement) !== undefined);
    const copiesMin = copiesFor(Math.max(census.tolerance?.drives ?? 0, ...parities), voterCount, isSpread);
    return { copiesMin, mayReduceCopies: isCalm && hasChosen };
  }
}
