/**
 * Servers of 0.3.0 during a rolling upgrade (docs/internals/earlier-releases.md). They serve mounts
 * before 0.3.0 only in epochs, and this release only through its adapter. So while such a mount is
 * there, the shards go to the servers that run the release of the coordinator.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { epochsPerTerm } from "@cfs/engine";
import type { Roster } from "@cfs/engine";
import { rulesVersionMin, rulesWithMountAdapter } from "@cfs/namespace";

export interface EarlierServersParts {
  readonly replicas: { readonly self: number };
  /** Returns the newest rules that a node knows, or 0 while the node is not connected. */
  readonly rulesVersionOf: (node: number) => number;
  readonly logger: Logger;
}

const termOf = (roster: number): number => Math.floor(roster / epochsPerTerm);

export class EarlierServers {
  readonly #parts: EarlierServersParts;
  /** It stays set. That only keeps shards from servers that are about to be upgraded. */
  #hasEarlierMount = false;
  /** Of the coordinator whose last roster was an epoch. */
  #termInEpochs: number | null = null;

  constructor(parts: EarlierServersParts) {
    this.#parts = parts;
  }

  /** On the coordinator. False until the nodes without an adapter have given their shards away. */
  admitMount(owners: Roster["owners"]): boolean {
    this.#hasEarlierMount = true;
    return !owners.some((node) => this.isUnfit(node));
  }

  /** On the coordinator: the node should get no shard. */
  isUnfit(node: number): boolean {
    if (!this.#hasEarlierMount) return false;
    const version = this.#parts.rulesVersionOf(node);
    return version > 0 && version < rulesWithMountAdapter;
  }

  /** This node asks the coordinator of that roster to give it no shard. */
  standsAside(roster: number): boolean {
    return this.#termInEpochs === termOf(roster);
  }

  /** Throws if an epoch gives this node a shard. It still votes then, and lends its drives. */
  follow({ epoch, owners }: Roster, isEpoch: boolean): void {
    const { replicas, logger } = this.#parts;
    const text = "the coordinator runs 0.3.0, and a mount is older or has a write-back cache";
    const next = "upgrade the coordinator next";
    if (isEpoch && !this.standsAside(epoch)) logger.warn("this server takes no shards for now", { reason: text, next });
    this.#termInEpochs = isEpoch ? termOf(epoch) : null;
    if (isEpoch && owners.includes(replicas.self)) throw new CfsError("NOT_SUPPORTED", `${text}; ${next}`);
  }
}

/** Null for a node that can be in one cluster with this release. */
export function refusalOfPeer({ number, rulesVersion }: { readonly number: number; readonly rulesVersion: number }): CfsError | null {
  if (rulesVersion >= rulesVersionMin) return null;
  return new CfsError("NOT_SUPPORTED", `server ${number} runs a release before 0.3.0, which cannot work beside this one`, {
    details: { next: "stop all servers before you start this release, or upgrade each to 0.3.0 first" },
  });
}
