/**
 * Writes the history of the cluster. The coordinator looks at the verdict every second, and samples
 * the space. Any node records what only it knows: calls of administrators, and a lost majority.
 *
 * Invariant: recording never waits and never fails.
 */
import type { EventsReply, EventsRequest, HistoryReply, HistoryRequest, Reason, SpaceSample } from "@cfs/api";
import type { ClusterTime } from "@cfs/cluster";
import { Periodic, shownText } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { Scene, Sight } from "../admin/reasons.ts";
import { HistoryExchange } from "./history-exchange.ts";
import type { HistoryExchangeParts } from "./history-exchange.ts";
import { HistoryFiles } from "./history-files.ts";
import type { HistoryFilesParts } from "./history-files.ts";
import type { HistoryRecord } from "./history-format.ts";
import { History, sampleMs } from "./history.ts";
import { StateWatch } from "./state-watch.ts";
import type { NewEvent } from "./state-watch.ts";

export interface ChronicleParts extends Pick<HistoryExchangeParts, "keepers" | "call">, Pick<HistoryFilesParts, "drives" | "keys"> {
  readonly self: number;
  /** All of the cluster. */
  readonly nodes: () => readonly { readonly number: number; readonly address: string }[];
  /** One object for each epoch; null unless this node coordinates. */
  readonly coordinator: () => { sight(): Sight } | null;
  /** Of the keepers that reach each other, this one records what all of them see. */
  readonly isFirstKeeper: () => boolean;
  /** Null while there is a majority. */
  readonly lostMajority: () => Reason | null;
  readonly time: Pick<ClusterTime, "isUnchecked">;
  readonly nowMs: () => number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export type Happening = Pick<NewEvent, "kind" | "level" | "text"> & { readonly subject?: string };

const lookMs = 1_000;
/** In a large cluster a look takes longer. Looks get a two-hundredth of the time at most. */
const restTimes = 200;
/** The quickest of so many looks counts, or one stall of the machine would hide the next events. */
const timedLookCount = 3;
const restMsMax = 30_000;
/** A new coordinator has not heard from all nodes yet, so it takes no missing reason for an end. */
const settleMs = 3_000;
/** A node that has just started has not met the others yet. */
const meetingMs = 5_000;
/** Without a majority, the own clock is all that a node has. */
const timeWaitMs = 30_000;
const undatedMax = 100;
const perKindAndMinuteMax = 30;
const textCharsMax = 500;
const subjectCharsMax = 64;
const countDefault = 1_000;
/** A reply must fit into one message. */
const replyCharsMax = 1_200_000;
const noScene: Scene = { servers: [], drives: [], drains: [], mounts: [] };

function shortened(text: string, charsMax: number): string {
  const shown = shownText(text.slice(0, charsMax + 1));
  return (shown.length > charsMax ? `${shown.slice(0, charsMax - 1)}…` : shown).toWellFormed();
}

export class Chronicle {
  readonly #parts: ChronicleParts;
  readonly #run: string;
  readonly #history: History;
  readonly #files: HistoryFiles;
  readonly #exchange: HistoryExchange;
  readonly #looks: Periodic;
  readonly #majority = new StateWatch();
  readonly #readers = new Set<() => void>();
  /** Of this minute, by kind. */
  readonly #counts = new Map<string, number>();
  /** They wait for the time of the cluster. `atMs` is monotonic. */
  readonly #undated: { readonly happening: Happening; readonly atMs: number }[] = [];
  #term: { readonly of: object; readonly sinceMs: number; readonly watch: StateWatch } | null = null;
  #startedMs = Infinity;
  #minute = 0;
  #eventCount = 0;
  #restUntilMs = 0;
  #looksMs: readonly number[] = [0];
  #sampledSlot = 0;
  /** Numbers rise in the order of joining. */
  #newestNode: number;

  constructor(parts: ChronicleParts) {
    this.#parts = parts;
    this.#newestNode = Math.max(parts.self, ...parts.nodes().map(({ number }) => number));
    this.#run = Buffer.from(parts.random.bytes(new Uint8Array(6))).toString("hex");
    const history = (this.#history = new History(this.#run));
    this.#files = new HistoryFiles({ ...parts, history });
    this.#exchange = new HistoryExchange({ ...parts, history });
    history.onAdded = () => {
      this.#files.save();
      for (const wake of this.#readers) wake();
    };
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "looking for events failed" }, () => this.#look());
  }

  /** The node takes part in its cluster now. */
  start(): void {
    this.#startedMs = this.#parts.clock.monotonicMs();
    this.#looks.start();
  }

  get samples(): readonly SpaceSample[] {
    return this.#history.samples;
  }

  get #awaitsTime(): boolean {
    const { time, clock } = this.#parts;
    return time.isUnchecked && clock.monotonicMs() - this.#startedMs < timeWaitMs;
  }

  record(happening: Happening): void {
    const { clock, nowMs } = this.#parts;
    if (this.#awaitsTime && this.#undated.length < undatedMax) this.#undated.push({ happening, atMs: clock.monotonicMs() });
    else this.#recordAt(nowMs(), happening);
  }

  #recordUndated(): void {
    const { clock, nowMs } = this.#parts;
    for (const { happening, atMs } of this.#undated.splice(0)) this.#recordAt(nowMs() - Math.round(clock.monotonicMs() - atMs), happening);
  }

