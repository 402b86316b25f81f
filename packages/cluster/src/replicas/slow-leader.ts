/**
 * A node gives its shards away when its own log is much slower than the logs of its followers.
 *
 * Every command waits for the log of the leader, but not for a slow follower. The watch compares
 * nodes with each other, so a load that slows all of them changes nothing.
 */
import { Periodic, starvationOf } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import type { GroupId } from "@cfs/replication";

export interface SlowLeaderParts {
  readonly replicas: Pick<Replicas, "driver" | "isOutOfSpace" | "voters">;
  /** Gets the nodes that were faster. */
  readonly onSlow: (faster: readonly number[]) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 250;
/** The leader gives way when it was behind at so many of the last looks. */
const lateLooksMax = 6;
const looksKept = 12;

/** These followers have stored an entry that the leader has not. */
interface Lead {
  readonly group: GroupId;
  readonly index: number;
  readonly nodes: readonly number[];
}

export class SlowLeaderWatch {
  readonly #parts: SlowLeaderParts;
  readonly #looks: Periodic;
  #leads: readonly Lead[] = [];
  #wasLate: boolean[] = [];
  #skippedLooks = 0;

  constructor(parts: SlowLeaderParts) {
    this.#parts = parts;
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "comparing the logs of the nodes failed" }, () => this.#look());
  }

  start(): void {
    this.#looks.start();
  }

  async #look(): Promise<void> {
    const { replicas, logger } = this.#parts;
    const { driver } = replicas;
    if (replicas.voters.length < 2) return;
    // A starved process hears late of its writes, however fast its drives are.
    if (++this.#skippedLooks < Math.round(starvationOf(this.#parts.clock))) return;
    this.#skippedLooks = 0;
    const lasting = this.#leads.find(({ group, index }) => driver.status(group).stableIndex < index);
    this.#leads = driver.awakeGroups.flatMap((group) => {
      const { progress, stableIndex, configuration } = driver.status(group);
      const { voters } = configuration;
      const nodes = progress.filter(({ node, match }) => match > stableIndex && voters.includes(node)).map(({ node }) => node);
      return nodes.length > 0 && 2 * nodes.length + 1 >= voters.length ? [{ group, index: stableIndex + 1, nodes }] : [];
    });
    // A log without free space takes no command at all.
    const isLate = lasting !== undefined || replicas.isOutOfSpace;
    this.#wasLate = [...this.#wasLate.slice(1 - looksKept), isLate];
    if (!isLate || this.#wasLate.filter(Boolean).length < lateLooksMax) return;
    this.#wasLate = [];
    logger.warn("the log of this node is slow or full, so another node takes over", { next: "check the drives of this node" });
    await this.#parts.onSlow(lasting?.nodes ?? []);
  }

  close(): Promise<void> {
    return this.#looks.close();
  }
}
