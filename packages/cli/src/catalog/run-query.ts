/** Runs SQL on the index, and writes the result as a table, JSON, CSV or Parquet. */
import { open } from "node:fs/promises";
import { extname } from "node:path";
import { isatty } from "node:tty";
import type { IndexQueryReply, IndexState } from "@cfs/api";
import { CfsError, formatBytes, formatCount, jsonText, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import { countBetween, flag, orNoLimit, parseDuration, parsePath, UsageError, within } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { runProgram } from "../setup/run-program.ts";
import { askIndex, noteAge, withIndexFlags } from "./ask-index.ts";
import type { IndexFlags } from "./ask-index.ts";
import { cellText, csvLine } from "./csv.ts";
import type { Cell } from "./csv.ts";

const formats = ["table", "json", "csv", "parquet"] as const;
type Format = (typeof formats)[number];

export interface QueryFlags extends IndexFlags {
  readonly format?: Format;
  readonly output?: string;
  readonly limit?: number;
  readonly timeout?: number;
}

export interface Query {
  readonly sql: string;
  readonly parameters: readonly string[];
  /** A table shows these columns with a unit. */
  readonly byteColumns?: readonly string[];
  /** A table shows this column with the names that this machine has for the users. */
  readonly userColumn?: string;
  /** Default: 1,000. */
  readonly tableRows?: number;
}

export type Head = Pick<IndexQueryReply, "columns" | "rowCount" | "isCut"> & { readonly index: IndexState };
type Pieces = AsyncIterable<IndexQueryReply>;

const rowsMax = 10_000_000_000;
const tableRowsMax = 50_000;
const numberTypes = /^(?:U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|FLOAT|DOUBLE|DECIMAL.*)$/;

export function withQueryFlags(command: Command): Command {
  return withIndexFlags(
    command
      .addOption(new Option("--format <format>", "the form of the result (default: by the name of --output, or a table)").choices(formats))
      .option("--output <file>", "write JSON, CSV or Parquet to this file", flag(parsePath))
      .option(
        "--limit <count>",
        "at most so many rows (default: a table is short, and other forms have all)",
        flag(orNoLimit(countBetween(1, rowsMax))),
      )
      .option("--timeout <duration>", "the time limit, up to 1h (default: 60s)", flag(within(parseDuration, "1ms", "1h"))),
  );
}

function formatOf({ format, output, limit = 0 }: QueryFlags, ui: Ui): Format {
  const named = output === undefined ? (ui.isJson ? "json" : "table") : formats.find((one) => extname(output).toLowerCase() === `.${one}`);
  const chosen = format ?? named;
  if (chosen === undefined || (output !== undefined && chosen === "table"))
    throw new UsageError("--output needs a name that ends in .json, .csv or .parquet, or one of these as --format");
  if (output === undefined && (chosen === "parquet" || (ui.isJson && chosen !== "json")))
    throw new UsageError(`--format ${chosen} needs --output FILE${chosen === "parquet" ? "" : ", or no --json"}`);
  if (chosen === "table" && limit > tableRowsMax) throw new UsageError(`a table has ${tableRowsMax} rows at most; use --format csv`);
  return chosen;
}

const cellsOf = (row: string): Cell[] => JSON.parse(row) as Cell[];

async function userNames(uids: readonly string[], { signal }: Ui): Promise<ReadonlyMap<string, string>> {
  if (uids.length === 0) return new Map();
  // It also fails when it knows only some of them.
  const { out } = await runProgram(["getent", "passwd", ...new Set(uids)], { signal, timeoutMs: 2_000 });
  return new Map(
    out
      .split("\n")
      .map((line) => line.split(":"))
      .map(([name = "", , uid = ""]) => [uid, `${shownText(name)} (${uid})`]),
  );
}

async function printTable({ columns }: Head, pieces: Pieces, { byteColumns = [], userColumn }: Query, ui: Ui): Promise<void> {
  const textOf = (cell: Cell, at: number): string => {
    const { name = "", type = "" } = columns[at] ?? {};
    if (cell !== null && byteColumns.includes(name)) return formatBytes(Number(cell));
    return type === "TIMESTAMP WITH TIME ZONE" ? cellText(cell).replace(/T(.{8}).*/, " $1") : shownText(cellText(cell));
  };
  const rows: string[][] = [];
  for await (const piece of pieces) for (const row of piece.rows) rows.push(cellsOf(row).map(textOf));
  const userAt = columns.findIndex(({ name }) => name === userColumn);
  const names = await userNames(
    rows.flatMap((row) => row[userAt] ?? []),
    ui,
  );
  ui.table(
    columns.map(({ name, type }, at) => (at === userAt ? "user" : numberTypes.test(type) ? right(name) : name)),
    rows.map((row) => row.map((cell, at) => (at === userAt ? (names.get(cell) ?? cell) : cell))),
  );
}

async function* csvOf({ columns }: Head, pieces: Pieces, shown: (line: string) => string): AsyncGenerator<string> {
  const linesOf = (rows: readonly Cell[][]): string => rows.map((cells) => `${shown(csvLine(cells))}\n`).join("");
  yield linesOf([columns.map(({ name }) => name)]);
  for await (const { rows } of pieces) yield linesOf(rows.map(cellsOf));
}

async function* jsonOf(head: Head, pieces: Pieces): AsyncGenerator<string> {
  const objectOf = (cells: readonly Cell[]): object => Object.fromEntries(head.columns.map(({ name }, at) => [name, cells[at]]));
  let comma = "";
  yield `${jsonText(head, 2).slice(0, -2)},\n  "rows": [`;
  for await (const { rows } of pieces) {
    if (rows.length === 0) continue;
    yield comma + rows.map((row) => `\n    ${jsonText(objectOf(cellsOf(row)))}`).join(",");
    comma = ",";
  }
  yield "\n  ]\n}\n";
}

async function* parquetOf(pieces: Pieces): AsyncGenerator<Uint8Array> {
  for await (const { parquet } of pieces) yield parquet;
}

/** After a failure the file is empty, so that nobody takes a part for the whole. */
async function writeFile(path: string, partsFor: (isTerminal: boolean) => AsyncIterable<string | Uint8Array>): Promise<void> {
  await using file = await open(path, "w", 0o600).catch((cause: unknown) => {
    const { errno = 0, message } = cause as NodeJS.ErrnoException;
    throw CfsError.fromErrno(-errno, `the result cannot be written: ${message}`, {
      cause,
      details: { next: "name another --output" },
    });
  });
  try {
    for await (const part of partsFor(isatty(file.fd))) await file.writeFile(part);
  } catch (reason) {
    if ((await file.stat()).isFile()) await file.truncate();
    throw reason;
  }
}

async function write(format: Format, [head, pieces]: readonly [Head, Pieces], { output }: QueryFlags, ui: Ui): Promise<void> {
  const textsFor = (isTerminal: boolean): AsyncGenerator<string> =>
    format === "csv" ? csvOf(head, pieces, isTerminal ? shownText : String) : jsonOf(head, pieces);
  if (output !== undefined) {
    await writeFile(output, (isTerminal) => {
      if (format === "parquet" && isTerminal) throw new UsageError(`${output} is a terminal, and Parquet is no text`, "name a file");
      return format === "parquet" ? parquetOf(pieces) : textsFor(isTerminal);
    });
    return ui.result({ ...head, output }, () => ui.print(`wrote ${formatCount(head.rowCount)} rows to ${output}`));
  }
  const texts = textsFor(ui.stdout.isTerminal);
  if (format === "csv") for await (const text of texts) ui.stdout.write(text);
  else {
    // A failure on the way must not leave half a JSON value.
    const all: string[] = [];
    for await (const text of texts) all.push(text);
    for (const text of all) ui.stdout.write(text);
  }
}

/** `printSum` adds a line to a table. */
export async function runQuery(query: Query, flags: QueryFlags, ui: Ui, printSum?: () => Promise<void>): Promise<void> {
  const format = formatOf(flags, ui);
  const { sql, parameters, tableRows = 1_000 } = query;
  const [usualRows, allRows] = format === "table" ? [tableRows, tableRowsMax] : [rowsMax, rowsMax];
  const limits = { rowsMax: flags.limit === 0 ? allRows : (flags.limit ?? usualRows), timeoutMs: flags.timeout ?? 0 };
  const request = { sql, parameters, asParquet: format === "parquet", fresh: flags.fresh === true, ...limits };
  const { index, isCut, rowCount } = await withAdmin(flags.server, ui, async (admin) => {
    const { pieces, ...head } = await askIndex(ui, async () => {
      const replies = admin.indexQuery(request);
      const first = (await replies.next()).value;
      if (!first?.index) throw new CfsError("IO", "the server has sent no result");
      if (first.index.state !== "ready") await replies.return();
      return { index: first.index, columns: first.columns, rowCount: first.rowCount, isCut: first.isCut, pieces: replies };
    });
    await (format === "table" ? printTable(head, pieces, query, ui) : write(format, [head, pieces], flags, ui));
    return head;
  });
  if (format === "table") await printSum?.();
  if (isCut && !ui.isJson) ui.note(`these are the first ${formatCount(rowCount)} rows; for more, use --limit or --format csv`);
  noteAge(index, ui);
}
