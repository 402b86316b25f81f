/** Runs the SQL of an administrator, and writes its result to a file of limited size. */
import { statSync } from "node:fs";
import { open, rm } from "node:fs/promises";
import type { IndexColumn, IndexQueryRequest } from "@cfs/api";
import { CfsError, formatBytes } from "@cfs/core";
import { DuckDBDecimalValue, DuckDBTimestampTZValue, JsonDuckDBValueConverter } from "@duckdb/node-api";
import type { DuckDBConnection, DuckDBValueConverter, Json } from "@duckdb/node-api";
import type { QueryResult } from "../protocol.ts";
import { quoted } from "./database.ts";
import type { Database } from "./database.ts";
import { mustOnlyRead } from "./sql-guard.ts";

export interface QueryPlace {
  readonly path: string;
  readonly signal: AbortSignal;
  /** Default: 1 GiB. */
  readonly bytesMax?: number;
}

const rowsDefault = 10_000;
const timeoutDefaultMs = 60_000;
const resultBytesMax = 2 ** 30;
/** A row has to fit into one message, also with three bytes for each character. */
const rowLengthMax = 1_000_000;

function tooBig(what: string, limit: string): CfsError {
  return new CfsError("TOO_BIG", `${what} has more than ${limit}`, { details: { next: "select less, or read the index's Parquet file" } });
}

/** DuckDB's own converter makes text of all integers with 64 bits. */
const jsonOf: DuckDBValueConverter<Json> = (value, type, converter) => {
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
  if (value instanceof DuckDBDecimalValue && Number.isSafeInteger(Number(value.value))) return value.toDouble();
  const date = value instanceof DuckDBTimestampTZValue ? new Date(Math.floor(Number(value.micros) / 1000)) : null;
  return date !== null && Number.isFinite(date.getTime()) ? date.toISOString() : JsonDuckDBValueConverter(value, type, converter);
};

type Written = Omit<QueryResult, "columns"> & { readonly columns?: readonly IndexColumn[] };

async function writeRows(connection: DuckDBConnection, request: IndexQueryRequest, path: string, check: () => void): Promise<Written> {
  await using file = await open(path, "w");
  const result = await connection.stream(request.sql, [...request.parameters]);
  const columns = result.deduplicatedColumnNames().map((name, at) => ({ name, type: result.columnType(at).toString() }));
  let rowCount = 0;
  try {
    for await (const chunk of result) {
      const lines = chunk
        .convertRows(jsonOf)
        .slice(0, request.rowsMax - rowCount)
        .map((row) => `${JSON.stringify(row)}\n`);
      if (lines.some(({ length }) => length > rowLengthMax)) throw tooBig("a row", "1,000,000 characters");
      await file.writeFile(lines.join(""));
      check();
      rowCount += lines.length;
      if (lines.length < chunk.rowCount) return { columns, rowCount, isCut: true };
    }
    return { columns, rowCount, isCut: false };
  } finally {
    result.closeSync();
  }
}

async function writeParquet(connection: DuckDBConnection, { sql, parameters, rowsMax }: IndexQueryRequest, path: string): Promise<Written> {
  // It has been parsed by itself, so it cannot close the bracket. It can end with a comment.
  const rows = `(${sql.trimEnd().replace(/;$/, "")}\n)`;
  const options = "FORMAT parquet, COMPRESSION zstd, USE_TMP_FILE false";
  const copied = await connection.runAndReadAll(`COPY (FROM ${rows} LIMIT ${rowsMax}) TO ${quoted(path)} (${options})`, [...parameters]);
  const rowCount = Number(copied.getRows()[0]?.[0]);
  if (rowCount < rowsMax) return { rowCount, isCut: false };
  const more = await connection.runAndReadAll(`SELECT 1 FROM ${rows} LIMIT 1 OFFSET ${rowsMax}`, [...parameters]);
  return { rowCount, isCut: more.currentRowCount > 0 };
}

/** The file is there only if it succeeds. */
export async function runQuery(database: Database, asked: IndexQueryRequest, place: QueryPlace): Promise<QueryResult> {
  const { path, signal, bytesMax = resultBytesMax } = place;
  const request = { ...asked, rowsMax: asked.rowsMax || rowsDefault };
  const check = (): void => {
    if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) > bytesMax) throw tooBig("the result", formatBytes(bytesMax));
  };
  try {
    return await database.with({ timeoutMs: request.timeoutMs || timeoutDefaultMs, signal, check }, async (connection) => {
      await mustOnlyRead(connection, request.sql);
      await connection.run("BEGIN TRANSACTION READ ONLY");
      const written = await (request.asParquet ? writeParquet(connection, request, path) : writeRows(connection, request, path, check));
      check();
      return { columns: [], ...written };
    });
  } catch (reason) {
    await rm(path, { force: true });
    throw reason;
  }
}
