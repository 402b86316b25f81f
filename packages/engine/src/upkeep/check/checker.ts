/**
 * The worker that screens the shards of this node for fsck (docs/internals/fsck.md). It needs
 * neither the command nor the coordinator. Frozen shards come first: their writes cost more.
 *
 * Invariant: without a screening it reads two records of each shard, and rests.
 */
import type { ItemProgress } from "@cfs/api";
import { inParallel, pause, Periodic } from "@cfs/core";
import type { Logger } from "@cfs/core";
import {
  droppedKeysMax,
  expectedRecords,
  listOldKeys,
  progressCodec,
  progressIn,
  rulesWithScreening,
  screeningBeginning,
} from "@cfs/namespace";
import type { KvKey, ScreeningHead, ScreeningProgress } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { OperationFigures } from "../../shards/operation-figures.ts";
import type { Shards } from "../../shards/shards.ts";
import { isPassing } from "../../shards/team.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { Worker } from "../../shards/workers/worker.ts";
import { ItemPace } from "./item-pace.ts";
import type { ItemCounts } from "./item-pace.ts";
import { changeScreening, ShardScreening } from "./shard-screening.ts";
import type { ScreeningOptions, ShardScreeningParts } from "./shard-screening.ts";

export interface CheckerParts extends Pick<ShardScreeningParts, "views" | "segments" | "clock"> {
  /** The tenured ones. */
  readonly shards: Shards;
  readonly present: Shards;
  readonly figures: Pick<OperationFigures, "bytesRead">;
  readonly capacity: { readonly availableBytes: number; readonly report: { readonly drives: readonly { readonly freeBytes: number }[] } };
  readonly worker: () => Pick<Worker, "resume" | "isStopped">;
  readonly logger: Logger;
}

export interface CheckerOptions extends ScreeningOptions {
  /** Inodes and segments. The check of fewer takes seconds, and stores nothing. */
  readonly itemsMin: number;
  /** Of all frozen shards of a node. Short space lowers it. */
  readonly oldBytesMax: number;
}

export interface ShardStanding extends Pick<ScreeningProgress, "begunMs" | "endedMs" | "recordsDone" | "segmentsDone"> {
  /** 0 without a screening. */
  readonly id: number;
  readonly isFrozen: boolean;
  readonly recordsTotal: number;
  readonly segmentsTotal: number;
}

export interface ShardSuspicion extends Pick<ScreeningProgress, "pass" | "spans" | "drives"> {
  readonly shard: number;
  /** A command has met a contradiction, maybe after the freeze. */
  readonly hasDamage: boolean;
}

/** Only for rules with screenings. */
export interface CheckerCalls {
  screeningStandings(): { readonly isAble: boolean; readonly shards: readonly ShardStanding[] };
  screeningSuspicions(id: number): readonly ShardSuspicion[];
  beginScreening(id: number, begunMs: number): Promise<void>;
  /** False if there was none. */
  endScreening(): Promise<boolean>;
}

/** The simulator lowers them. */
export const checkerOptions: CheckerOptions = {
  itemsMin: 20_000,
  oldBytesMax: 2 ** 31,
  saveMs: 2_000,
  recordsPerStep: 16_384,
  segmentsPerStep: 256,
};
/** In a row. Then fsck does without the screening. */
const failuresMax = 10;
/** While mounts work, each such time of work is followed by an equal rest. */
const [workMs, restMsMax] = [20, 1_000];
const shardsAtOnce = 64;
const guardMs = 250;

export function countsOf(shards: readonly ShardStanding[]): ItemCounts {
  const sum = (name: `${"records" | "segments"}${"Done" | "Total"}`): number => shards.reduce((all, shard) => all + shard[name], 0);
  return shards.some(({ isFrozen }) => isFrozen)
    ? { phase: "namespace", doneCount: sum("recordsDone"), totalCount: sum("recordsTotal") }
    : { phase: "fragments", doneCount: sum("segmentsDone"), totalCount: sum("segmentsTotal") };
}

export class Checker {
  readonly callsOf: CallsOf<CheckerCalls>;
  /** Of the part of an fsck that runs on the coordinator. */
  ownProgress: (() => ItemProgress) | null = null;
  readonly #parts: CheckerParts;
  readonly #decoded = new WeakMap<ScreeningHead, ScreeningProgress | null>();
  readonly #pace: ItemPace;
  #active: ShardScreening | null = null;
  #rested = { atMs: 0, activity: 0 };
  #failureCount = 0;
  #isClosed = false;

