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
    const { replicas } = this.#parts;
    this.refresh();
    if (replicas.map === null || replicas.map.nodes.length < 7) return 5;
    // A new coordinator takes no vote away before it knows the settings.
    const keepsSeven = this.#reading !== null && replicas.driver.status(firstGroup).configuration.voters.length > 5;
    return keepsSeven ? 7 : voterCountMax(replicas.map, this.#table.settings);
  }

  /** Some directory has chosen three parity fragments or more. */
  get hasThreeParities(): boolean {
    return this.#table.settings.some((setting) => setting !== "auto" && setting.m >= 3);
  }

  /** Begins to read the settings if they have changed. They do not matter below six nodes. */
  refresh(): void {
    const { replicas, logger } = this.#parts;
    if (replicas.map === null || replicas.map.nodes.length < 6) return;
    const { state } = replicas.machine(firstGroup);
    const { number } = state.trees;
    if (number === this.#table.number) return;
    this.#reading ??= treeTableOf(state)
      .then((trees) => void (this.#table = { number, settings: [...trees.values()].flatMap(({ storage }) => storage?.redundancy ?? []) }))
      .catch((reason: unknown) => logger.warn("reading the settings of directories failed", { reason: CfsError.from(reason).message }))
      .finally(() => (this.#reading = null));
  }

  /** Resolves when no read of the settings is under way. */
  async settle(): Promise<void> {
    await this.#reading;
  }
}
