/**
 * Keeps the indexer of a node running while that node coordinates (docs/operating/index.md).
 *
 * The directory of the index exists from the first question until somebody stops the index. So it
 * also tells the next start of the server that the index is in use.
 * Invariant: at most one indexer runs, and nothing but a question waits for it.
 */
import { existsSync, mkdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { IndexState } from "@cfs/api";
import { BackOff, callOn, CfsError, pause, placeOf, Serial, waitAtMost, wallMs } from "@cfs/core";
import type { Clock, Logger, WaitingWork } from "@cfs/core";
import { upgradedWords } from "@cfs/core/child";
import { isPassing } from "@cfs/engine";
import { IndexerProcess } from "./indexer-process.ts";
import type { IndexerEnd } from "./indexer-process.ts";
import { firstReport, protocolVersion } from "./protocol.ts";
import type { Report, Source } from "./protocol.ts";

export interface IndexOptions {
  /** Each cluster and node gets a directory in it. */
  readonly directory: string;
  readonly memoryBytes: number;
  /** Runs before each start of the indexer, and throws if the directory is not safe. */
  readonly claim?: () => void;
}

export interface CatalogParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface CatalogNode {
  readonly clusterId: string;
  readonly node: number;
  readonly nodeId: string;
}

/** A new epoch usually has the same coordinator. The indexer waits so long for it. */
const epochWaitMs = 30_000;
const epochLookMs = 100;
const [restartMs, restartMaxMs] = [250, 300_000];
/** A run of this length was a good one. */
const goodRunMs = 60_000;
/** After so many runs in a row that never got ready, the files are the likely cause. */
const badStartsMax = 3;
/** So long a question waits for a small index to be built. */
const readyWaitMs = 2_000;
const freshWaitMs = 10_000;

export class Catalog {
  readonly directory: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #node: number;
  readonly #nodeId: string;
  readonly #index: IndexOptions | null;
  readonly #pauses = new BackOff(restartMs, restartMaxMs);
  readonly #resets = new Serial();
  #source: Source | null = null;
  #process: IndexerProcess | null = null;
  #report: Report | null = null;
  #reported: PromiseWithResolvers<void> = Promise.withResolvers();
  #cancelRestart = (): void => undefined;
  #cancelLeave = (): void => undefined;
  #failures = 0;
  #badStarts = 0;
  #isClosed = false;

  /** `index` null: it is off. */
  constructor({ clock, logger }: CatalogParts, { clusterId, node, nodeId }: CatalogNode, index: IndexOptions | null) {
    this.#clock = clock;
    this.#logger = logger;
    this.#node = node;
    this.#nodeId = nodeId;
    this.#index = index;
    this.directory = index === null ? "" : join(index.directory, `${clusterId}-${node}`);
  }

  /** This node coordinates, until the result is called. */
  attach(source: Source): () => void {
    this.#source = source;
    this.#cancelLeave();
    if (this.#index !== null && placeOf(this.directory).mount === null && existsSync(this.directory)) this.#want();
    return () => {
      if (this.#source !== source) return;
      this.#source = null;
      this.#cancelLeave = this.#clock.after(epochWaitMs, () => this.#inTurn(() => this.#stop()));
    };
  }

  get state(): IndexState {
    const [index, node] = [this.#index, this.#node];
    const report = this.#report ?? { ...firstReport, state: index === null ? "off" : "stopped" };
    const ageMs = report.state === "ready" ? Math.max(0, wallMs(this.#clock) - report.completeUntilMs) : 0;
    const { pid = 0, memoryBytes = 0 } = this.#process ?? {};
    const limits = { memoryBytesMax: index?.memoryBytes ?? 0, failures: this.#failures };
    return { ...report, ageMs, node, directory: this.directory, pid, memoryBytes, ...limits };
  }

  /** Each round of the indexer brings a new report. The last step of a build can take hours. */
  get waiting(): WaitingWork[] {
    const report = this.#report;
    if (report === null || this.#source === null) return [];
    const isDue = report.problem !== "" || report.state === "ready" || report.doneRecords < report.totalRecords;
    return isDue ? [{ id: report, error: report.problem }] : [];
  }

  /** Starts the indexer if it does not run. Null if it cannot answer yet. */
  async ready(isFresh: boolean): Promise<IndexerProcess | null> {
    const [askedMs, untilMs] = [wallMs(this.#clock), this.#clock.monotonicMs() + readyWaitMs];
    await this.#resets.run(async () => this.#want());
    while (this.#report !== null && this.#report.state !== "ready" && this.#clock.monotonicMs() < untilMs)
      await waitAtMost(this.#clock, untilMs - this.#clock.monotonicMs(), this.#reported.promise);
    if (isFresh && this.#report?.state === "ready") await this.#process?.calls.catchUp(askedMs, freshWaitMs);
    return this.#report?.state === "ready" ? this.#process : null;
  }

  /** Ends the indexer, and deletes its files. */
  reset(isRebuilt: boolean): Promise<void> {
    return this.#resets.run(async () => {
      await this.#stop();
      if (this.directory !== "" && placeOf(this.directory).mount === null) await rm(this.directory, { recursive: true, force: true });
      this.#pauses.reset();
      if (isRebuilt) this.#want();
    });
  }

  #want(): void {
    if (this.#report === null && this.#index !== null && !this.#isClosed) this.#start(this.#index);
  }

  #start(index: IndexOptions): void {
    const { directory } = this;
    const startedMs = this.#clock.monotonicMs();
    try {
      // The index would report its own changes for ever, and the server would wait for itself.
      if (placeOf(directory).mount !== null) throw new CfsError("INVALID", `${directory} is inside a cfs mount`);
      index.claim?.();
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      const answer = (name: string, args: readonly unknown[]): Promise<unknown> => this.#answer(started, name, args);
      const settings = { protocolVersion, nodeId: this.#nodeId, directory, memoryBytes: index.memoryBytes };
      const started: IndexerProcess = new IndexerProcess({ clock: this.#clock, logger: this.#logger, answer }, settings);
      this.#process = started;
      this.#setReport(firstReport);
      this.#logger.info("the indexer has started", { pid: started.pid, directory });
      const onEnd = (end: IndexerEnd): void => this.#inTurn(() => this.#ended(started, end, index, startedMs));
      started.ended.then(onEnd, CfsError.from);
    } catch (reason) {
      this.#failed(`${CfsError.from(reason).text}; start the server with another --index-dir`, index);
    }
  }

  async #ended(ended: IndexerProcess, { reason, isDamaged }: IndexerEnd, index: IndexOptions, startedMs: number): Promise<void> {
    if (this.#process !== ended) return;
    this.#process = null;
    this.#badStarts = this.#report?.state === "ready" || reason.text.includes(upgradedWords) ? 0 : this.#badStarts + 1;
    if (this.#clock.monotonicMs() - startedMs >= goodRunMs) this.#pauses.reset();
    const isWiped = isDamaged || this.#badStarts >= badStartsMax;
    this.#failed(reason.text, index);
    if (!isWiped) return;
    await rm(this.directory, { recursive: true, force: true });
    mkdirSync(this.directory, { mode: 0o700 });
  }

  #failed(problem: string, index: IndexOptions): void {
    const pauseMs = this.#pauses.next();
    this.#failures++;
    this.#logger.warn("the indexer has failed, and starts again", { reason: problem, pauseMs });
    this.#setReport({ ...firstReport, state: "failed", problem });
    const failed = this.#report;
    this.#cancelRestart = this.#clock.after(pauseMs, () => this.#inTurn(async () => void (this.#report === failed && this.#start(index))));
  }

  #inTurn(work: () => Promise<void>): void {
    this.#resets
      .run(work)
      .catch((reason: unknown) => this.#logger.warn("work on the index failed", { reason: CfsError.from(reason).text }));
  }

  #setReport(report: Report | null): void {
    this.#report = report;
    this.#reported.resolve();
    this.#reported = Promise.withResolvers();
  }

  /** A long build outlasts epochs, because each call is repeated in the next one. */
  async #answer(asker: IndexerProcess, name: string, args: readonly unknown[]): Promise<unknown> {
    if (name === "beat") return undefined;
    if (name === "report") return this.#process === asker ? this.#setReport(args[0] as Report) : undefined;
    for (const untilMs = this.#clock.monotonicMs() + epochWaitMs; ; await pause(this.#clock, epochLookMs)) {
      try {
        if (this.#source === null) throw new CfsError("AGAIN", "this server does not coordinate");
        return await callOn(this.#source, name, args);
      } catch (reason) {
        if (!isPassing(reason) || this.#process !== asker || this.#clock.monotonicMs() > untilMs) throw reason;
      }
    }
  }

  async #stop(): Promise<void> {
    const running = this.#process;
    this.#process = null;
    this.#cancelRestart();
    this.#setReport(null);
    running?.kill(new CfsError("AGAIN", "the indexer was stopped", { details: { next: "try again" } }));
    await running?.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#cancelLeave();
    return this.#resets.run(() => this.#stop());
  }
}
