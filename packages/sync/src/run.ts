/** One run of a sync: what it has done, its problems, and how much it does at once. */
import { CfsError, isDefect } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { Pace } from "./bandwidth.ts";
import type { Exclusions } from "./exclusions.ts";
import { textOf } from "./folder.ts";
import { errorOf } from "./local/system-errors.ts";
import { SpaceRefusals } from "./space-refusals.ts";

export type Action = "copy" | "update" | "delete";

export interface SyncOptions {
  readonly isExcluded: Exclusions;
  readonly deletes: boolean;
  readonly checks: boolean;
  readonly isDryRun: boolean;
  readonly parallelCount: number;
  /** Without it, there is no limit of bandwidth. */
  readonly pace?: Pace | undefined;
  readonly signal: AbortSignal;
  readonly onChange: (action: Action, path: string) => void;
  /** The bytes of the source that are done, copied or not. */
  readonly onProgress: (doneBytes: number) => void;
}

export interface SyncResult {
  copiedCount: number;
  /** What was read for the copies. */
  copiedBytes: number;
  /** Entries that only got other attributes. */
  updatedCount: number;
  deletedCount: number;
  unchangedCount: number;
  /** Files whose bytes were compared, and are equal. */
  checkedCount: number;
  problemCount: number;
  /** The first `problemsMax`. */
  readonly problems: { readonly path: string; readonly code: ErrorCode; readonly message: string }[];
}

const problemsMax = 1000;
const counters = { copy: "copiedCount", update: "updatedCount", delete: "deletedCount" } as const;

export type Fork = (path: string, work: () => Promise<unknown>) => Promise<void>;

export class Run {
  readonly options: SyncOptions;
  readonly result: SyncResult = {
    copiedCount: 0,
    copiedBytes: 0,
    updatedCount: 0,
    deletedCount: 0,
    unchangedCount: 0,
    checkedCount: 0,
    problemCount: 0,
    problems: [],
  };
  /** Null in the last pass, where a lack of space is a problem like any other. */
  refusals: SpaceRefusals | null = new SpaceRefusals();
  parallelCount: number;
  #doneBytes = 0;
  #busyCount = 1;
  #failure: { readonly reason: unknown } | null = null;

  constructor(options: SyncOptions) {
    this.options = options;
    this.parallelCount = options.parallelCount;
  }

  mustGoOn(): void {
    if (this.#failure !== null) throw this.#failure.reason;
    this.options.signal.throwIfAborted();
  }

  advance(bytes: number): void {
    this.options.onProgress((this.#doneBytes += bytes));
  }

  did(action: Action, path: string): void {
    this.result[counters[action]]++;
    this.options.onChange(action, textOf(path || "./"));
  }

  report(path: string, error: CfsError): void {
    const { code, text, details } = error;
    const shown = textOf(path || "./");
    // All further entries would fail too. Any other refusal may concern only this one.
    if (code === "UNREACHABLE") this.#failure ??= { reason: new CfsError(code, `${shown}: ${text}`, { details }) };
    this.mustGoOn();
    if (this.refusals?.add(path, error) === true) return;
    if (this.result.problemCount++ < problemsMax) this.result.problems.push({ path: shown, code, message: text });
  }

  /** An error that concerns only this entry becomes a problem. */
  async attempt(path: string, work: () => Promise<unknown>): Promise<void> {
    this.mustGoOn();
    try {
      await work();
    } catch (reason) {
      if (isDefect(reason)) this.#failure ??= { reason };
      this.report(path, errorOf(reason));
    }
  }

  /**
   * `fork` starts work beside its caller, or does it in the caller's turn while enough runs. So
   * nobody waits for a turn, and nothing is queued. No work outlives the result.
   */
  async forking(work: (fork: Fork) => Promise<void>): Promise<void> {
    const running = new Set<Promise<unknown>>();
    try {
      await work(async (path, inner) => {
        this.mustGoOn();
        if (this.#busyCount >= this.parallelCount) return this.attempt(path, inner);
        this.#busyCount++;
        const ended = this.attempt(path, inner).catch((reason: unknown) => (this.#failure ??= { reason }));
        const one: Promise<unknown> = ended.then(() => [this.#busyCount--, running.delete(one)]);
        running.add(one);
      });
    } finally {
      // Otherwise a chain of directories would hold all turns while it waits.
      this.#busyCount--;
      await Promise.all(running);
      this.#busyCount++;
    }
    this.mustGoOn();
  }
}
