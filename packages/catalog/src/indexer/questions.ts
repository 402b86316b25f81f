/** The questions that an indexer is answering: a few at once, and each can be cancelled. */
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { DuckDBConnection } from "@duckdb/node-api";
import { resultsFolder } from "../protocol.ts";
import type { IndexerCalls } from "../protocol.ts";
import type { Database } from "./database.ts";
import { runQuery } from "./query.ts";
import { sumsByAge, sumsByDirectory, sumsByUser } from "./sums.ts";

/** For administrators, and as many for all other users together. */
const questionsMax = 6;
const sumsTimeoutMs = 120_000;

export function questionsTo(database: Database): Omit<IndexerCalls, "catchUp"> {
  const open = new Map<number, { readonly stop: AbortController; readonly isOfUser: boolean }>();
  const run = async <Result>(id: number, isOfUser: boolean, work: (signal: AbortSignal) => Promise<Result>): Promise<Result> => {
    if ([...open.values()].filter((other) => other.isOfUser === isOfUser).length >= questionsMax)
      throw new CfsError("BUSY", `the index answers ${questionsMax} questions at once`, { details: { next: "try again" } });
    const stop = new AbortController();
    open.set(id, { stop, isOfUser });
    return await work(stop.signal).finally(() => open.delete(id));
  };
  const sum = <Result>(id: number, isOfUser: boolean, work: (connection: DuckDBConnection) => Promise<Result>): Promise<Result> =>
    run(id, isOfUser, (signal) =>
      database.with({ timeoutMs: sumsTimeoutMs, signal }, async (connection) => {
        await connection.run("BEGIN TRANSACTION READ ONLY");
        return await work(connection);
      }),
    );
  return {
    query: (id, request) =>
      run(id, false, (signal) => runQuery(database, request, { path: join(database.directory, resultsFolder, String(id)), signal })),
    users: (id, request) => sum(id, false, (connection) => sumsByUser(connection, request)),
    usage: (id, request) => sum(id, Boolean(request.caller), (connection) => sumsByDirectory(connection, request)),
    ages: (id, request) => sum(id, false, (connection) => sumsByAge(connection, request)),
    cancel: async (id) => open.get(id)?.stop.abort(new CfsError("INTERRUPTED", "the question was cancelled")),
  };
}
