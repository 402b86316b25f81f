/**
 * The DuckDB of the indexer: its settings, and the limits of time and space for all that runs in
 * it.
 *
 * Invariant: DuckDB reaches no file outside the index's directory, loads no extension, and keeps
 * its settings. Work stops before the disk is full.
 */
import { mkdirSync, readdirSync, rmSync, statfsSync, statSync } from "node:fs";
import { join } from "node:path";
import { CfsError, formatBytes, formatDuration, usableCoreCount } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { DuckDBInstance } from "@duckdb/node-api";
import type { DuckDBConnection } from "@duckdb/node-api";
import { resultsFolder } from "../protocol.ts";
import type { IndexerSettings } from "../protocol.ts";

export interface DatabaseParts {
  readonly clock: Clock;
  /** The files are damaged, or DuckDB cannot go on. The process should end. */
  readonly onFatal: (problem: string, isDamaged: boolean) => void;
  /** Default: that of the directory. */
  readonly space?: () => { readonly totalBytes: number; readonly freeBytes: number };
}

export interface Limits {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** Called now and then. What it throws stops the work. */
  readonly check?: () => void;
}

/** Node and the code of DuckDB, which its limit does not count. */
const ownBytes = 192 << 20;
const threadBytes = 160 << 20;
const threadsMax = 4;
const lookMs = 100;
/** Some functions of DuckDB do not look for an interruption. */
const stopWaitMs = 10_000;
const reserveBytesMax = 10 * 2 ** 30;
const lastBytes = 64 << 20;
const tmpfsMagic = 0x0102_1994;
const damage =
  /^(?:IO|Serialization|Data Corruption|FATAL) Error:.*(?:corrupt|checksum|deserialize|not a valid DuckDB|read (?:enough|all) bytes)/is;

export const quoted = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** The index of an encrypted server lies there. What DuckDB spills to it takes memory too. */
function isInMemory(directory: string): boolean {
  return statfsSync(directory).type === tmpfsMagic;
}

function spaceOf(directory: string): { totalBytes: number; freeBytes: number } {
  const { bsize, blocks, bavail } = statfsSync(directory);
  return { totalBytes: bsize * blocks, freeBytes: bsize * bavail };
}

export class Database {
  readonly directory: string;
  readonly #parts: DatabaseParts;
  readonly #instance: DuckDBInstance;

  private constructor(parts: DatabaseParts, directory: string, instance: DuckDBInstance) {
    this.#parts = parts;
    this.directory = directory;
    this.#instance = instance;
  }

  static async open(
    parts: DatabaseParts,
    { directory, memoryBytes }: Pick<IndexerSettings, "directory" | "memoryBytes">,
  ): Promise<Database> {
    const [results, spilled] = [join(directory, resultsFolder), join(directory, "spilled")];
    for (const folder of [results, spilled]) rmSync(folder, { recursive: true, force: true });
    mkdirSync(results);
    const limitBytes = Math.floor(0.6 * (memoryBytes - ownBytes));
    const instance = await DuckDBInstance.create(join(directory, "index.duckdb"), {
      memory_limit: `${limitBytes}B`,
      threads: String(Math.max(1, Math.min(threadsMax, usableCoreCount(), Math.floor(limitBytes / threadBytes)))),
      // DuckDB 2.0.0 can deadlock with these threads when a Parquet file is given up.
      async_threads: "0",
      temp_directory: spilled,
      allocator_flush_threshold: "16MiB",
      allocator_bulk_deallocation_flush_threshold: "16MiB",
      autoinstall_known_extensions: "false",
      autoload_known_extensions: "false",
      allow_community_extensions: "false",
      allow_persistent_secrets: "false",
    });
    const connection = await instance.connect();
    // DuckDB 2.0.0 ignores this limit among the options above.
    if (isInMemory(directory)) await connection.run(`SET max_temp_directory_size = '${memoryBytes}B'`);
    await connection.run(`
      SET GLOBAL TimeZone = 'UTC';
      SET allowed_directories = [${quoted(results)}];
      SET enable_external_access = false;
      SET lock_configuration = true`);
    connection.closeSync();
    return new Database(parts, directory, instance);
  }

