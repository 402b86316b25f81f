/** Rows that a visitor can sort. A long table has pages, and a filter. */
import { isValidElement, toChildArray } from "preact";
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { firstOfPage, Pager, Search } from "./pager.tsx";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Makes the column sortable: numbers begin with the largest, texts with the first. */
  readonly by?: (row: Row) => number | string;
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
  /** False if the caller filters, because `rows` is only a part. */
  readonly hasFilter?: boolean;
}

const collator = new Intl.Collator("en", { numeric: true });

function textOf(cell: ComponentChildren): string {
  return toChildArray(cell)
    .map((part) => (isValidElement(part) ? textOf(part.props.children) : String(part)))
    .join("");
}

/** Those that have each word somewhere. */
function filtered<Row>(rows: readonly Row[], columns: readonly Column<Row>[], filter: string): readonly Row[] {
  if (filter === "") return rows;
  const words = filter.toLowerCase().split(/\s+/);
  return rows.filter((row) => {
    // A cell can be a component, whose text only its key for sorting tells.
    const text = columns
      .map(({ cell, by }) => textOf(cell(row)) || (by?.(row) ?? ""))
      .join(" ")
      .toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

function compare(one: number | string, other: number | string): number {
  return typeof one === "number" ? Number(other) - one : collator.compare(one, String(other));
}

export function Table<Row>({
  label,
  columns,
  rows: all,
  keyOf,
  rowsAtFirst: pageRows = 25,
  hasFilter = true,
}: TableProps<Row>): JSX.Element {
  const [order, setOrder] = useState({ at: -1, sign: 1 });
  const [view, setView] = useState({ filter: "", first: 0 });
  const rows = filtered(all, columns, view.filter);
  const first = firstOfPage(view.first, pageRows, rows.length);
  const sortBy = (at: number): void => {
    setOrder({ at, sign: at === order.at ? -order.sign : 1 });
    setView({ ...view, first: 0 });
  };
  const by = columns[order.at]?.by;
  const sorted = by === undefined ? rows : rows.toSorted((one, other) => order.sign * compare(by(one), by(other)));
  const classOf = ({ kind, isMinor = false }: Column<Row>): string => `${kind ?? ""} ${isMinor ? "minor" : ""}`;
  const isDown = (sorted[0] !== undefined && typeof by?.(sorted[0]) === "number") === (order.sign === 1);
  return (
    <>
      {hasFilter && (all.length > pageRows || view.filter !== "") && (
        <Search label={`Filter: ${label}`} onSearch={(filter) => setView({ filter, first: 0 })} />
      )}
      <div class="scroll" role="group" aria-label={label} tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((column, at) => (
                <th scope="col" class={classOf(column)} aria-sort={at !== order.at ? undefined : isDown ? "descending" : "ascending"}>
                  {column.by === undefined ? (
                    <span class={column.kind === "bar" ? "unseen" : ""}>{column.title}</span>
                  ) : (
                    <button type="button" onClick={() => sortBy(at)}>
                      {column.title}
                    </button>
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {sorted.slice(first, first + pageRows).map((row) => (
              <tr key={keyOf?.(row)}>
                {columns.map((column) => (
                  <td class={classOf(column)}>{column.cell(row)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length === 0 && view.filter !== "" && <p class="unknown">No row fits this filter.</p>}
      <Pager label={label} first={first} pageRows={pageRows} count={rows.length} onTurn={(to) => setView({ ...view, first: to })} />
    </>
  );
}