  constructor(parts: CheckerParts) {
    const { present } = parts;
    this.#parts = parts;
    this.#pace = new ItemPace(parts.clock);
    this.callsOf = present.offer<CheckerCalls>({
      screeningStandings: () => ({ isAble: this.#isAble, shards: present.list.map((shard) => this.#standingOf(shard)) }),
      screeningSuspicions: (id) => present.list.flatMap((shard) => this.#suspicionOf(shard, id) ?? []),
      beginScreening: (id, begunMs) =>
        this.#changeAll(present.list, (shard) => {
          const progress = progressCodec.encode(screeningBeginning(begunMs, shard.state.superblock()?.nextSegment ?? 0));
          return changeScreening(shard, { kind: "begin", id, progress });
        }),
      endScreening: async () => {
        const open = present.list.filter(({ state }) => state.frozen.head !== null);
        await this.#changeAll(open, (shard) => this.#end(shard));
        return open.length > 0;
      },
    });
  }

  async #changeAll(shards: readonly Shard[], change: (shard: Shard) => Promise<unknown>): Promise<void> {
    await inParallel(shards, shardsAtOnce, change).finally(() => this.#parts.worker().resume(0));
  }

  #end(shard: Shard): Promise<unknown> {
    return changeScreening(shard, { kind: "end", id: shard.state.frozen.head?.id ?? 0 });
  }

