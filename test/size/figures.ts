/** The figures of a bed, their goals, and the table that compares two sizes. Pure. */

/** `ratioMax` compares a bed with a tenth of it. The others hold for the value itself. */
export interface Goal {
  readonly ratioMax?: number;
  readonly max?: number;
  readonly min?: number;
}

export interface Figure {
  readonly name: string;
  readonly unit: "records" | "records each" | "MiB" | "s" | "µs" | "times";
  readonly value: number;
  readonly goal?: Goal;
}

export interface Row extends Figure {
  readonly step: string;
  readonly tenth: number | null;
  readonly ratio: number | null;
  /** Null without a goal, or without the tenth that it needs. */
  readonly isMet: boolean | null;
}

export const flat: Goal = { ratioMax: 1.2 };
export const prompt: Goal = { max: 9_999 };
/** A ratio of smaller counts would compare the moments at which timers have fired. */
const recordsMin = 1_000;

export function rowOf(step: string, figure: Figure, tenth: number | null): Row {
  const { value, unit, goal } = figure;
  const least = unit === "records" ? recordsMin : 0;
  const ratio = tenth === null ? null : Math.max(value, least) / Math.max(tenth, least);
  const isMissed = value > (goal?.max ?? Infinity) || value < (goal?.min ?? 0) || (ratio ?? 0) > (goal?.ratioMax ?? Infinity);
  const isOpen = goal === undefined || (goal.ratioMax !== undefined && ratio === null);
  return { step, ...figure, tenth, ratio, isMet: isMissed || Number.isNaN(value) ? false : isOpen ? null : true };
}

function numberText(value: number | null): string {
  return value?.toLocaleString("en", { maximumFractionDigits: value < 100 ? 2 : 0 }) ?? "";
}

function goalText({ ratioMax, max, min }: Goal = {}): string {
  const limits = Object.entries({ "ratio ≤": ratioMax, "≤": max, "≥": min });
  return limits.flatMap(([sign, limit]) => (limit === undefined ? [] : [`${sign} ${numberText(limit)}`])).join(", ");
}

export function tableOf(rows: readonly Row[]): string {
  const head = ["step", "figure", "unit", "a tenth", "whole", "ratio", "goal", ""];
  const lines = [
    head,
    ...rows.map(({ step, name, unit, tenth, value, ratio, goal, isMet }) => {
      const verdict = isMet === null ? "" : isMet ? "met" : "MISSED";
      return [step, name, unit, ...[tenth, value, ratio].map(numberText), goalText(goal), verdict];
    }),
  ];
  const widths = head.map((_, at) => Math.max(...lines.map((line) => line[at]?.length ?? 0)));
  const padded = (cell: string, at: number): string => (at >= 3 && at <= 5 ? cell.padStart(widths[at] ?? 0) : cell.padEnd(widths[at] ?? 0));
  return lines.map((line) => `${line.map(padded).join("  ").trimEnd()}\n`).join("");
}
