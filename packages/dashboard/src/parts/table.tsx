/** Rows that a visitor can sort. A long table shows its first rows, and more on request. */
import { formatCount } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";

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
  readonly rowsAtFirst?: number;
}

function compare(one: number | string, other: number | string): number {
  return typeof one === "number" ? Number(other) - one : one.localeCompare(String(other), "en", { numeric: true });
}

export function Table<Row>({ label, columns, rows, rowsAtFirst = 25 }: TableProps<Row>): JSX.Element {
  const [order, setOrder] = useState({ at: -1, sign: 1 });
  const [rowsMax, setRowsMax] = useState(rowsAtFirst);
  const by = columns[order.at]?.by;
  const sorted = by === undefined ? rows : rows.toSorted((one, other) => order.sign * compare(by(one), by(other)));
  const classOf = ({ kind, isMinor = false }: Column<Row>): string => `${kind ?? ""} ${isMinor ? "minor" : ""}`;
  const isDown = (sorted[0] !== undefined && typeof by?.(sorted[0]) === "number") === (order.sign === 1);
  return (
    <>
      <div class="scroll" role="group" aria-label={label} tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((column, at) => (
                <th scope="col" class={classOf(column)} aria-sort={at !== order.at ? undefined : isDown ? "descending" : "ascending"}>
                  {column.by === undefined ? (
                    <span class={column.kind === "bar" ? "unseen" : ""}>{column.title}</span>
                  ) : (
                    <button type="button" onClick={() => setOrder({ at, sign: at === order.at ? -order.sign : 1 })}>
                      {column.title}
                    </button>
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {sorted.slice(0, rowsMax).map((row) => (
              <tr>
                {columns.map((column) => (
                  <td class={classOf(column)}>{column.cell(row)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.length > rowsMax && (
        <button type="button" class="more" onClick={() => setRowsMax(4 * rowsMax)}>
          Show more ({formatCount(rows.length - rowsMax)} left)
        </button>
      )}
    </>
  );
}
