/** An index in this process, over an engine in memory. The test runs its rounds. For tests. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { IndexQueryRequest } from "@cfs/api";
import { systemClock, wallMs } from "@cfs/core";
import { Database } from "../indexer/database.ts";
import type { DatabaseParts } from "../indexer/database.ts";
import { Follower } from "../indexer/follower.ts";
import { runQuery } from "../indexer/query.ts";
import { questionsTo } from "../indexer/questions.ts";
import { firstReport, resultsFolder } from "../protocol.ts";
import type { Report, Source } from "../protocol.ts";

export function queryOf(sql: string, more: Partial<IndexQueryRequest> = {}): IndexQueryRequest {
  return { sql, parameters: [], asParquet: false, rowsMax: 0, timeoutMs: 0, fresh: false, ...more };
}

export class IndexBed implements Disposable {
  readonly directory: string;
  readonly reports: Report[] = [];
  readonly fatals: string[] = [];
  /** Added to the clock of the follower. */
  skippedMs = 0;
  freeBytes: number = 2 ** 40;
  nodeId = "first";
  database!: Database;
  follower!: Follower;
  readonly #source: Source;

  private constructor(source: Source) {
    this.#source = source;
    this.directory = mkdtempSync(join(tmpdir(), "cfs-index-"));
  }

  static async start(source: Source): Promise<IndexBed> {
    const bed = new IndexBed(source);
    await bed.#open();
    return bed;
  }

  async #open(): Promise<void> {
    const real = systemClock();
    const parts: DatabaseParts = {
      clock: real,
      onFatal: (problem, isDamaged) => void this.fatals.push(isDamaged ? `damaged: ${problem}` : problem),
      space: () => ({ totalBytes: 2 ** 40, freeBytes: this.freeBytes }),
    };
    const database = (this.database = await Database.open(parts, { directory: this.directory, memoryBytes: 512 << 20 }));
    const clock = { ...real, monotonicMs: () => real.monotonicMs() + this.skippedMs };
    this.follower = new Follower({
      database,
      source: this.#source,
      nodeId: this.nodeId,
      clock,
      onReport: (report) => void this.reports.push(report),
    });
  }

  /** As a new process would find it. */
  async restart(): Promise<void> {
    this.database.close();
    this.reports.push(firstReport);
    await this.#open();
  }

  get questions(): ReturnType<typeof questionsTo> {
    return questionsTo(this.database);
  }

  get resultPath(): string {
    return join(this.directory, resultsFolder, "test");
  }

  /** Runs rounds until the index has all earlier changes. */
  async catchUp(): Promise<void> {
    const untilMs = wallMs(systemClock()) + 1;
    while ((this.reports.at(-1)?.completeUntilMs ?? 0) < untilMs) await this.follower.round(true);
  }

  async rows(sql: string, more: Partial<IndexQueryRequest> = {}): Promise<unknown[][]> {
    await runQuery(this.database, queryOf(sql, more), { path: this.resultPath, signal: new AbortController().signal });
    const lines = readFileSync(this.resultPath, "utf8").split("\n");
    return lines.slice(0, -1).map((line) => JSON.parse(line) as unknown[]);
  }

  [Symbol.dispose](): void {
    this.database.close();
    rmSync(this.directory, { recursive: true });
  }
}
