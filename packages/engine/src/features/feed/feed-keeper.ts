/**
 * Turns the feed on and off, cuts it into batches, and drops old ones. Only on the coordinator.
 *
 * Invariants: the first shard is on only while all others are. A batch is logged only after its
 * shards are sealed, and dropped before its pages.
 */
import { earliestMs, latestMs, waitAtMost, wallMs } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { feedDropBatchesMax } from "@cfs/namespace";
import type { FeedBatch, FeedSettings, KvState } from "@cfs/namespace";
import type { Inspection } from "../../shards/inspection.ts";
import { RosterTurns } from "../../shards/roster-turns.ts";
import type { Shards } from "../../shards/shards.ts";
import { changeFeedIn } from "./feed-shards.ts";
import type { FeedShards } from "./feed-shards.ts";

export interface FeedKeeperParts {
  readonly shards: Shards;
  readonly all: FeedShards;
  readonly inspection: Pick<Inspection, "whileQuiet">;
  readonly clock: Clock;
}

/** `batches` begins with the one that was asked for, or else with the oldest. */
export interface FoundBatches {
  readonly batches: readonly FeedBatch[];
  /** 0 unless they reach the newest one. */
  readonly completeUntilMs: number;
}

export interface FeedReport extends Pick<FeedSettings, "keepMs" | "eventsMax"> {
  readonly isOn: boolean;
  readonly eventCount: number;
  /** 0 while it is off. */
  readonly oldestMs: number;
}

/** Between two batches while nobody watches. */
const calmMs = 2_000;
/** Transactions wait during a cut, and so lose at most this share of their time. */
const cutShare = 1 / 50;
/** For each shard that has changed: it may have to log a seal. */
const sealGapMs = 50;
const cutGapMs = { min: 250, max: 5_000 };
const batchesMax = 64;
/** Readers need a moment to come back in a new roster. */
const graceMs = 60_000;

const sumOf = ({ counts }: FeedBatch): number => counts.reduce((sum, count) => sum + count, 0);
/** For the limit, a batch counts too: as many events as would take its space. */
const weightOf = (batch: FeedBatch): number => sumOf(batch) + (batch.number * batch.counts.length) / 16;

export class FeedKeeper {
  readonly #parts: FeedKeeperParts;
  readonly #turns: RosterTurns;
  #beganMs: number;
  /** Resolves at the end of a cut that has not begun yet. */
  #nextCut: PromiseWithResolvers<void> = Promise.withResolvers();
  /** Resolves at the end of the next cut that ends. */
  #endOfCut: Promise<void> = this.#nextCut.promise;
  #cutMs = { earliest: 0, latest: 0 };
  #isWatched = false;
  #completeUntilMs = 0;
  #readMs = 0;
  /** No batch has a lower id. It spares scans the keys that were deleted. */
  #oldestId = 0;
  /** Whether pages may be left that no batch needs. */
  #hasLeftovers = true;
  /** As of the last round. */
  eventCount = 0;

  constructor(parts: FeedKeeperParts) {
    this.#parts = parts;
    this.#turns = new RosterTurns(parts.shards);
    this.#beganMs = parts.clock.monotonicMs();
    parts.shards.onRoster(({ hasKeptFirst }) => {
      this.#beganMs = parts.clock.monotonicMs();
      this.#hasLeftovers = true;
      if (hasKeptFirst) return;
      this.#oldestId = 0;
      this.#completeUntilMs = 0;
      this.eventCount = 0;
    });
  }

