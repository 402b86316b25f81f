/** SQL reads only the index. Each file and server here is the test's own. */
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { IndexBed, queryOf } from "../testing/index-bed.ts";
import { madeUpSource } from "../testing/made-up-source.ts";
import { runQuery } from "./query.ts";

const names = ["it's", 'a"b,\n', "'); DROP TABLE files; --", "$1"];
const endless = "SELECT sum(range) FROM range(10000000000000)";
const { signal } = new AbortController();
let index: IndexBed;
let outside = "";
let url = "";
let connectionCount = 0;
const server = createServer((socket) => (connectionCount++, socket.destroy()));

beforeAll(async () => {
  outside = mkdtempSync(join(tmpdir(), "cfs-outside-"));
  writeFileSync(join(outside, "own.csv"), "a\n1\n");
  await once(server.listen(0, "127.0.0.1"), "listening");
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  index = await IndexBed.start(madeUpSource(names));
  await index.catchUp();
});
afterAll(() => {
  index[Symbol.dispose]();
  server.close();
  rmSync(outside, { recursive: true });
});

const filled = (sql: string): string => sql.replaceAll("DIR", outside).replaceAll("URL", url);

async function expectUntouched(): Promise<void> {
  expect([readdirSync(outside), connectionCount, index.fatals]).toEqual([["own.csv"], 0, []]);
  expect(await index.rows("SELECT count() FROM files")).toEqual([[names.length + 1]]);
}

/** The database refuses these by itself too. */
const refusedTwice = [
  "FROM 'DIR/own.csv'",
  "FROM read_text('DIR/own.csv')",
  "SELECT (SELECT count() FROM glob('DIR/*'))",
  "FROM read_csv('URL/own.csv')",
  "COPY files TO 'DIR/new.csv'",
  "ATTACH 'DIR/new.duckdb'",
  "EXPORT DATABASE 'DIR/all'",
  "INSTALL httpfs FROM 'URL'",
  "LOAD 'DIR/own.duckdb_extension'",
  "SET memory_limit = '1TB'",
  "SET enable_external_access = true",
  "DELETE FROM own.entries",
  "DROP VIEW files",
  "WITH gone AS (DELETE FROM own.entries RETURNING *) FROM gone",
  "FROM query('FROM ''DIR/own.csv''')",
];

describe("the guards", () => {
  test.each([
    ...refusedTwice,
    "SELECT 1; SELECT 2",
    "",
    "FROM enable_logging()",
    "FROM checkpoint()",
    "SELECT json_serialize_plan('SELECT 1')",
  ])("refuse %s", async (sql) => {
    for (const asParquet of [false, true]) await expect(index.rows(filled(sql), { asParquet })).rejects.toThrow(/^NOT_PERMITTED/);
    await expectUntouched();
  });

  test.each(refusedTwice)("without the check of the tree, still refuse %s", async (sql) => {
    const run = index.database.with({}, async (connection) => {
      await connection.run("BEGIN TRANSACTION READ ONLY");
      await connection.run(filled(sql));
    });
    await expect(run).rejects.toThrow(/disabled|read-only|locked/);
    await expectUntouched();
  });

  test("any text gets a result or a clear error", async () => {
    const words = "SELECT FROM files ( ) ; -- /* */ ' \" $1 $9 1e999 * , TO \0 \n path UNION DESCRIBE SUMMARIZE PIVOT ON \ud800".split(" ");
    const texts = fc.array(fc.constantFrom(...words), { maxLength: 6 }).map((all) => all.join(" "));
    const property = fc.asyncProperty(
      fc.constantFrom("", "SELECT ", "FROM files "),
      texts,
      fc.boolean(),
      async (start, rest, asParquet) => {
        const run = runQuery(index.database, queryOf(start + rest, { asParquet }), { path: index.resultPath, signal });
        expect(
          await run.then(
            () => "ok",
            (reason: unknown) => (reason as CfsError).code,
          ),
        ).toMatch(/^(?:ok|INVALID|NOT_PERMITTED)$/);
      },
    );
    await fc.assert(property, { numRuns: 200 });
    await expectUntouched();
  });
});

describe("the limits", () => {
  test.each([false, true])("of time, rows and bytes hold; Parquet: %s", async (asParquet) => {
    const place = { path: index.resultPath, signal, bytesMax: 100_000 };
    const run = (sql: string, more = {}): Promise<unknown> => runQuery(index.database, queryOf(sql, { asParquet, ...more }), place);
    await expect(run(endless, { timeoutMs: 1 })).rejects.toThrow(/^TIMED_OUT/);
    expect(await run("FROM range(5000); ", { rowsMax: 2048 })).toMatchObject({ rowCount: 2048, isCut: true });
    expect(await run("FROM range(2048) -- all", { rowsMax: 2048 })).toMatchObject({ rowCount: 2048, isCut: false });
    await expect(run("SELECT random() FROM range(10000000000)", { rowsMax: 1e10 })).rejects.toThrow(/^TOO_BIG: the result/);
    expect(existsSync(place.path)).toBe(false);
  });

  test("a row, and the memory of a query, are limited", async () => {
    await expect(index.rows("SELECT repeat('x', 1000001)")).rejects.toThrow(/^TOO_BIG: a row/);
    await expect(index.rows("SELECT len(list(range)) FROM range(1000000000)")).rejects.toThrow(/^NO_MEMORY/);
  });

  test("a few questions run at once, and each can be cancelled", async () => {
    const { questions } = index;
    const ids = [1, 2, 3, 4, 5, 6];
    const running = ids.map((id) => questions.query(id, queryOf(endless)).catch((reason: unknown) => CfsError.from(reason).code));
    await expect(questions.query(7, queryOf("SELECT 1"))).rejects.toThrow(/^BUSY/);
    for (const id of ids) await questions.cancel(id);
    expect(await Promise.all(running)).toEqual(ids.map(() => "INTERRUPTED"));
  });
});

test("names stay text, and values keep their digits", async () => {
  for (const name of names)
    expect(await index.rows("SELECT path FROM files WHERE name = $1", { parameters: [name] })).toEqual([[`/${name}`]]);
  const values = "2::HUGEINT, 9007199254740993, 1.5, 'nan'::DOUBLE, NULL, [1::BIGINT], min(mtime), 'infinity'::TIMESTAMPTZ";
  expect(await index.rows(`SELECT ${values} FROM files`)).toEqual([
    [2, "9007199254740993", 1.5, "NaN", null, [1], "1970-01-01T00:00:00.000Z", "infinity"],
  ]);
  await runQuery(index.database, queryOf("SELECT $1", { asParquet: true, parameters: ["x"] }), { path: index.resultPath, signal });
  expect(readFileSync(index.resultPath, "latin1")).toMatch(/^PAR1.*PAR1$/s);
});
