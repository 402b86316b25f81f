/**
 * The nodes that unsure voters do not wait for (docs/adr/0133-unsure-voters.md).
 *
 * A node counts as failed when it has found damage, when it has been away for five minutes, or when
 * an administrator says so. Nodes pass that on, because one that has just started knows none of it.
 * Invariant: a node that is up does not count as failed. Nothing is stored.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { PeerId } from "@cfs/replication";

export interface FailedNodesParts {
  readonly isUp: (node: PeerId) => boolean;
  /** Its last marks have shown that it does not run on old drives. */
  readonly isCurrent: (node: PeerId) => boolean;
  readonly downMs: (node: PeerId) => number;
  readonly onChange: (failed: ReadonlySet<PeerId>) => void;
  readonly logger: Logger;
}

/** Machines boot within this time after a power cut. */
export const absenceMs: number = 300_000;

/** With this a node that has found damage refuses the Raft streams of the others. */
export function damageRefusal(node: PeerId): CfsError {
  return new CfsError("CORRUPT", `server ${node} has found damage on its drives`);
}

export class FailedNodes {
  readonly #parts: FailedNodesParts;
  /** With the reason, which continues "server 2 …". */
  readonly #declared: Map<PeerId, string> = new Map();
  all: ReadonlySet<PeerId> = new Set();

  constructor(parts: FailedNodesParts) {
    this.#parts = parts;
  }

  /** It lasts until the node works again. */
  declare(node: PeerId, why: string): void {
    if (!this.#declared.has(node)) this.#declared.set(node, why);
    this.look([]);
  }

  /** How long unsure voters still wait for a node that is down. */
  leftMs(node: PeerId): number {
    return this.all.has(node) ? 0 : Math.max(0, absenceMs - this.#parts.downMs(node));
  }

  /** `watched`: the nodes whose absence is measured. */
  look(watched: Iterable<PeerId>): void {
    const { isUp, isCurrent, downMs, onChange, logger } = this.#parts;
    for (const node of this.#declared.keys()) if (isUp(node) && isCurrent(node)) this.#declared.delete(node);
    for (const node of watched)
      if (downMs(node) >= absenceMs && !this.#declared.has(node)) this.#declared.set(node, "has been away for five minutes");
    const now = new Set([...this.#declared.keys()].filter((node) => !isUp(node)));
    const fresh = [...now].filter((node) => !this.all.has(node));
    if (fresh.length === 0 && now.size === this.all.size) return;
    for (const node of fresh) logger.info("no shard waits for this node any more", { node, reason: `it ${this.#declared.get(node)}` });
    this.all = now;
    onChange(now);
  }
}
