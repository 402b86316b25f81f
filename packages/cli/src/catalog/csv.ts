/**
 * Rows as CSV (RFC 4180).
 *
 * Invariant: a text stays one field, and no spreadsheet takes it for a formula.
 */

/** A value of a row, as JSON has it. */
export type Cell = string | number | boolean | null | object;

const formula = /^[\s]*[=+\-@＝＋－＠]|^[\t\r\n]/;
/** Large integers come as text. */
const number = /^-\d+(?:\.\d+)?$/;

export function cellText(cell: Cell): string {
  return typeof cell === "object" ? (cell === null ? "" : JSON.stringify(cell)) : String(cell);
}

function fieldOf(cell: Cell): string {
  if (typeof cell !== "string" && (typeof cell !== "object" || cell === null)) return cellText(cell);
  const text = cellText(cell);
  const safe = formula.test(text) && !number.test(text) ? `'${text}` : text;
  // In some countries a spreadsheet splits at semicolons. An empty text is not NULL.
  return /^$|[",;\s]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

/** Without its line end. */
export function csvLine(cells: readonly Cell[]): string {
  return cells.map(fieldOf).join(",");
}
