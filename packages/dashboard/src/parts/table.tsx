/** Rows that a visitor can sort. A long table has pages, and a filter. */
import type { ListRules } from "@cfs/core/paging";
import { isValidElement, toChildArray } from "preact";
import type { ComponentChildren, JSX } from "preact";
import { useRef } from "preact/hooks";
import { Pager, Search } from "./pager.tsx";
import { useLocalPage } from "./paging.ts";
import type { Paging } from "./paging.ts";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Makes the column sortable: numbers begin with the largest, texts with the first. */
  readonly by?: (row: Row) => number | string;
  /** In place of `by`, if the server sorts: the order that the first click asks for. */
  readonly order?: string;
  /** number: aligned right. name: may break anywhere. bar: takes the spare width. */
  readonly kind?: "number" | "name" | "bar";
  /** A phone leaves it out. */
  readonly isMinor?: boolean;
}

interface TableProps<Row> {
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  /** With it, the focus follows its row when others come or go. */
  readonly keyOf?: (row: Row) => string;
  /** The rows of one page. */
  readonly rowsAtFirst?: number;
  /** False for a table that needs no filter. */
  readonly hasFilter?: boolean;
  /** From `useServedPage`. With it, `rows` is one page. */
  readonly paging?: Paging;
  /** It takes the place of a list that has no rows at all. */
  readonly empty?: ComponentChildren;
}

function textOf(cell: ComponentChildren): string {
  return toChildArray(cell)
    .map((part) => (isValidElement(part) ? textOf(part.props.children) : String(part)))
    .join("");
}

function rulesOf<Row>(columns: readonly Column<Row>[]): ListRules<[at: number, row: Row]> {
  return {
    // A cell can be a component, whose text only its key for sorting tells.
    textOf: ([, row]) => columns.map(({ cell, by }) => textOf(cell(row)) || (by?.(row) ?? "")).join(" "),
    keyOf: ([at]) => [at],
    orders: Object.fromEntries(columns.flatMap(({ by }, at) => (by === undefined ? [] : [[at, ([, row]: [number, Row]) => by(row)]]))),
  };
}

const reverseOf = (order: string): string => (order.startsWith("-") ? order.slice(1) : `-${order}`);
const classOf = ({ kind, isMinor = false }: Column<never>): string => `${kind ?? ""} ${isMinor ? "minor" : ""}`;

function Heading({
  column,
  order,
  paging: { query, change },
}: {
  readonly column: Column<never>;
  readonly order: string | undefined;
  readonly paging: Paging;
}): JSX.Element {
  const isSorted = order !== undefined && [order, reverseOf(order)].includes(query.order);
  return (
    <th scope="col" class={classOf(column)} aria-sort={!isSorted ? undefined : query.order.startsWith("-") ? "descending" : "ascending"}>
      {order === undefined ? (
        <span class={column.kind === "bar" ? "unseen" : ""}>{column.title}</span>
      ) : (
        <button type="button" onClick={() => change({ order: isSorted ? reverseOf(query.order) : order })}>
          {column.title}
        </button>
      )}
    </th>
  );
}

export function Table<Row>({
  label,
  columns,
  rows: given,
  keyOf,
  rowsAtFirst = 25,
  hasFilter = true,
  paging: served,
  empty,
}: TableProps<Row>): JSX.Element {
  const local = useLocalPage(given.entries(), rulesOf(columns), rowsAtFirst);
  const [paging, rows] = served?.page === undefined ? [local.paging, local.rows.map(([, row]) => row)] : [served, given];
  const { query, page } = paging;
  const orderOf = ({ by, order }: Column<Row>, at: number): string | undefined =>
    paging === served ? order : by && `${given[0] !== undefined && typeof by(given[0]) === "number" ? "-" : ""}${at}`;
  const isNone = page?.matchCount === 0 && page.readCount === undefined && !paging.isTurning;
  // The field stays once it is there, because somebody may be typing in it.
  const isLong = useRef(false);
  isLong.current ||= (page?.matchCount ?? 0) > query.limit || page?.readCount !== undefined || query.search !== "";
  if (isNone && query.search === "" && empty !== undefined) return <>{empty}</>;
  return (
    <>
      {hasFilter && isLong.current && <Search label={`Filter: ${label}`} paging={paging} />}
      <div class="scroll" role="group" aria-label={label} tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((column, at) => (
                <Heading column={column} order={orderOf(column, at)} paging={paging} />
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr key={keyOf?.(row)}>
                {columns.map((column) => (
                  <td class={classOf(column)}>{column.cell(row)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {isNone && query.search !== "" && <p class="unknown">No row fits this filter.</p>}
      <Pager label={label} paging={paging} />
      {served !== undefined && paging !== served && !served.isTurning && (
        <small>Until all servers are upgraded, a long list shows only a part.</small>
      )}
    </>
  );
}
