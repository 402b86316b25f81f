/**
 * One run of the indexer, as its server sees it.
 *
 * DuckDB counts only its large buffers against its own limit. So the server also watches the
 * memory of the whole process, and ends it when it has too much, or hangs.
 */
import { fork } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { fileURLToPath } from "node:url";
import { CfsError, Channel, formatBytes } from "@cfs/core";
import type { Clock, Logger, Message } from "@cfs/core";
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

const program = new URL("./indexer/main.ts", import.meta.url);
const nodeFlags = ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning", "--disable-sigusr1", "--max-semi-space-size=8"];
/** The server's environment can have the keys of a bucket. */
const passedVariables = /^(?:PATH|NODE_COMPILE_CACHE|MALLOC_\w+)$/;
/** On busy cores it gets a tenth of what the server gets, which is enough to follow. */
const niceness = 10;
const [busyLookMs, idleLookMs] = [20, 500];
const silenceMsMax = 120_000;
const lastWordsMax = 2_000;

function residentBytesOf(pid: number): number {
  try {
    return Number(/^VmRSS:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1] ?? 0) * 1024;
  } catch {
    // It has just ended.
    return 0;
  }
}

export class IndexerProcess {
  readonly ended: Promise<IndexerEnd>;
  memoryBytes = 0;
  readonly #parts: IndexerParts;
  readonly #settings: IndexerSettings;
  readonly #child: ChildProcess;
  readonly #channel: Channel<IndexerCalls>;
  #reason: CfsError | null = null;
  #heardMs: number;
  #cancelLook = (): void => undefined;

  constructor(parts: IndexerParts, settings: IndexerSettings) {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => passedVariables.test(name)));
    const child = fork(fileURLToPath(program), [JSON.stringify(settings)], {
      execArgv: [...nodeFlags, `--max-old-space-size=${Math.floor(settings.memoryBytes / 2 ** 22)}`],
      // Each statement that runs has a thread of the pool.
      env: { ...env, UV_THREADPOOL_SIZE: "16" },
      cwd: "/",
      serialization: "advanced",
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#parts = parts;
    this.#settings = settings;
    this.#child = child;
    // A message that cannot be sent is followed by the end of the process.
    this.#channel = new Channel((message) => void (child.connected && child.send(message, () => undefined)), parts.answer);
    this.#heardMs = parts.clock.monotonicMs();
    child.on("message", (message) => {
      this.#heardMs = parts.clock.monotonicMs();
      this.#channel.receive(message as Message);
    });
    this.ended = this.#untilEnd();
    if (child.pid !== undefined) this.#yieldToServer(child.pid);
    this.#look();
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get calls(): IndexerCalls {
    this.#cancelLook();
    this.#cancelLook = this.#parts.clock.after(busyLookMs, () => this.#look());
    return this.#channel.calls;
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
    } else if (this.#parts.clock.monotonicMs() - this.#heardMs > silenceMsMax) {
      this.kill(new CfsError("IO", "the indexer has hung for 2 minutes", { details: { next: "try again" } }));
    } else if (this.#reason === null) {
      this.#cancelLook = this.#parts.clock.after(this.#channel.isWaiting ? busyLookMs : idleLookMs, () => this.#look());
    }
  }

  async #untilEnd(): Promise<IndexerEnd> {
    const child = this.#child;
    let lastWords = "";
    child.stderr?.setEncoding("utf8").on("data", (text: string) => (lastWords = (lastWords + text).slice(0, lastWordsMax)));
    const how = await new Promise<string>((resolve) => {
      child.on("error", ({ message }) => resolve(message));
      child.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
    const text = `the indexer has ended: ${lastWords.trim() || how}`;
    // A command repeats its question after AGAIN, and that may be what the indexer has ended for.
    this.#reason ??= new CfsError(lastWords === "" ? "AGAIN" : "IO", text, { details: { next: "try again; see: cfs admin index status" } });
    this.#cancelLook();
    this.#channel.end(this.#reason);
    return { reason: this.#reason, isDamaged: lastWords.includes(damagedMark) };
  }

  /** This is its usual end too: its files are always whole. Calls fail with the reason. */
  kill(reason: CfsError): void {
    this.#reason ??= reason;
    if (this.#child.pid !== undefined) this.#child.kill("SIGKILL");
  }
}
