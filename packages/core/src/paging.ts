/**
 * The one way to search, sort and page a list (docs/adr/0127-lists-and-stores.md). Servers and the
 * browser both use it, so it imports nothing of Node.
 *
 * A cursor is the sort key of a row, and not its position. So a row that stays as it is comes on
 * exactly one page, whatever other rows come and go.
 *
 *     cursor: JSON of [order, ...key]
 *
 * Invariant: a `PageWindow` holds a bounded number of rows, however many it is offered.
 */
import { CfsError } from "./errors.ts";

/** As in packages/api/proto/paging.proto. */
export interface PageQuery {
  readonly search: string;
  readonly order: string;
  readonly after: string;
  readonly limit: number;
  readonly readsAgain?: boolean;
}

export interface PageInfo {
  readonly matchCount: number;
  readonly skippedCount: number;
  readonly previous: string;
  readonly next: string;
}

export interface Page<Row> {
  readonly rows: readonly Row[];
  readonly page: PageInfo;
}

export type SortKey = readonly (number | string)[];

export interface ListRules<Row> {
  /** What a search looks at. */
  readonly textOf: (row: Row) => string;
  /** The default order, which also breaks the ties of the others. No two rows have the same. */
  readonly keyOf: (row: Row) => SortKey;
  readonly orders: Readonly<Record<string, (row: Row) => number | string>>;
}

interface Keyed<Row> {
  readonly key: SortKey;
  readonly row: Row;
}

export const firstPage: PageQuery = { search: "", order: "", after: "", limit: 25 };
const collator = new Intl.Collator("en", { numeric: true });

/** Numbers come before texts. Texts that read alike, such as "a1" and "a01", still differ. */
function compareParts(one: number | string, other: number | string): number {
  if (one === other) return 0;
  if (typeof one === "number") return typeof other === "number" ? one - other : -1;
  return typeof other === "number" ? 1 : collator.compare(one, other) || (one < other ? -1 : 1);
}

/** A text fits if it has each word of the search, in any case. */
export function matcherOf(search: string): (text: string) => boolean {
  const words = search.toLowerCase().match(/\S+/g) ?? [];
  return (text) => {
    const lower = text.toLowerCase();
    return words.every((word) => lower.includes(word));
  };
}

/** Null for the first page. */
function parseCursor({ after, order }: PageQuery): SortKey | null {
  if (after === "") return null;
  let parts: unknown;
  try {
    parts = JSON.parse(after);
  } catch {
    parts = null;
  }
  if (Array.isArray(parts) && parts[0] === order && parts.every((part) => typeof part === "string" || Number.isFinite(part)))
    return parts.slice(1) as SortKey;
  throw new CfsError("INVALID", "this is no cursor of a page in this order", { details: { next: "begin with the first page" } });
}

/** The least so many of all items that it gets. Most items cost one comparison. */
class Least<Item> {
  readonly #countMax: number;
  readonly #compare: (one: Item, other: Item) => number;
  readonly #items: Item[] = [];
  #bound: Item | undefined;
  seenCount = 0;

  constructor(countMax: number, compare: (one: Item, other: Item) => number) {
    this.#countMax = countMax;
    this.#compare = compare;
  }

  add(item: Item): void {
    this.seenCount++;
    if (this.#bound !== undefined && this.#compare(item, this.#bound) > 0) return;
    if (this.#items.push(item) >= 2 * this.#countMax) this.#bound = this.sorted().at(-1);
  }

  sorted(): readonly Item[] {
    this.#items.sort(this.#compare).splice(this.#countMax);
    return this.#items;
  }
}

/** Takes the rows of a list in any order, and keeps those on both sides of a cursor. */
export class PageWindow<Row> {
  readonly #rules: ListRules<Row>;
  readonly #fits: ((text: string) => boolean) | null;
  readonly #by: ((row: Row) => number | string) | undefined;
  readonly #sign: number;
  readonly #cursor: SortKey | null;
  readonly #before: Least<Keyed<Row>>;
  readonly #behind: Least<Keyed<Row>>;

  /** With `spareRows` on each side, it can also answer for the pages nearby. Throws INVALID. */
  constructor(rules: ListRules<Row>, query: PageQuery, spareRows = 0) {
    const name = query.order.replace(/^-/, "");
    if (query.order !== "" && !Object.hasOwn(rules.orders, name)) {
      const next = `leave it out, or use one of: ${Object.keys(rules.orders).join(", ")}`;
      throw new CfsError("INVALID", "this list does not have that order", { details: { next } });
    }
    this.#rules = rules;
    this.#fits = query.search === "" ? null : matcherOf(query.search);
    this.#by = rules.orders[name];
    this.#sign = name === query.order ? 1 : -1;
    this.#cursor = parseCursor(query);
    // The cursor of the previous page is one row further back than that page.
    const countMax = (query.limit || firstPage.limit) + 1 + spareRows;
    this.#before = new Least(countMax, (one, other) => this.#compare(other.key, one.key));
    this.#behind = new Least(countMax, (one, other) => this.#compare(one.key, other.key));
  }

  #compare(one: SortKey, other: SortKey): number {
    for (let at = 0; at < one.length && at < other.length; at++) {
      const result = compareParts(one[at] ?? 0, other[at] ?? 0);
      if (result !== 0) return at === 0 ? this.#sign * result : result;
    }
    return one.length - other.length;
  }

  add(row: Row): void {
    if (this.#fits?.(this.#rules.textOf(row)) === false) return;
    const parts = this.#by === undefined ? this.#rules.keyOf(row) : [this.#by(row), ...this.#rules.keyOf(row)];
    // JSON has neither NaN nor Infinity.
    const key = parts.map((part) => (typeof part === "string" || Number.isFinite(part) ? part : Math.sign(part || 0) * Number.MAX_VALUE));
    (this.#cursor !== null && this.#compare(key, this.#cursor) <= 0 ? this.#before : this.#behind).add({ key, row });
  }

  /** For the same search and order. Null if it lacks rows of that page; never for its own query. */
  cut(query: PageQuery): Page<Row> | null {
    const [cursor, limit] = [parseCursor(query), query.limit || firstPage.limit];
    const before = this.#before.sorted();
    const kept = [...before.toReversed(), ...this.#behind.sorted()];
    const [droppedCount, matchCount] = [this.#before.seenCount - before.length, this.#before.seenCount + this.#behind.seenCount];
    const begin = cursor === null ? 0 : kept.findLastIndex(({ key }) => this.#compare(key, cursor) <= 0) + 1;
    const end = begin + limit;
    if ((droppedCount > 0 && begin <= limit) || (end > kept.length && droppedCount + kept.length < matchCount)) return null;
    const cursorOf = (last: Keyed<Row> | undefined): string => (last === undefined ? "" : JSON.stringify([query.order, ...last.key]));
    const next = droppedCount + end < matchCount ? cursorOf(kept[end - 1]) : "";
    return {
      rows: kept.slice(begin, end).map(({ row }) => row),
      page: { matchCount, skippedCount: droppedCount + begin, previous: cursorOf(kept[begin - limit - 1]), next },
    };
  }
}

/** For a list that is in memory, and short enough for one turn of the event loop. */
export function pageOf<Row>(rows: Iterable<Row>, rules: ListRules<Row>, query: PageQuery): Page<Row> {
  const window = new PageWindow(rules, query);
  for (const row of rows) window.add(row);
  return window.cut(query) as Page<Row>;
}
