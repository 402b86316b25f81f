/** The arguments of `pnpm sim`. */
import { parseArgs } from "node:util";
import { families } from "@cfs/testkit/sim";
import type { Family } from "@cfs/testkit/sim";

const options = {
  seed: { type: "string" },
  from: { type: "string", default: "1" },
  count: { type: "string" },
  minutes: { type: "string" },
  workers: { type: "string", default: "2" },
  trace: { type: "boolean", default: false },
  planted: { type: "boolean", default: false },
  bug: { type: "string" },
  ci: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

type Values = ReturnType<typeof parseArgs<{ options: typeof options }>>["values"];

export interface Arguments {
  readonly values: Values;
  /** All families, unless some are named. */
  readonly asked: readonly Family[];
}

/** A text says why the arguments mean nothing. */
export function readArguments(args: readonly string[]): Arguments | string {
  const names = Object.fromEntries(families.map(({ name }) => [name, { type: "boolean", default: false } as const]));
  try {
    const { values } = parseArgs({ args: [...args], options: { ...names, ...options } });
    const chosen = families.filter(({ name }) => (values as Readonly<Record<string, unknown>>)[name] === true);
    const asked = chosen.length > 0 ? chosen : families;
    return refusal(values, asked) ?? { values, asked };
  } catch (reason) {
    return reason instanceof Error ? reason.message : String(reason);
  }
}

/**
 * Why the arguments mean nothing, in one line: else they would run no seed, and look like a
 * success.
 */
function refusal(values: Values, asked: readonly Family[]): string | null {
  const isWhole = (text: string): boolean => /^\d+$/.test(text) && Number.isSafeInteger(Number(text));
  for (const name of ["seed", "from"] as const) {
    const text = values[name];
    if (text !== undefined && !isWhole(text)) return `--${name} wants a whole number, not "${text}"`;
  }
  for (const name of ["count", "workers"] as const) {
    const text = values[name];
    if (text !== undefined && !(isWhole(text) && Number(text) > 0)) return `--${name} wants a whole number above 0, not "${text}"`;
  }
  const { minutes } = values;
  if (minutes !== undefined && !(/^\d+(\.\d+)?$/.test(minutes) && Number(minutes) > 0))
    return `--minutes wants a number above 0, not "${minutes}"`;
  if (values.trace && values.seed === undefined) return "--trace tells the story of one seed: say which with --seed";
  if (values.bug !== undefined && values.seed === undefined && !values.planted) return "--bug goes with --seed or --planted";
  const { bug } = values;
  const strangers = asked.filter(({ planted }) => bug !== undefined && !planted.includes(bug));
  // The table takes a bug from whichever family has it; a seed needs it in each that runs.
  if (strangers.length > (values.planted ? asked.length - 1 : 0))
    return `--bug ${bug} is not planted in ${strangers.map(({ name }) => name).join(", ")}`;
  return null;
}