  get #feed(): KvState["feed"] {
    return this.#parts.shards.first.state.feed;
  }

  /** In a turn. */
  get #all(): FeedShards {
    this.#turns.mustLast();
    return this.#parts.all;
  }

  get #nowMs(): number {
    return wallMs(this.#parts.clock);
  }

  /** The id of a batch that has all earlier changes. */
  async start(): Promise<number> {
    this.#isWatched = true;
    if (this.#feed.newestBatch !== null) await waitAtMost(this.#parts.clock, cutGapMs.max, this.#nextCut.promise);
    await this.#mustBeOn();
    return this.#feed.newestBatch?.id ?? 0;
  }

  async #mustBeOn(): Promise<void> {
    this.#readMs = latestMs(this.#parts.clock);
    if (this.#feed.newestBatch !== null) return;
    await this.#turns.run(async () => {
      if (this.#feed.newestBatch !== null) return;
      await this.#setSettings({ readMs: this.#readMs });
      while (await this.#dropBatches(() => true));
      await this.#all.turn(true);
      await changeFeedIn(this.#turns.shards.first, { kind: "on" });
      await this.#cut();
    });
  }

  /** Waits up to `waitMs` for a batch behind this one. `isUrgent`: a person may be looking. */
  async batchesFrom(id: number, waitMs: number, isUrgent: boolean): Promise<FoundBatches> {
    await this.#mustBeOn();
    this.#isWatched ||= isUrgent;
    if (waitMs > 0 && id === this.#feed.newestBatch?.id) await waitAtMost(this.#parts.clock, waitMs, this.#endOfCut);
    const newest = this.#feed.newestBatch;
    // Before the first cut of a tenure, a reader must not think that more is waiting.
    const completeUntilMs = this.#completeUntilMs || (newest?.id ?? 0);
    if (id === newest?.id) return { batches: [newest], completeUntilMs };
    const batches = await this.#feed.batches(Math.max(id, this.#oldestId), batchesMax);
    if (batches[0]?.id !== id) return { batches: await this.#feed.batches(this.#oldestId, 1), completeUntilMs: 0 };
    return { batches, completeUntilMs: batches.length < batchesMax ? completeUntilMs : 0 };
  }

  /** The id of the last batch before this time; 0 if the feed does not reach back so far. */
  async batchAt(timeMs: number): Promise<number> {
    await this.#mustBeOn();
    const newestId = this.#feed.newestBatch?.id ?? 0;
    const [later] = await this.#feed.batches(Math.max(timeMs, this.#oldestId), 1);
    return later?.previousId ?? newestId;
  }

  async report(): Promise<FeedReport> {
    const { settings, newestBatch } = this.#feed;
    const [oldest] = newestBatch === null ? [] : await this.#feed.batches(this.#oldestId, 1);
    const eventCount = newestBatch === null || oldest === undefined ? 0 : sumOf(newestBatch) - sumOf(oldest);
    return { isOn: newestBatch !== null, keepMs: settings.keepMs, eventsMax: settings.eventsMax, eventCount, oldestMs: oldest?.id ?? 0 };
  }

  set(settings: Partial<FeedSettings>): Promise<void> {
    return this.#turns.run(() => this.#setSettings(settings));
  }

  #setSettings(settings: Partial<FeedSettings>): Promise<void> {
    return changeFeedIn(this.#turns.shards.first, { kind: "settings", settings: { ...this.#feed.settings, ...settings } });
  }

  /** The next reader turns it on again. */
  turnOff(): Promise<void> {
    return this.#turns.run(() => this.#turnOff());
  }

  async #turnOff(): Promise<void> {
    if (this.#feed.isOn) await changeFeedIn(this.#turns.shards.first, { kind: "off" });
    this.eventCount = 0;
    this.#hasLeftovers = true;
  }

  /** A step of the worker. */
  async round(): Promise<void> {
    const isOn = this.#feed.newestBatch !== null;
    if (!isOn && (!this.#hasLeftovers || this.#feed.settings.readMs === 0)) return;
    const { earliest, latest } = this.#cutMs;
    if (isOn && this.#parts.clock.monotonicMs() < (this.#isWatched ? earliest : latest)) return;
    await this.#turns.run(async () => {
      if (this.#feed.newestBatch === null) return this.#clear();
      if (await this.#isUnread()) return this.#turnOff();
      await this.#cut();
      return this.#dropOld();
    });
  }

  async #isUnread(): Promise<boolean> {
    const { keepMs, readMs } = this.#feed.settings;
    const slackMs = Math.max(graceMs, keepMs / 8);
    if (this.#readMs > readMs + slackMs) await this.#setSettings({ readMs: this.#readMs });
    if (this.#feed.webhooks.length > 0 || this.#parts.clock.monotonicMs() < this.#beganMs + graceMs) return false;
    return earliestMs(this.#parts.clock) > Math.max(this.#readMs, readMs + slackMs) + keepMs;
  }

  async #cut(): Promise<void> {
    const { inspection, clock } = this.#parts;
    const { shards } = this.#turns;
    const { resolve } = this.#nextCut;
    this.#nextCut = Promise.withResolvers();
    this.#isWatched = false;
    try {
      const [timeMs, newest] = [this.#nowMs, this.#feed.newestBatch];
      let counts = await this.#all.counts();
      let gapMs = 0;
      if (newest === null || counts.some((count, shard) => count !== newest.counts[shard])) {
        await inspection.whileQuiet(async () => {
          counts = await this.#all.counts();
        });
        const changedCount = counts.filter((count, shard) => count !== (newest?.counts[shard] ?? count)).length;
        gapMs = Math.min(Math.max((this.#nowMs - timeMs) / cutShare, changedCount * sealGapMs, cutGapMs.min), cutGapMs.max);
        await this.#all.seal();
        const { id: previousId = 0, number = -1 } = newest ?? {};
        const batch = { id: Math.max(latestMs(clock), previousId + 1), previousId, number: number + 1, counts };
        await changeFeedIn(shards.first, { kind: "batch", batch });
      }
      this.#completeUntilMs = timeMs;
      const earliest = clock.monotonicMs() + gapMs;
      this.#cutMs = { earliest, latest: Math.max(earliest, clock.monotonicMs() + calmMs) };
    } finally {
      this.#endOfCut = this.#nextCut.promise;
      resolve();
    }
  }

  /** Of the oldest batches, those up to the first that is not due. True if it has dropped some. */
  async #dropBatches(isDue: (next: FeedBatch | undefined) => boolean): Promise<boolean> {
    const [first, second] = await this.#feed.batches(this.#oldestId, 2);
    if (first === undefined || !isDue(second)) return false;
    const batches = await this.#feed.batches(first.id, feedDropBatchesMax + 1);
    const keptAt = batches.findIndex((_, at) => at === feedDropBatchesMax || !isDue(batches[at + 1]));
    const ids = batches.slice(0, keptAt < 0 ? undefined : keptAt).map(({ id }) => id);
    await changeFeedIn(this.#turns.shards.first, { kind: "dropBatches", ids });
    this.#oldestId = batches[keptAt]?.id ?? 0;
    this.#hasLeftovers = true;
    return true;
  }

  /** A batch is the beginning of the next one, and stays as long as the events of that. */
  async #dropOld(): Promise<void> {
    const { settings, newestBatch } = this.#feed;
    const [oldMs, oldSum] = [
      earliestMs(this.#parts.clock) - settings.keepMs,
      (newestBatch === null ? 0 : weightOf(newestBatch)) - settings.eventsMax,
    ];
    await this.#dropBatches((next) => next !== undefined && (next.id < oldMs || weightOf(next) < oldSum));
    const [oldest] = await this.#feed.batches(this.#oldestId, 1);
    if (oldest === undefined || newestBatch === null) return;
    this.eventCount = sumOf(newestBatch) - sumOf(oldest);
    if (this.#hasLeftovers) this.#hasLeftovers = !(await this.#all.drop(oldest.counts));
  }

  async #clear(): Promise<void> {
    await this.#turnOff();
    await this.#all.turn(false);
    const hasDropped = await this.#dropBatches(() => true);
    this.#hasLeftovers = hasDropped || !(await this.#all.drop([]));
  }
}
