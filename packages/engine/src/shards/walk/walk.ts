/**
 * The walk over what exists: a feature gives it pages (pages.ts) and a step for one page. The walk
 * keeps the pace, counts the progress, and ends when the server stops.
 *
 * Invariant: a page is read only after the step of the page before has succeeded. So a step that
 * stores its cursor with its work lets any later run go on from there, also on another server.
 */
import { assert } from "@cfs/core";
import type { Clock } from "@cfs/core";

export interface WalkPlan<Page> {
  readonly pages: AsyncIterator<Page, void, void>;
  readonly step: (page: Page) => Promise<unknown>;
  /** Of this run, so that other work does not wait for long. The default is all. */
  readonly pagesMax?: number;
  /** Asked before each page. */
  readonly isWanted?: () => boolean;
  /** Runs the read and the step of one page, where nothing may come between them. */
  readonly inTurn?: (work: () => Promise<boolean>) => Promise<boolean>;
}

/** Keeps a walk that begins again and again to a share of the time. */
export class Rest {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #times: number;
  #untilMs = 0;

  /** It lasts `times` as long as the reading did. Steps do not count: no pass repeats them. */
  constructor(clock: Pick<Clock, "monotonicMs">, times: number) {
    this.#clock = clock;
    this.#times = times;
  }

  get isOver(): boolean {
    return this.#clock.monotonicMs() >= this.#untilMs;
  }

  /** The same pages. The rest begins at their end. */
  async *after<Page>(pages: AsyncIterable<Page, void, void>): AsyncGenerator<Page, void, void> {
    let readMs = 0;
    let begunMs = this.#clock.monotonicMs();
    for await (const page of pages) {
      readMs += this.#clock.monotonicMs() - begunMs;
      yield page;
      begunMs = this.#clock.monotonicMs();
    }
    const nowMs = this.#clock.monotonicMs();
    this.#untilMs = nowMs + this.#times * (readMs + nowMs - begunMs);
  }
}

export class Walk {
  #doneCount = 0;
  #isClosed = false;

  /** The items of all steps that have succeeded. */
  get doneCount(): number {
    return this.#doneCount;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** True if it has seen the end of the pages. */
  async run<Page extends { readonly items: readonly unknown[] }>(plan: WalkPlan<Page>): Promise<boolean> {
    const { pages, step, pagesMax = Infinity, isWanted, inTurn } = plan;
    assert(pagesMax >= 1, "a run may take a page");
    const takePage = async (): Promise<boolean> => {
      const next = await pages.next();
      if (next.done === true) return false;
      await step(next.value);
      this.#doneCount += next.value.items.length;
      return true;
    };
    for (let count = 0; count < pagesMax && !this.#isClosed && isWanted?.() !== false; count++)
      if (!(await (inTurn?.(takePage) ?? takePage()))) return true;
    return false;
  }

  close(): void {
    this.#isClosed = true;
  }
}
