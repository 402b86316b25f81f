/**
 * The coordinator keeps `Superblock.spreading`: it limits the safety that new drives would buy with
 * space, and it asks for a rebalance again until that has ended.
 *
 * Invariant: all that it has to do follows from the superblock, so the next coordinator goes on.
 */
import { CfsError, Periodic, safetyLimits, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { limitAfterGrowth } from "@cfs/drives";
import type { Census, Ports } from "@cfs/engine";
import { rulesWithSpreading } from "@cfs/namespace";
import type { Spreading } from "@cfs/namespace";

export interface SpreadingKeeperParts {
  readonly engine: Ports<"shards" | "table" | "capacity" | "cost" | "overview">;
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 1_000;
const unset: Spreading = { safetyLimit: null, isChosen: false, judgedDriveCount: 0, isBalancing: false };

export class SpreadingKeeper {
  readonly #parts: SpreadingKeeperParts;
  readonly #turns = new Serial();
  readonly #looks: Periodic;

  constructor(parts: SpreadingKeeperParts) {
    this.#parts = parts;
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "looking after the spread of data failed", stuckBy: "failures" }, () =>
      this.#look(),
    );
    this.#looks.start();
  }

  get #isSupported(): boolean {
    return (this.#parts.engine.shards.map?.rulesVersion ?? 1) >= rulesWithSpreading;
  }

  get #stored(): Spreading {
    return this.#parts.engine.shards.map?.spreading ?? unset;
  }

  async #look(): Promise<void> {
    await this.#judgeNewDrives();
    const { overview, shards, table } = this.#parts.engine;
    if (!this.#stored.isBalancing || !shards.team.isWhole || table.others.isAnyAway || overview.progress !== null) return;
    await this.rebalance();
  }

  /** Resolves with what has to move. */
  async rebalance(): Promise<Census> {
    const census = await this.#parts.engine.overview.current("balance");
    const isBalancing = census.moveBytes + census.reencodeBytes > 0;
    if (this.#isSupported && isBalancing !== this.#stored.isBalancing) await this.#turns.run(() => this.#store({ isBalancing }));
    return census;
  }

  /**
   * Does nothing until the new drives are measured. The drives of an older release get no limit.
   */
  #judgeNewDrives(): Promise<void> {
    return this.#turns.run(async () => {
      const { table, shards, cost, overview } = this.#parts.engine;
      const { judgedDriveCount: oldCount, isChosen, safetyLimit: oldLimit } = this.#stored;
      const judgedDriveCount = shards.map?.drives.length ?? 0;
      if (!this.#isSupported || judgedDriveCount === oldCount) return;
      // A limit that came days later would take away a safety that people have seen.
      const isOldUnknown = table.segments.table.some(({ index, weight }) => index < oldCount && weight === undefined);
      if (isChosen || oldCount === 0 || isOldUnknown) return this.#store({ judgedDriveCount });
      table.plan();
      const drives = table.emptyDrives;
      if (drives === null) return;
      // A drive that is being replaced has counted for the safety until now.
      const before = drives.filter(({ index }) => index < oldCount);
      const after = drives.filter(({ isLeaving }) => !isLeaving);
      // Drives that only take the place of removed ones bring back the safety that the data has.
      const removed = table.records.filter(({ state }) => state === "removed").map(({ index }) => index);
      if (removed.length > 0 && !overview.isCurrent) return;
      const { census } = overview;
      const isReplacement = before.length === 0 || removed.some((index) => census.loadOf(index).fragments > 0);
      const safetyLimit = isReplacement ? oldLimit : (limitAfterGrowth(before, after, cost.rootSetting.redundancy) ?? null);
      await this.#store({ judgedDriveCount, safetyLimit });
    });
  }

  /** When it resolves, the free space is that with the new drive. */
  async whileAdding<Result>(add: () => Promise<Result>): Promise<Result> {
    await this.#judgeNewDrives();
    const result = await add();
    await this.#judgeNewDrives();
    return result;
  }

  async choose(name: string): Promise<void> {
    const safetyLimit = safetyLimits.find((one) => one === name) ?? null;
    if (safetyLimit === null && name !== "auto")
      throw new CfsError("INVALID", `${JSON.stringify(name)} is no degree of safety; use auto, ${safetyLimits.join(", ")}`);
    this.#mustBeSupported();
    const judgedDriveCount = this.#parts.engine.shards.map?.drives.length ?? 0;
    await this.#turns.run(() => this.#store({ safetyLimit, isChosen: safetyLimit !== null, judgedDriveCount }));
  }

  async setAutoDrain(isOn: boolean): Promise<void> {
    if (isOn) this.#mustBeSupported();
    if (this.#isSupported) await this.#turns.run(() => this.#store({ drainsFailingDisks: isOn || undefined }));
  }

  #mustBeSupported(): void {
    if (!this.#isSupported)
      throw new CfsError("NOT_SUPPORTED", "a server of this cluster still runs an older release", {
        details: { next: "finish the upgrade of all servers" },
      });
  }

  async #store(change: Partial<Spreading>): Promise<void> {
    const { engine, logger } = this.#parts;
    const [old, spreading] = [this.#stored, { ...this.#stored, ...change }];
    await engine.shards.first.commit({ type: "setSpreading", spreading }, "the first shard rejected how data is to be spread");
    if (spreading.safetyLimit === old.safetyLimit) return;
    logger.info("the limit of the safety has changed", { limit: spreading.safetyLimit ?? "auto", isChosen: spreading.isChosen });
    engine.table.plan();
    // The first measurement may have begun under the old limit.
    await engine.capacity.refresh();
    await engine.capacity.refresh();
  }

  close(): Promise<void> {
    return this.#looks.close();
  }
}
