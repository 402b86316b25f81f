/**
 * Decides whether shards have up to five voters or seven (docs/adr/0082-partial-sums.md). Data that
 * survives three lost failure domains is of no use without metadata that survives them too.
 */
import { CfsError } from "@cfs/core";
import type { Logger, Redundancy } from "@cfs/core";
import { failureDomains, firstGroup, treeTableOf } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import type { Superblock } from "@cfs/namespace";
import { autoCode } from "@cfs/storage";

export interface VoterCountParts {
  readonly replicas: Pick<Replicas, "machine" | "map" | "driver">;
  readonly logger: Logger;
}

/** `settings`: those of all directories. */
export function voterCountMax({ nodes, isAuto }: Pick<Superblock, "nodes" | "isAuto">, settings: readonly Redundancy[]): number {
  const domains = failureDomains(nodes);
  const { size } = new Set(nodes.filter(({ state }) => state !== "removed").map(({ number }) => domains.get(number) ?? number));
  // Seven voters in five domains survive the loss of one domain, and five voters that of two.
  if (size < 7) return 5;
  const hasThree = (setting: Redundancy): boolean => ((setting === "auto" ? autoCode(size) : setting)?.m ?? 0) >= 3;
  return settings.some(hasThree) || (isAuto === true && hasThree("auto")) ? 7 : 5;
}

/** Follows the settings on the coordinator, whose beats must not wait for the store. */
export class VoterCount {
  readonly #parts: VoterCountParts;
  #table = { number: 0, settings: [] as readonly Redundancy[] };
  #reading: Promise<void> | null = null;

  constructor(parts: VoterCountParts) {
    this.#parts = parts;
  }

  current(): number {
    const { replicas, logger } = this.#parts;
    if (replicas.map === null || replicas.map.nodes.length < 7) return 5;
    const { state } = replicas.machine(firstGroup);
    const { number } = state.trees;
    const count = voterCountMax(replicas.map, this.#table.settings);
    if (number === this.#table.number) return count;
    this.#reading ??= treeTableOf(state)
      .then((trees) => void (this.#table = { number, settings: [...trees.values()].flatMap(({ storage }) => storage?.redundancy ?? []) }))
      .catch((reason: unknown) => logger.warn("reading the settings of directories failed", { reason: CfsError.from(reason).message }))
      .finally(() => (this.#reading = null));
    // A new coordinator takes no vote away before it knows the settings.
    const hasSeven = replicas.driver.status(firstGroup).configuration.voters.length > 5;
    return hasSeven ? 7 : count;
  }

  async close(): Promise<void> {
    await this.#reading;
  }
}
