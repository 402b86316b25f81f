/** Any question to the index, in SQL. */
import type { IndexQueryReply } from "@cfs/api";
import { counted, formatCount } from "@cfs/core/format";
import { useMutation } from "@tanstack/preact-query";
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { post } from "../api.ts";
import type { CallError, RequestOf } from "../api.ts";
import { IndexAge, NotReady } from "../parts/indexed.tsx";
import { Empty, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import { shown } from "../text.ts";

type Row = readonly unknown[];
type Result = Omit<IndexQueryReply, "rows"> & { readonly rows: readonly Row[] };

const rowsMax = 1_000;
const timeoutMs = 60_000;
const examples = {
  "Largest files": "SELECT path, size, uid, mtime FROM files\nWHERE type = 'file' ORDER BY size DESC LIMIT 20",
  "By ending":
    "SELECT regexp_extract(name, '\\.(\\w+)$', 1) AS ending, count(*) AS files, sum(size) AS bytes\n" +
    "FROM files WHERE type = 'file' GROUP BY ending ORDER BY bytes DESC LIMIT 20",
  "Newest files": "SELECT path, size, uid, mtime FROM files\nWHERE type = 'file' ORDER BY mtime DESC LIMIT 20",
};

async function ask(sql: string, signal: AbortSignal): Promise<Result> {
  const request: RequestOf<"indexQuery"> = { sql, rowsMax, timeoutMs };
  const messages = await post<readonly [IndexQueryReply, ...IndexQueryReply[]]>("indexQuery", request, {
    signal,
    timeoutMs: timeoutMs + 20_000,
  });
  const lines = messages.flatMap(({ rows }) => rows);
  return { ...messages[0], rows: lines.map((line) => JSON.parse(line) as Row) };
}

function cellOf(value: unknown): JSX.Element | string {
  return value === null ? <span class="soft">NULL</span> : shown(typeof value === "string" ? value : JSON.stringify(value));
}

function Rows({ result: { index, columns, rows, isCut } }: { readonly result: Result }): JSX.Element {
  if (index !== null && index.state !== "ready") return <NotReady index={index} />;
  if (rows.length === 0) return <Empty title="No row fits" />;
  const shownColumns = columns.map(({ name, type }, at) => ({
    title: shown(name),
    cell: (row: Row) => cellOf(row[at]),
    ...(/INT|DOUBLE|FLOAT|DECIMAL/.test(type) ? { kind: "number" as const } : {}),
  }));
  return (
    <>
      <Table label="Result" columns={shownColumns} rows={rows} />
      <div class="head">
        <small>{isCut ? `The first ${formatCount(rowsMax)} rows. For all, use: cfs admin query` : counted(rows.length, "row")}</small>
        <IndexAge index={index} />
      </div>
    </>
  );
}

export function SqlPanel(): JSX.Element {
  const [sql, setSql] = useState(examples["Largest files"]);
  const running = useRef<AbortController | null>(null);
  const query = useMutation<Result, CallError, string>({
    mutationFn(text) {
      running.current?.abort();
      running.current = new AbortController();
      return ask(text, running.current.signal);
    },
  });
  useEffect(() => () => running.current?.abort(), []);
  const run = (text: string): void => {
    setSql(text);
    query.mutate(text);
  };
  const stop = (): void => {
    query.reset();
    running.current?.abort();
  };
  return (
    <Panel title="Ask in SQL" aside={<small>For the columns: DESCRIBE files</small>}>
      <textarea
        aria-label="SQL"
        rows={3}
        spellcheck={false}
        autocapitalize="off"
        value={sql}
        onInput={(event) => setSql(event.currentTarget.value)}
        onKeyDown={({ key, ctrlKey, metaKey }) => key === "Enter" && (ctrlKey || metaKey) && run(sql)}
      />
      <div class="actions">
        <button type="button" class="button" title="Ctrl+Enter" onClick={() => (query.isPending ? stop() : run(sql))}>
          {query.isPending ? "Stop" : "Run"}
        </button>
        {Object.entries(examples).map(([name, text]) => (
          <button key={name} type="button" class="quiet" onClick={() => run(text)}>
            {name}
          </button>
        ))}
      </div>
      {query.isPending && <div class="loading" role="status" aria-label="The query runs" />}
      {query.isError && (
        <p class="sql-error critical" role="alert">
          {`${query.error.message}\n${query.error.next}`.trim().split("\n").map(shown).join("\n")}
        </p>
      )}
      {query.isSuccess && <Rows result={query.data} />}
    </Panel>
  );
}