  get #isAble(): boolean {
    const knowsRules = this.#parts.present.list.every(({ state }) => (state.superblock()?.rulesVersion ?? 1) >= rulesWithScreening);
    return knowsRules && !this.#parts.worker().isStopped && this.#failureCount < failuresMax;
  }

  #storedIn({ state }: Shard): ScreeningProgress | null {
    const { head } = state.frozen;
    if (head !== null && !this.#decoded.has(head)) this.#decoded.set(head, progressIn(head));
    return (head && this.#decoded.get(head)) ?? null;
  }

  #standingOf(shard: Shard): ShardStanding {
    const [stored, usage] = [this.#storedIn(shard), shard.state.usage()];
    const { id = 0, isFrozen = false } = (stored && shard.state.frozen.head) ?? {};
    const { begunMs = 0, endedMs = 0 } = stored ?? {};
    const isActive = this.#active?.shard.id === shard.id && this.#active.id === id;
    const { recordsDone = 0, segmentsDone = 0 } = (isActive ? this.#active?.progress : stored) ?? {};
    const recordsTotal = Math.max(recordsDone, isFrozen ? expectedRecords(usage) : 0);
    const segmentsTotal = Math.max(segmentsDone, endedMs === 0 ? usage.segments : 0);
    return { id, isFrozen, begunMs, endedMs, recordsDone, recordsTotal, segmentsDone, segmentsTotal };
  }

  #suspicionOf(shard: Shard, id: number): ShardSuspicion | null {
    const stored = this.#storedIn(shard);
    if (stored === null || shard.state.frozen.head?.id !== id) return null;
    return { shard: shard.id - 1, pass: stored.pass, spans: stored.spans, drives: stored.drives, hasDamage: shard.state.damage.size > 0 };
  }

  /** Null while this node has no part in a check. A screening that has ended counts as all done. */
  get progress(): ItemProgress | null {
    const own = this.ownProgress?.();
    const screened = this.#parts.shards.list.filter((shard) => this.#storedIn(shard) !== null).map((shard) => this.#standingOf(shard));
    if (own !== undefined || screened.length === 0) return own ?? null;
    return this.#pace.of({ ...countsOf(screened), ...(screened.every(({ endedMs }) => endedMs > 0) && { phase: "done" }) });
  }

  async step(): Promise<"done"> {
    // One step of a pass is a whole file or directory, so the limit cannot wait for its end.
    const guard = new Periodic(this.#parts, { intervalMs: guardMs, failure: "limiting the space of a check failed" }, () =>
      this.#guardSpace(),
    );
    guard.start();
    try {
      await this.#work();
      return "done";
    } catch (reason) {
      if (!isPassing(reason) && this.#parts.shards.team.isWhole) this.#failureCount++;
      throw reason;
    } finally {
      await guard.close();
    }
  }

  /**
   * For another worker, because a stopped checker cannot limit the old values. It reads no records,
   * so that the same defect cannot stop its caller.
   */
  async thawIfStopped(): Promise<void> {
    if (!this.#parts.worker().isStopped) return;
    const frozen = this.#parts.shards.list.filter(({ isLed, state }) => isLed && state.frozen.head?.isFrozen === true);
    await inParallel(frozen, shardsAtOnce, (shard) => shard.turn(() => this.#end(shard)));
  }

  async #work(): Promise<void> {
    const { shards, clock } = this.#parts;
    this.#rested.atMs = clock.monotonicMs();
    while (!this.#isClosed) {
      const open = shards.list.filter((shard) => shard.isLed && shard.state.frozen.head !== null && !this.#storedIn(shard)?.endedMs);
      const next = open.find(({ state }) => state.frozen.head?.isFrozen) ?? open[0];
      if (next?.state.frozen.head?.isFrozen === true) await this.#guardSpace();
      await this.#dropOldValues();
      if (next !== undefined) await next.turn(() => this.#screen(next)).finally(() => (this.#active = null));
      this.#failureCount = 0;
      if (next === undefined) break;
    }
  }

  #screeningOf(shard: Shard): ShardScreening | null {
    const [progress, id] = [this.#storedIn(shard), shard.state.frozen.head?.id ?? 0];
    const parts = { ...this.#parts, rest: () => this.#rest(), isClosed: () => this.#isClosed };
    return progress && new ShardScreening(parts, checkerOptions, { shard, id, progress });
  }

  async #screen(shard: Shard): Promise<unknown> {
    this.#active = this.#screeningOf(shard);
    if (this.#active === null) return this.#end(shard);
    return shard.state.frozen.head?.isFrozen === true ? this.#active.readRecords() : this.#active.readHeaders();
  }

  async #rest(): Promise<void> {
    const { shards, figures, clock } = this.#parts;
    const workedMs = clock.monotonicMs() - this.#rested.atMs;
    if (workedMs < workMs) return;
    const activity = shards.list.reduce((sum, { appliedIndex }) => sum + appliedIndex, figures.bytesRead);
    // One entry is that of the last save.
    if (activity > this.#rested.activity + 1) await pause(clock, Math.min(workedMs, restMsMax));
    this.#rested = { atMs: clock.monotonicMs(), activity };
  }

  /** Old values must never fill the drives, because a full state store stops all writes. */
  async #guardSpace(): Promise<void> {
    const { shards, capacity, logger } = this.#parts;
    // The rate needs samples also while nobody asks.
    void this.progress;
    const frozen = shards.list.filter(({ state }) => state.frozen.head?.isFrozen);
    if (frozen.length === 0) return;
    const oldBytes = shards.list.reduce((sum, { state }) => sum + (state.frozen.oldBytes ?? 0), 0);
    // The fullest drive may have a copy of the state, with the shards of several leaders.
    const freeBytes = Math.min(capacity.availableBytes, ...capacity.report.drives.map((drive) => drive.freeBytes));
    if (oldBytes <= Math.min(checkerOptions.oldBytesMax, Math.max(1 << 20, freeBytes / 16))) return;
    logger.warn("too much has changed during the check; cfs fsck reads the records again, from a snapshot", { oldBytes });
    await inParallel(frozen, shardsAtOnce, (shard) => shard.turn(async () => this.#screeningOf(shard)?.giveUp()));
  }

  async #dropOldValues(): Promise<void> {
    const isDue = ({ isLed, state: { frozen } }: Shard): boolean => isLed && frozen.head?.isFrozen !== true && frozen.oldBytes !== null;
    const drop = async (shard: Shard): Promise<void> => {
      const id = shard.state.frozen.head?.id ?? 0;
      for (let keys: KvKey[] | null = null; keys?.length !== 0 && isDue(shard) && !this.#isClosed;) {
        keys = await listOldKeys(shard.state.frozen.kv, keys?.at(-1), droppedKeysMax);
        await shard.whenRoom(0);
        await changeScreening(shard, { kind: "drop", id, keys });
      }
    };
    const due = this.#parts.shards.list.filter(isDue);
    await inParallel(due, 8, (shard) => shard.turn(() => drop(shard)));
  }

  close(): void {
    this.#isClosed = true;
  }
}
