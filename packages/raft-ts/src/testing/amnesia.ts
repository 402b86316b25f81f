/**
 * Faults for a storm in which disks go back: a replica starts from an earlier durable state, or the
 * others count it as failed. Fewer than half of the voters are in one of these states at a time.
 */
import type { NodeId } from "../entry.ts";
import type { Cluster } from "./cluster.ts";

export class Amnesia {
  readonly #cluster: Cluster;
  readonly #chance: () => number;
  readonly #budget: number;
  /** They have forgotten something, and are not sure again. */
  readonly #forgetful = new Set<NodeId>();
  #failed: ReadonlySet<NodeId> = new Set();

  constructor(cluster: Cluster, chance: () => number, budget: number) {
    this.#cluster = cluster;
    this.#chance = chance;
    this.#budget = budget;
  }

  #mayHit(node: NodeId): boolean {
    for (const id of this.#forgetful) if (this.#cluster.at(id).isUp && !this.#cluster.raft(id).isUnsure) this.#forgetful.delete(id);
    return new Set([node, ...this.#forgetful, ...this.#failed]).size <= this.#budget;
  }

  forget(node: NodeId): void {
    if (!this.#mayHit(node)) return;
    this.#forgetful.add(node);
    this.#cluster.at(node).forget(1 + Math.floor(this.#chance() ** 2 * 12));
  }

  /** It may well be alive, and only some replicas hear the verdict. */
  fail(node: NodeId): void {
    if (!this.#mayHit(node)) return;
    this.#failed = new Set([...this.#failed, node]);
    for (const { raft } of this.#cluster.replicas.values()) if (this.#chance() < 0.8) raft.setFailed(this.#failed);
  }

  pardon(): void {
    this.#failed = new Set();
    for (const { raft } of this.#cluster.replicas.values()) raft.setFailed(this.#failed);
  }
}