  get diskBytes(): number {
    const names = readdirSync(this.directory, { recursive: true, encoding: "utf8" });
    return names.reduce((sum, name) => sum + (statSync(join(this.directory, name), { throwIfNoEntry: false })?.size ?? 0), 0);
  }

  /**
   * The disk may be a drive of cfs, or that of the system. A twentieth of it stays free. Only a
   * small index goes on there, because people ask what has filled a disk when it is full. Of a
   * file system in memory half stays free, because mounts keep their unsent changes there.
   */
  mustHaveSpace(): void {
    const { totalBytes, freeBytes } = this.#parts.space?.() ?? spaceOf(this.directory);
    const reserveBytes = isInMemory(this.directory) ? totalBytes / 2 : Math.min(totalBytes / 20, reserveBytesMax);
    if (freeBytes >= reserveBytes || freeBytes >= Math.max(lastBytes, 10 * this.diskBytes)) return;
    const text = `the index leaves ${formatBytes(reserveBytes)} of its disk free, and ${this.directory} has ${formatBytes(freeBytes)}`;
    throw new CfsError("NO_SPACE", text, { details: { next: "free some space there, or start the server with another --index-dir" } });
  }

  /** `work` has a connection of its own. What it has not committed is undone. */
  async with<Result>(limits: Limits, work: (connection: DuckDBConnection) => Promise<Result>): Promise<Result> {
    const connection = await this.#instance.connect();
    const watch = this.#watch(connection, limits);
    try {
      return await work(connection);
    } catch (reason) {
      throw watch.reason() ?? this.#errorOf(reason);
    } finally {
      watch.end();
      connection.closeSync();
    }
  }

  #watch(
    connection: DuckDBConnection,
    { timeoutMs = Number.POSITIVE_INFINITY, signal, check }: Limits,
  ): { reason(): CfsError | undefined; end(): void } {
    const { clock, onFatal } = this.#parts;
    const [beganMs, diskBytes] = [clock.monotonicMs(), this.diskBytes];
    let stopped: { readonly reason: CfsError; readonly atMs: number } | null = null;
    const look = (): void => {
      const nowMs = clock.monotonicMs();
      try {
        signal?.throwIfAborted();
        if (nowMs - beganMs > timeoutMs) throw timedOut(timeoutMs);
        // A question that writes nothing is most useful when the disk is full.
        if (this.diskBytes > diskBytes) this.mustHaveSpace();
        check?.();
      } catch (reason) {
        stopped ??= { reason: CfsError.from(reason), atMs: nowMs };
      }
      if (stopped !== null) connection.interrupt();
      if (stopped !== null && nowMs - stopped.atMs > stopWaitMs) onFatal(`a query did not stop: ${stopped.reason.text}`, false);
      cancel = clock.after(lookMs, look);
    };
    let cancel = clock.after(lookMs, look);
    return { reason: () => stopped?.reason, end: () => cancel() };
  }

  #errorOf(reason: unknown): CfsError {
    if (reason instanceof CfsError) return reason;
    const text = (reason instanceof Error ? reason.message : String(reason)).replace(/^Failed to [\w ]+: /, "");
    if (damage.test(text) || /^(?:FATAL|INTERNAL) Error/.test(text)) this.#parts.onFatal(text, damage.test(text));
    const [first = ""] = text.split("\n\n");
    const message = first.replaceAll("\n", " ").slice(0, 1_000);
    if (text.startsWith("Out of Memory"))
      return new CfsError("NO_MEMORY", message, {
        details: { next: "ask for less at once, or start the server with a larger --index-memory" },
      });
    if (/^(?:IO|FATAL|INTERNAL) Error/.test(text) || damage.test(text))
      return new CfsError("IO", message, { details: { next: "see: cfs admin index status" } });
    return new CfsError("INVALID", message, { details: { next: 'the columns are in: cfs admin query "DESCRIBE files"' } });
  }

  close(): void {
    this.#instance.closeSync();
  }
}

function timedOut(timeoutMs: number): CfsError {
  const next = "ask for less, or give it more time: --timeout";
  return new CfsError("TIMED_OUT", `the query has reached its time limit of ${formatDuration(timeoutMs / 1000)}`, { details: { next } });
}
