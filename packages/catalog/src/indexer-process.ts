/**
 * One run of the indexer, as its server sees it.
 *
 * DuckDB counts only its large buffers against its own limit. So the server also watches the
 * memory of the whole process, and ends it when it has too much.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { CfsError, formatBytes } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildEnd } from "@cfs/core/child";
import { damagedMark } from "./protocol.ts";
import type { IndexerCalls, IndexerSettings } from "./protocol.ts";

export interface IndexerParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Carries out the `ServerCalls`. */
  readonly answer: (name: string, args: readonly unknown[]) => Promise<unknown>;
}

export interface IndexerEnd {
  readonly reason: CfsError;
  readonly isDamaged: boolean;
}

/** On busy cores it gets a tenth of what the server gets, which is enough to follow. */
const niceness = 10;
const busyLookMs = 20;
const idleLookMs = 500;

function residentBytesOf(pid: number): number {
  try {
    return Number(/^VmRSS:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1] ?? 0) * 1024;
  } catch {
    // It has just ended.
    return 0;
  }
}

function errorOf({ lastWords, why, hasHung }: ChildEnd): CfsError {
  if (hasHung) return new CfsError("IO", "the indexer has hung for 2 minutes", { details: { next: "try again" } });
  const next = "try again; see: cfs admin index status";
  // A command repeats its question after AGAIN, and that may be what the indexer has ended for.
  return new CfsError(lastWords === "" ? "AGAIN" : "IO", `the indexer has ended: ${why}`, { details: { next } });
}

export class IndexerProcess {
  readonly ended: Promise<IndexerEnd>;
  memoryBytes = 0;
  readonly #parts: IndexerParts;
  readonly #settings: IndexerSettings;
  readonly #child: Child<IndexerCalls>;
  #reason: CfsError | null = null;
  #cancelLook = (): void => undefined;

  constructor(parts: IndexerParts, settings: IndexerSettings) {
    this.#parts = parts;
    this.#settings = settings;
    this.#child = new Child(parts, {
      url: new URL("./indexer/main.ts", import.meta.url),
      argument: JSON.stringify(settings),
      heapFlags: ["--max-semi-space-size=8", `--max-old-space-size=${Math.floor(settings.memoryBytes / 2 ** 22)}`],
      passedVariables: /^MALLOC_\w+$/,
      // Each statement that runs has a thread of the pool.
      env: { UV_THREADPOOL_SIZE: "16" },
      errorOf: (end) => this.#reason ?? errorOf(end),
    });
    this.ended = this.#child.ended.then((end) => {
      this.#reason ??= errorOf(end);
      this.#cancelLook();
      return { reason: this.#reason, isDamaged: end.lastWords.includes(damagedMark) };
    });
    if (this.pid !== 0) this.#yieldToServer(this.pid);
    this.#look();
  }

  get pid(): number {
    return this.#child.pid;
  }

  get calls(): IndexerCalls {
    this.#cancelLook();
    this.#cancelLook = this.#parts.clock.after(busyLookMs, () => this.#look());
    return this.#child.calls;
  }

  #yieldToServer(pid: number): void {
    try {
      setPriority(pid, Math.min(19, getPriority() + niceness));
      // When the machine has no memory left, the kernel ends this process first.
      writeFileSync(`/proc/${pid}/oom_score_adj`, "1000");
    } catch (reason) {
      this.#parts.logger.warn("the indexer keeps the priority of its server", { reason: CfsError.from(reason).text });
    }
  }

  #look(): void {
    const limitBytes = this.#settings.memoryBytes;
    this.memoryBytes = residentBytesOf(this.pid);
    if (this.memoryBytes > limitBytes) {
      const next = "ask for less at once, or start the server with a larger --index-memory";
      this.kill(new CfsError("NO_MEMORY", `the indexer needed more than its ${formatBytes(limitBytes)} of memory`, { details: { next } }));
    } else if (this.#reason === null) {
      this.#cancelLook = this.#parts.clock.after(this.#child.isBusy ? busyLookMs : idleLookMs, () => this.#look());
    }
  }

  /** This is its usual end too: its files are always whole. Calls fail with the reason. */
  kill(reason: CfsError): void {
    this.#reason ??= reason;
    this.#child.kill(reason.text);
  }
}
