/**
 * The book as text, in files and between servers. `shapes` below has each field.
 *
 *     { "format": 1, "targets": { "rows": […], "floor": 0 }, "troubles": { "rows": […], … } }
 *
 * In a file, the route of each target is a sealed text (sealer.ts).
 * Invariant: no error quotes the text, which can have secrets.
 */
import { CfsError } from "@cfs/core";
import { kinds } from "./book.ts";
import type { Book, OauthClient, Route, Target, Trouble } from "./book.ts";

const format = 1;
export const noticesFormat: number = format;
const itemsMax = 2_000;
/** The last moment that a `Date` can show. */
const numberMax = 8.64e15;

type Check = (value: unknown) => boolean;

const text: Check = (value) => typeof value === "string";
const count: Check = (value) => typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= numberMax;
const among =
  (...values: readonly unknown[]): Check =>
  (value) =>
    values.includes(value);
const either =
  (...checks: readonly Check[]): Check =>
  (value) =>
    checks.some((check) => check(value));
const list =
  (item: Check): Check =>
  (value) =>
    Array.isArray(value) && value.length <= itemsMax && value.every(item);

function record<Shape = Record<string, unknown>>(fields: Readonly<Record<keyof NoInfer<Shape>, Check>>): Check {
  const checks = Object.entries<Check>(fields);
  return (value) =>
    typeof value === "object" && value !== null && checks.every(([name, check]) => check((value as Record<string, unknown>)[name]));
}

const absent = among(undefined);
const route = record<Route>({
  url: text,
  user: text,
  password: text,
  from: text,
  to: list(text),
  ca: text,
  dashboard: text,
  form: either(text, absent),
  oauth: either(record<OauthClient>({ url: text, id: text, scope: text }), absent),
});
const target = record<Target>({
  key: text,
  stamp: count,
  id: count,
  kind: among(...kinds),
  shown: text,
  route: either(route, text, among(null)),
  outcome: record({ stamp: count, sentMs: count, error: text }),
});
const trouble = record<Trouble>({
  key: text,
  stamp: count,
  code: text,
  subject: text,
  level: among("warning", "critical"),
  text,
  consequences: list(text),
  advice: text,
  command: text,
  manual: text,
  page: text,
  beganMs: count,
  raisedMs: either(count, absent),
  end: either(record({ timeMs: count, text }), among(null)),
  returnCount: count,
  sentTo: list(count),
});
const shapes = record<Book>({
  targets: record({ rows: list(target), floor: count }),
  troubles: record({ rows: list(trouble), floor: count }),
});

export function encodeBook(book: Book): string {
  return `${JSON.stringify({ format, ...book })}\n`;
}

export function decodeBook(encoded: string): Book {
  let value: (Book & { readonly format?: unknown }) | null;
  try {
    value = JSON.parse(encoded) as typeof value;
  } catch {
    value = null;
  }
  if (typeof value?.format === "number" && value.format > format)
    throw new CfsError("NOT_SUPPORTED", `the notices have format ${value.format}, and this cfs reads formats up to ${format}`);
  if (value?.format !== format || !shapes(value)) throw new CfsError("CORRUPT", "the record of notices is damaged");
  return { targets: value.targets, troubles: value.troubles };
}
