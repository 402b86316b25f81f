/**
 * Makes writers wait for garbage instead of failing: they slow down while the collector is behind,
 * and get ENOSPC only when no node has anything left to free (docs/adr/0096-garbage.md).
 *
 * Writes into the journal also slow down while the packer is behind. Otherwise they would fill the
 * journal at full speed, and then all calls would wait until its oldest files are free.
 */
import { isDefect, pause } from "@cfs/core";
import type { Clock, WaitingWork } from "@cfs/core";
import type { Capacity } from "@cfs/drives";
import { rulesWithWasteLists } from "@cfs/namespace";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { OriginHooks } from "../origin-hooks.ts";

export interface WriteAdmissionParts {
  readonly shards: Pick<Shards, "team" | "offer" | "map">;
  readonly capacity: Pick<Capacity, "availableBytes" | "lendableBytes" | "report" | "refresh">;
  readonly collector: { readonly isBehind: boolean; hurry(): void; comingBytes(): Promise<number> };
  readonly origin?: () => Pick<OriginHooks, "comingBytes"> | null;
  readonly journal: { pace(): Promise<void> | null };
  /** What waits for the packer. */
  readonly queue: { readonly bytes: number };
  readonly clock: Clock;
}

interface GarbageCalls {
  /** A node before 0.5.0 names no bytes. */
  comingBytes(isAwaited: boolean, awaitedBytes?: number): Promise<number>;
}

/** Writers may use the free space up in this time. So their rate falls to that of the collector. */
const horizonMs = 4_000;
/** Twice what the packer holds back on purpose, and half of what a journal takes. */
const [debtBytesMin, debtBytesMax] = [2 ** 29, 2 ** 31];
/** What writers may put into the journal when the debt lies halfway between them. */
const halfwayBytesPerMs = 100_000;
const bytesPerMsMin = 4 << 10;
/** Shorter delays add up until they are worth a timer. */
const [delayMsMin, delayMsMax] = [20, 1_000];
const lookMs = 250;
/** Longer than one attempt to store a write, as a rule. */
const refusalMs = 5_000;
/** Of the free space: what all nodes together admit between two measurements. */
const unmeasuredShare = 1 / 4;

export class WriteAdmission {
  readonly #parts: WriteAdmissionParts;
  readonly #callsOf: CallsOf<GarbageCalls>;
  /** All writers that wait share one question to the nodes, and one pause. */
  #look: Promise<number> | null = null;
  #pause: Promise<void> | null = null;
  /** By the largest writer that waits. */
  #awaitedBytes = 0;
  #paidUntilMs = 0;
  #unmeasured: { readonly since: unknown; bytes: number } = { since: null, bytes: 0 };
  #refusal = { error: "", atMs: -Infinity };
  /** For how long writers were slowed down or have waited. */
  delayedMs = 0;

