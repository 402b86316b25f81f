/**
 * Remembers the passes over long lists. A list whose segments could not be helped rests for a time
 * that grows with its length, so they cost a fixed number of records in an hour.
 */
import type { Clock } from "@cfs/core";
import type { Planner } from "@cfs/storage";
import type { ListName, Segments } from "./segment-lists.ts";

export interface ListPassesParts {
  readonly store: { readonly planner: Planner };
  /** Changes when drives or shards come or go. All rests end then. */
  readonly situation: () => string;
  /** Fragments and segments that have moved. */
  readonly doneCount: () => number;
  /** What a pass has found may still wait. */
  readonly isBusy: () => boolean;
  readonly clock: Pick<Clock, "monotonicMs">;
}

interface Pass {
  readonly planner: Planner;
  readonly readCount: number;
  readonly doneBefore: number;
  /** From the end of its work on. */
  rest?: { readonly doneCount: number; readonly untilMs: number };
}

const restMsPerRecord = 100;
/** A pass was worth its cost if it has read no more for each move. */
const recordsPerMove = 8;

export class ListPasses {
  readonly #parts: ListPassesParts;
  readonly #ended = new Map<ListName, Pass>();
  #situation = "";

  constructor(parts: ListPassesParts) {
    this.#parts = parts;
  }

  /** `hasWork`: a sample has shown some. That ends the rest if there is new hope for it. */
  isResting(name: ListName, hasWork: boolean): boolean {
    const { store, situation, doneCount, isBusy, clock } = this.#parts;
    const pass = this.#ended.get(name);
    if (pass === undefined || situation() !== this.#situation) return false;
    if (pass.rest === undefined && isBusy()) return false;
    const vainCount = pass.readCount - recordsPerMove * (doneCount() - pass.doneBefore);
    pass.rest ??= { doneCount: doneCount(), untilMs: clock.monotonicMs() + restMsPerRecord * vainCount };
    const hasHope = hasWork && (pass.planner !== store.planner || doneCount() > pass.rest.doneCount);
    return !hasHope && clock.monotonicMs() < pass.rest.untilMs;
  }

  /** Only a pass that has seen the end of the list counts. */
  async *over(name: ListName, segments: Segments, isWanted: () => boolean): Segments {
    const { store, situation, doneCount } = this.#parts;
    const [{ planner }, began, doneBefore] = [store, situation(), doneCount()];
    let readCount = 0;
    this.#ended.delete(name);
    for await (const segment of segments) {
      if (!isWanted()) return;
      readCount++;
      yield segment;
    }
    if (began !== this.#situation) this.#ended.clear();
    this.#situation = began;
    this.#ended.set(name, { planner, readCount, doneBefore });
  }
}
