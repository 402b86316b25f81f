/** What a long piece of work reports, and how it is stopped. */
import { progressOf } from "@cfs/core";
import type { Logger, Progress } from "@cfs/core";
import { refusal } from "../refusal.ts";

const findingsMax = 1000;

export interface Finding {
  /** A file of the pool, or a parity or content file. */
  readonly path: string;
  readonly drive: string | null;
  readonly problem: string;
  readonly isResolved: boolean;
}

export type JobProgress = Progress & { readonly label: string };

export interface JobResult {
  readonly files: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly problems: number;
  readonly resolved: number;
  /** The first thousand. The log has all. */
  readonly findings: readonly Finding[];
}

export class Job {
  label: string;
  doneBytes = 0;
  totalBytes = 0;
  files = 0;
  /** Grows as long as the job goes on. */
  stepCount = 0;
  onFinding: (finding: Finding) => void = () => undefined;
  /** By drive: the path and the problem of its first finding that is not resolved. */
  readonly firstUnresolved: Map<string, string> = new Map();
  readonly #logger: Logger;
  readonly #begunMs = performance.now();
  readonly #findings: Finding[] = [];
  #problems = 0;
  #resolved = 0;
  #whyStopped: string | null = null;

  constructor(label: string, logger: Logger) {
    this.label = label;
    this.#logger = logger;
  }

  get progress(): JobProgress {
    const { label, doneBytes } = this;
    return { label, ...progressOf(doneBytes, this.totalBytes - doneBytes, performance.now() - this.#begunMs) };
  }

  get result(): JobResult {
    const seconds = Math.round(performance.now() - this.#begunMs) / 1000;
    return {
      files: this.files,
      bytes: this.doneBytes,
      seconds,
      problems: this.#problems,
      resolved: this.#resolved,
      findings: this.#findings,
    };
  }

  stop(why: string): void {
    this.#whyStopped ??= why;
  }

  /** Throws if the job was stopped. */
  advance(bytes = 0): void {
    this.doneBytes += bytes;
    this.stepCount++;
    if (this.#whyStopped !== null) throw refusal("INTERRUPTED", `${this.label} was stopped: ${this.#whyStopped}`, "run the command again");
  }

  report(path: string, drive: string | null, problem: string, isResolved: boolean): void {
    const finding = { path, drive, problem, isResolved };
    if (drive !== null && !isResolved && !this.firstUnresolved.has(drive)) this.firstUnresolved.set(drive, `${path}: ${problem}`);
    this.#problems++;
    this.#resolved += Number(isResolved);
    this.#logger.warn("a job found a problem", { job: this.label, ...finding });
    if (this.#findings.length === findingsMax) return;
    this.#findings.push(finding);
    this.onFinding(finding);
  }
}
