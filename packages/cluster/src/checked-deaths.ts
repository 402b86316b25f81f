/**
 * Checks what membership says about a death, by asking the node itself.
 *
 * Gossip is not signed. Whoever has its key can declare any node dead, also with an incarnation
 * that the node can never outbid. A removed server keeps that key until the next rotation.
 * Invariant: a node that answers a direct probe counts as alive, whatever membership says.
 */
import { CfsError, isDefect, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

export interface CheckedDeathsParts {
  /**
   * Whether the node answers on a connection with certificates. It never rejects, and ends soon.
   */
  readonly probe: (nodeId: string) => Promise<boolean>;
  readonly onMember: (nodeId: string, isAlive: boolean) => void;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Logger;
}

interface Accused {
  isProbed: boolean;
  answerCount: number;
}

const lookMs = 1_000;
/** A node that has just come back answers some probes before the gossip knows. */
const usualAnswersMax = 30;

export class CheckedDeaths {
  readonly #parts: CheckedDeathsParts;
  /** Membership does not watch these any more, so the probes go on until it does. */
  readonly #accused = new Map<string, Accused>();
  readonly #looks: Periodic;

  constructor(parts: CheckedDeathsParts) {
    this.#parts = parts;
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "probing nodes failed" }, () => this.#look());
  }

  /** What membership says. */
  note(nodeId: string, isAlive: boolean): void {
    if (isAlive) {
      this.#accused.delete(nodeId);
      return this.#parts.onMember(nodeId, true);
    }
    if (this.#accused.has(nodeId)) return;
    const accused = { isProbed: false, answerCount: 0 };
    this.#accused.set(nodeId, accused);
    this.#begin(nodeId, accused);
    this.#looks.start();
  }

  #look(): void | "done" {
    for (const [nodeId, accused] of this.#accused) if (!accused.isProbed) this.#begin(nodeId, accused);
    return this.#accused.size === 0 ? "done" : undefined;
  }

  /** A node that hangs does not hold up the probes of others. */
  #begin(nodeId: string, accused: Accused): void {
    this.#check(nodeId, accused).catch((reason: unknown) => {
      if (isDefect(reason)) throw reason;
      accused.isProbed = false;
      this.#parts.logger.warn("probing a node failed", { member: nodeId, reason: CfsError.from(reason).message });
    });
  }

  async #check(nodeId: string, accused: Accused): Promise<void> {
    const { probe, onMember, logger } = this.#parts;
    accused.isProbed = true;
    const isAlive = await probe(nodeId);
    accused.isProbed = false;
    if (this.#accused.get(nodeId) !== accused) return;
    if (isAlive && ++accused.answerCount === usualAnswersMax)
      logger.warn("a node answers although gossip calls it dead", { member: nodeId, next: "if this lasts, check that UDP is open" });
    onMember(nodeId, isAlive);
  }

  /** Membership has forgotten the node, and keeps its table bounded in that way. */
  forget(nodeId: string): void {
    if (this.#accused.get(nodeId)?.answerCount === 0) this.#accused.delete(nodeId);
  }

  /** Probes that are under way report nothing any more. */
  close(): Promise<void> {
    this.#accused.clear();
    return this.#looks.close();
  }
}