  constructor(parts: WriteAdmissionParts) {
    const { shards, collector } = parts;
    this.#parts = parts;
    this.#callsOf = shards.offer<GarbageCalls>({
      comingBytes: async (isAwaited, awaitedBytes = 0) => {
        if (isAwaited) collector.hurry();
        // First, so that what is evicted meanwhile is in one of both figures.
        const cachedBytes = parts.origin?.()?.comingBytes(awaitedBytes) ?? 0;
        return cachedBytes + (await collector.comingBytes());
      },
    });
  }

  /** Null, or what a write of this size has to wait for. */
  pace(bytes: number, isLogged = false): Promise<void> | null {
    const [measured, delay] = [this.#whenMeasured(bytes), this.#parts.journal.pace() ?? this.#delayOf(bytes, isLogged)];
    return measured?.then(() => delay ?? undefined) ?? delay;
  }

  /** Each node counts only its own writes. Together they could use the reserve up. */
  #whenMeasured(bytes: number): Promise<void> | null {
    const { shards, capacity } = this.#parts;
    const [{ report }, nodeCount] = [capacity, shards.team.present.length];
    if (nodeCount === 1) return null;
    if (this.#unmeasured.since !== report) this.#unmeasured = { since: report, bytes: 0 };
    this.#unmeasured.bytes += bytes;
    if (this.#unmeasured.bytes * nodeCount <= unmeasuredShare * report.freeBytes) return null;
    return capacity.refresh().catch((reason: unknown) => {
      if (isDefect(reason)) throw reason;
    });
  }

  #delayOf(bytes: number, isLogged: boolean): Promise<void> | null {
    const { collector, capacity, queue, clock } = this.#parts;
    const bytesPerMs = Math.min(
      collector.isBehind ? capacity.availableBytes / horizonMs : Infinity,
      isLogged ? loggedBytesPerMs(queue.bytes) : Infinity,
    );
    if (bytesPerMs === Infinity) return null;
    const nowMs = clock.monotonicMs();
    const beginMs = Math.max(nowMs, this.#paidUntilMs);
    this.#paidUntilMs = Math.min(nowMs + delayMsMax, beginMs + bytes / Math.max(bytesPerMsMin, bytesPerMs));
    if (beginMs - nowMs < delayMsMin) return null;
    this.delayedMs += this.#paidUntilMs - beginMs;
    return pause(clock, Math.ceil(beginMs - nowMs));
  }

  /** Waits a moment for so much free space. False if it is not there, and will not come. */
  async awaitSpace(bytes: number): Promise<boolean> {
    const { capacity, clock } = this.#parts;
    const comingBytes = await (this.#look ??= this.#askAll().finally(() => (this.#look = null)));
    if (capacity.availableBytes >= bytes) return true;
    if (capacity.availableBytes + comingBytes < bytes) return false;
    this.#awaitedBytes = Math.max(this.#awaitedBytes, bytes);
    await (this.#pause ??= pause(clock, lookMs).then(() => {
      this.#pause = null;
      this.delayedMs += lookMs;
    }));
    return true;
  }

  /**
   * For writes that must not fail. False after a pause, if the lent part of the reserve is used.
   */
  async awaitReserve(bytes: number): Promise<boolean> {
    if (this.#parts.capacity.lendableBytes >= bytes) return true;
    await pause(this.#parts.clock, lookMs);
    return false;
  }

  /** The drives have not taken a write that must not fail. Resolves when it may try again. */
  afterRefusal({ message }: Error): Promise<void> {
    this.#refusal = { error: message, atMs: this.#parts.clock.monotonicMs() };
    return pause(this.#parts.clock, lookMs);
  }

  /** For the status: a write that is still trying. */
  get refused(): WaitingWork[] {
    const { error, atMs } = this.#refusal;
    return this.#parts.clock.monotonicMs() < atMs + refusalMs ? [{ id: error, error }] : [];
  }

  async #askAll(): Promise<number> {
    const { shards, capacity } = this.#parts;
    const { team } = shards;
    const awaitedBytes = this.#awaitedBytes;
    this.#awaitedBytes = 0;
    try {
      team.mustLast();
      const nodes = (shards.map?.rulesVersion ?? 1) >= rulesWithWasteLists ? team.present : [team.self];
      const coming = await Promise.all(nodes.map((node) => this.#callsOf(node).comingBytes(awaitedBytes > 0, awaitedBytes)));
      // Last, so that what was freed meanwhile is in one of both figures.
      await capacity.refresh();
      return coming.reduce((sum, bytes) => sum + bytes, 0);
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      // The nodes of the next roster will know.
      return team.isOver ? Infinity : 0;
    }
  }
}

/** How fast writers may add to so many bytes that wait for the packer: from infinity down to 0. */
function loggedBytesPerMs(debtBytes: number): number {
  if (debtBytes <= debtBytesMin) return Infinity;
  return (halfwayBytesPerMs * Math.max(0, debtBytesMax - debtBytes)) / (debtBytes - debtBytesMin);
}