  /** Of each kind, only the first ones of a minute are kept. */
  #recordAt(timeMs: number, { subject = "", ...happening }: Happening): void {
    if (Math.floor(timeMs / 60_000) !== this.#minute) this.#counts.clear();
    this.#minute = Math.floor(timeMs / 60_000);
    const count = (this.#counts.get(happening.kind) ?? 0) + 1;
    this.#counts.set(happening.kind, count);
    const text = count > perKindAndMinuteMax ? `more events of the kind ${happening.kind} in this minute are left out` : happening.text;
    if (count <= perKindAndMinuteMax + 1) this.#add([{ ...happening, text, subject, timeMs, phase: "moment" }]);
  }

  #add(events: readonly NewEvent[], samples: readonly SpaceSample[] = []): void {
    if (events.length + samples.length === 0) return;
    const whole = events.map(({ timeMs, level, kind, subject, phase, text }) => {
      // Events of one millisecond are sorted by their ids.
      const id = `${this.#run}-${String(++this.#eventCount).padStart(8, "0")}`;
      return { id, timeMs, level, kind, subject, phase, text: shortened(text, textCharsMax), node: this.#parts.self };
    });
    this.#share([...whole, ...samples]);
  }

  #share(records: readonly HistoryRecord[]): void {
    this.#history.add(records);
    this.#exchange.start();
  }

  async #look(): Promise<void> {
    const { coordinator, lostMajority, clock } = this.#parts;
    if (this.#awaitsTime) return;
    this.#recordUndated();
    this.#noteJoins();
    const lost = lostMajority();
    if (clock.monotonicMs() - this.#startedMs >= meetingMs) this.#noteMajority(lost);
    const of = lost === null ? coordinator() : null;
    if (of !== null && this.#term?.of !== of) {
      // It must know which states have begun.
      await this.#files.whenRead();
      await this.#exchange.join();
      this.#term = { of, sinceMs: clock.monotonicMs(), watch: new StateWatch() };
    }
    if (of === null) this.#term = null;
    const beganMs = clock.monotonicMs();
    if (of === null || this.#term === null || coordinator() !== of || beganMs < this.#restUntilMs) return;
    const sight = of.sight();
    this.#looksMs = [...this.#looksMs, clock.monotonicMs() - beganMs].slice(-timedLookCount);
    this.#restUntilMs = beganMs + Math.min(restMsMax, restTimes * Math.min(...this.#looksMs));
    this.#note(sight, this.#term.watch, beganMs - this.#term.sinceMs >= settleMs);
  }

  #noteMajority(lost: Reason | null): void {
    const { self, isFirstKeeper, nowMs } = this.#parts;
    const sees = ({ kind, subject }: NewEvent): boolean => lost === null && kind === "no-majority" && subject === String(self);
    const reasons = lost !== null && isFirstKeeper() ? [lost] : [];
    this.#add(this.#majority.look({ nowMs: nowMs(), reasons, scene: noScene, sees }, this.#history.states));
  }

  /** The id is the same wherever a join is seen, so the history has it once. */
  #noteJoins(): void {
    const { nodes, self: node, nowMs } = this.#parts;
    for (const { number, address } of nodes().filter((one) => one.number > this.#newestNode)) {
      this.#newestNode = Math.max(this.#newestNode, number);
      const text = shortened(`server ${number} (${address}) has joined`, textCharsMax);
      const event = { id: `joined-${number}`, timeMs: nowMs(), kind: "server-joined", subject: String(number), text, node };
      if (this.#parts.isFirstKeeper()) this.#share([{ ...event, level: "note", phase: "moment" }]);
    }
  }

  #note({ reasons: all, scene, isCurrent, space }: Sight, watch: StateWatch, isSettled: boolean): void {
    const nowMs = this.#parts.nowMs();
    const reasons = all.map((one) => ({ ...one, subject: shortened(one.subject, subjectCharsMax) }));
    const sees = ({ kind }: NewEvent): boolean => kind === "server-down" || (kind !== "no-majority" && isSettled && isCurrent);
    const slot = Math.floor(nowMs / sampleMs);
    const samples = isSettled && slot !== this.#sampledSlot ? [{ timeMs: nowMs, ...space }] : [];
    if (isSettled) this.#sampledSlot = slot;
    this.#add(watch.look({ nowMs, reasons, scene, sees }, this.#history.states), samples);
  }

  /** For another node. */
  async exchange(request: HistoryRequest): Promise<HistoryReply> {
    await this.#files.whenRead();
    return this.#exchange.answer(request);
  }

  async events({ sinceMs, countMax, position, waitMs }: EventsRequest, signal: AbortSignal): Promise<EventsReply> {
    await this.#files.whenRead();
    await this.#exchange.join();
    const find = (): EventsReply["events"] => this.#history.eventsAfter(position).filter(({ timeMs }) => timeMs >= sinceMs);
    if (waitMs > 0 && find().length === 0) await this.#news(waitMs, signal);
    const all = find();
    let chars = 0;
    const events = all
      .slice(-(countMax || countDefault))
      .toReversed()
      .filter(({ text }) => (chars += text.length + 100) <= replyCharsMax)
      .toReversed();
    return { events, position: this.#history.position, omittedCount: all.length - events.length };
  }

  async #news(waitMs: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const cancel = this.#parts.clock.after(waitMs, wake);
    this.#readers.add(wake);
    signal.addEventListener("abort", wake);
    await promise;
    cancel();
    this.#readers.delete(wake);
    signal.removeEventListener("abort", wake);
  }

  async close(): Promise<void> {
    this.#recordUndated();
    await this.#looks.close();
    await this.#files.close();
  }
}
