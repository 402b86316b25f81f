/**
 * Progress of anything long: a bar with rate and remaining time on a terminal, a line now and then
 * elsewhere.
 *
 * The rate is that of the last seconds, not since the beginning, so that the remaining time follows
 * what happens now.
 * Invariant: nothing is written with `--json`, and on a terminal the bar is gone when `end`
 * returns.
 */
import { formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
import type { Terminal, Ui } from "./output.ts";

export interface ProgressOptions {
  /** What is going on: "scrub", "writing". */
  readonly label: string;
  readonly unit: "bytes" | "items";
  /** Null when nobody knows how much there is. */
  readonly total: number | null;
}

interface Sample {
  readonly atMs: number;
  readonly done: number;
}

const redrawMs = 100;
const lineMs = 10_000;
const windowMs = 10_000;
const barColumns = 24;

/** Units per second over the samples; null as long as they say nothing. */
export function rateOf(samples: readonly Sample[]): number | null {
  const first = samples[0];
  const last = samples.at(-1);
  if (first === undefined || last === undefined || last.atMs - first.atMs < 200) return null;
  return ((last.done - first.done) * 1000) / (last.atMs - first.atMs);
}

/** One line of text, without colours and line end. */
export function renderProgress(options: ProgressOptions, done: number, perSecond: number | null): string {
  const amount = options.unit === "bytes" ? formatBytes : formatCount;
  const parts = [shownText(options.label)];
  if (options.total !== null) {
    const share = options.total === 0 ? 1 : Math.min(1, done / options.total);
    const filled = Math.floor(share * barColumns);
    parts.push(
      `[${"#".repeat(filled)}${"-".repeat(barColumns - filled)}] ${Math.floor(share * 100)} %`,
      `${amount(done)} of ${amount(options.total)}`,
    );
  } else parts.push(amount(done));
  if (perSecond !== null) parts.push(`${amount(perSecond)}/s`);
  if (perSecond !== null && perSecond > 0 && options.total !== null && done < options.total) {
    parts.push(`${formatDuration((options.total - done) / perSecond)} left`);
  }
  return parts.join("  ");
}

export class Progress {
  readonly #options: ProgressOptions;
  readonly #terminal: Terminal;
  readonly #isSilent: boolean;
  readonly #nowMs: () => number;
  #samples: Sample[] = [];
  #drawnMs = Number.NEGATIVE_INFINITY;
  #isDrawn = false;

  constructor(ui: Ui, options: ProgressOptions) {
    this.#options = options;
    this.#terminal = ui.stderr;
    this.#isSilent = ui.isJson;
    this.#nowMs = ui.nowMs;
    this.#drawnMs = ui.stderr.isTerminal ? Number.NEGATIVE_INFINITY : ui.nowMs();
  }

  /**
   * `done` counts from 0 to the total; call it as often as you like. `perSecond` is for work that
   * measures its own rate, and is 0 while that is unknown.
   */
  update(done: number, total: number | null = this.#options.total, perSecond?: number): void {
    if (this.#isSilent) return;
    const atMs = this.#nowMs();
    if (atMs - this.#drawnMs < (this.#terminal.isTerminal ? redrawMs : lineMs)) return;
    this.#samples = [...this.#samples.filter((sample) => atMs - sample.atMs <= windowMs * 2 && sample.done <= done), { atMs, done }];
    this.#drawnMs = atMs;
    const line = renderProgress({ ...this.#options, total }, done, perSecond === 0 ? null : (perSecond ?? rateOf(this.#samples)));
    if (!this.#terminal.isTerminal) return this.#terminal.write(`${line}\n`);
    // Cut to the width, because a line that wraps cannot be drawn over.
    this.#terminal.write(`\r${line.slice(0, this.#terminal.columns - 1)}\u001B[K`);
    this.#isDrawn = true;
  }

  /** Takes the bar away; what the command says next starts on a clean line. Safe to call twice. */
  end(): void {
    if (this.#isDrawn) this.#terminal.write("\r\u001B[K");
    this.#isDrawn = false;
  }

  [Symbol.dispose](): void {
    this.end();
  }
}

/** How far a phase is. A total of 0 bytes is unknown, as is a count of null. */
export type PhaseStep =
  | { readonly phase: string; readonly doneBytes: number; readonly totalBytes: number }
  | { readonly phase: string; readonly doneCount: number; readonly totalCount: number | null; readonly perSecond?: number | undefined };

/** One bar for each phase. */
export class PhaseBars {
  readonly #ui: Ui;
  #bar: Progress | null = null;
  #phase = "";

  constructor(ui: Ui) {
    this.#ui = ui;
  }

  update(step: PhaseStep): void {
    const isBytes = "doneBytes" in step;
    if (step.phase !== this.#phase) {
      this.clear();
      this.#phase = step.phase;
      this.#bar = new Progress(this.#ui, { label: step.phase, unit: isBytes ? "bytes" : "items", total: isBytes ? null : step.totalCount });
    }
    if (isBytes) this.#bar?.update(step.doneBytes, step.totalBytes || null);
    else this.#bar?.update(step.doneCount, step.totalCount, step.perSecond);
  }

  /** Makes room for a line. The next update draws the bar again. */
  clear(): void {
    this.#bar?.end();
  }

  [Symbol.dispose](): void {
    this.clear();
  }
}
