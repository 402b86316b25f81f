/**
 * What a command prints: lines and tables for people on stdout, remarks on stderr, one JSON
 * document with `--json`.
 *
 * Invariant: with `--json`, stdout holds exactly one JSON value and nothing else, in failure too.
 * Colours appear on a terminal only, and not where NO_COLOR is set (no-color.org) or TERM is
 * "dumb".
 */
import { randomUUID } from "node:crypto";
import { jsonText, shownText } from "@cfs/core";

/** Where text goes: stdout or stderr in the program, memory in tests. */
export interface Terminal {
  write(text: string): void;
  readonly isTerminal: boolean;
  /** Width in characters; 80 where it is not a terminal. */
  readonly columns: number;
  /** Height in lines; absent where it is not a terminal. */
  readonly rows?: number | undefined;
}

export type Style = "bold" | "dim" | "red" | "green" | "yellow";
export type Paint = (style: Style, text: string) => string;

const codesByStyle: Readonly<Record<Style, readonly [number, number]>> = {
  bold: [1, 22],
  dim: [2, 22],
  red: [31, 39],
  green: [32, 39],
  yellow: [33, 39],
};

/** `paint` leaves marks that no name can contain, and only `shownLine` turns them into colours. */
const mark = randomUUID();
const marks = new RegExp(`${mark}(\\d+)m`, "g");

export function painter(terminal: Terminal, env: Readonly<Record<string, string | undefined>>): Paint {
  const isOn = terminal.isTerminal && (env["NO_COLOR"] ?? "") === "" && env["TERM"] !== "dumb";
  if (!isOn) return (_style, text) => text;
  return (style, text) => `${mark}${codesByStyle[style][0]}m${text}${mark}${codesByStyle[style][1]}m`;
}

/** Every line for people passes here, so a name cannot break a line or control the terminal. */
function shownLine(line: string): string {
  return `${shownText(line).replaceAll(marks, "\u001B[$1m")}\n`;
}

export interface UiParts {
  readonly stdout: Terminal;
  readonly stderr: Terminal;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Aborted by SIGINT and SIGTERM: a command then takes back what it began and ends. */
  readonly signal: AbortSignal;
  readonly nowMs: () => number;
}

/** What every command gets to talk to the person or program that called it. */
export class Ui {
  readonly stdout: Terminal;
  readonly stderr: Terminal;
  readonly signal: AbortSignal;
  readonly paint: Paint;
  readonly paintError: Paint;
  readonly nowMs: () => number;
  /** Set before a command runs, when `--json` was given. */
  isJson = false;
  /** The field whose items are being printed. */
  #openList: string | null = null;

  constructor(parts: UiParts) {
    this.stdout = parts.stdout;
    this.stderr = parts.stderr;
    this.signal = parts.signal;
    this.nowMs = parts.nowMs;
    this.paint = painter(parts.stdout, parts.env);
    this.paintError = painter(parts.stderr, parts.env);
  }

  /** A line for people; says nothing with `--json`. */
  print(line = ""): void {
    if (!this.isJson) this.stdout.write(shownLine(line));
  }

  printLines(lines: readonly string[]): void {
    for (const line of lines) this.print(line);
  }

  /** Replaces what a terminal shows, in one write so that it does not flicker. */
  drawScreen(lines: readonly string[]): void {
    this.stdout.write(`\u001B[H${lines.map((line) => `\u001B[K${shownLine(line).slice(0, -1)}`).join("\r\n")}\u001B[J`);
  }

  /** A remark that is not part of the result: stderr, with and without `--json`. */
  note(line: string): void {
    this.stderr.write(shownLine(line));
  }

  /**
   * An item of a list that is too long to keep. With `--json` it goes into the field `list` of the
   * result, or of the error that ends the command.
   */
  item(list: string, value: unknown, show: () => void): void {
    if (!this.isJson) return show();
    this.stdout.write(`${this.#openList === null ? `{\n  "${list}": [` : ","}\n    ${jsonText(value)}`);
    this.#openList = list;
  }

  /** The result: `value` as JSON with `--json`, otherwise whatever `show` prints. */
  result(value: unknown, show: () => void): void {
    if (!this.isJson) return show();
    if (this.#openList === null) return this.stdout.write(`${jsonText(value, 2)}\n`);
    const rest = jsonText({ ...(value as object), [this.#openList]: undefined }, 2);
    this.stdout.write(`\n  ]${rest === "{}" ? "\n}" : `,${rest.slice(1)}`}\n`);
  }

  table(columns: readonly Column[], rows: readonly (readonly string[])[]): void {
    for (const line of renderTable(columns, rows, this.paint)) this.print(line);
  }
}

/** A title alone is a column that is aligned to the left. */
export type Column = string | { readonly title: string; readonly align?: "left" | "right" };

/** Numbers read better aligned to the right. */
export function right(title: string): Column {
  return { title, align: "right" };
}

function widthOf(text: string): number {
  return Array.from(shownText(text).replaceAll(marks, "")).length;
}

/**
 * Lines of a table: titles dimmed, columns two blanks apart, nothing after the last word of a line.
 */
export function renderTable(columns: readonly Column[], rows: readonly (readonly string[])[], paint: Paint): string[] {
  const titles = columns.map((column) => (typeof column === "string" ? column : column.title));
  const widths = titles.map((title, index) => Math.max(widthOf(title), ...rows.map((row) => widthOf(row[index] ?? ""))));
  const line = (cells: readonly string[]): string =>
    columns
      .map((column, index) => {
        const cell = cells[index] ?? "";
        const blanks = " ".repeat((widths[index] ?? 0) - widthOf(cell));
        return typeof column !== "string" && column.align === "right" ? blanks + cell : cell + blanks;
      })
      .join("  ")
      .trimEnd();
  const head = titles.some((title) => title !== "") ? [paint("dim", line(titles))] : [];
  return [...head, ...rows.map(line)];
}
