/**
 * All that notices must remember: the targets, the troubles, and who has heard of which. Pure.
 *
 * Invariant: two copies can be merged at any time. Each change gives its record a higher stamp than
 * all that its copy has seen, and the highest stamp wins. So no change needs a majority.
 */

export const kinds = ["mail", "json", "slack", "ntfy", "heartbeat"] as const;
export type Kind = (typeof kinds)[number];
export type Level = "warning" | "critical";

/** How to reach a target. It is stored only sealed, and no reply has it. */
export interface Route {
  readonly url: string;
  readonly user: string;
  readonly password: string;
  readonly from: string;
  readonly to: readonly string[];
  /** PEM. Empty: the authorities of the machine. */
  readonly ca: string;
  /** What links begin with. Empty: the address of the server that sends. */
  readonly dashboard: string;
  /** Of the kind `json`. A new kind would make the book unreadable for older releases. */
  readonly form?: "teams";
  /** With it, the password is the secret of this client. */
  readonly oauth?: OauthClient;
}

export interface OauthClient {
  /** Where it gets tokens. */
  readonly url: string;
  readonly id: string;
  readonly scope: string;
}

interface Stamped {
  readonly key: string;
  readonly stamp: number;
}

export interface Outcome {
  readonly stamp: number;
  /** Of the last delivery that has succeeded. */
  readonly sentMs: number;
  /** Empty if the last attempt has succeeded. */
  readonly error: string;
}

/** Its key is its name. */
export interface Target extends Stamped {
  /** Its first stamp. A replacement keeps it, and so gets what waits. */
  readonly id: number;
  readonly kind: Kind;
  readonly shown: string;
  /**
   * A text is a sealed route that this process cannot open, or is empty after a restore. Null: the
   * target was removed.
   */
  readonly route: Route | string | null;
  readonly outcome: Outcome;
}

/** What a message says about one cause. */
export interface Account {
  readonly code: string;
  readonly subject: string;
  readonly level: Level;
  readonly text: string;
  readonly consequences: readonly string[];
  readonly advice: string;
  readonly command: string;
  readonly manual: string;
  /** Below /dashboard/. */
  readonly page: string;
}

export interface Trouble extends Stamped, Account {
  readonly beganMs: number;
  /** When it last became news. Older releases leave it out. */
  readonly raisedMs?: number;
  /** Null while it lasts. The text may be empty. */
  readonly end: { readonly timeMs: number; readonly text: string } | null;
  /** How often in a row it has come back soon after its end. */
  readonly returnCount: number;
  /** The ids of the targets that have got this stamp. */
  readonly sentTo: readonly number[];
}

export interface Table<Row> {
  /** Sorted by key. */
  readonly rows: readonly Row[];
  /** The highest stamp that was forgotten. It keeps an old copy from bringing such a row back. */
  readonly floor: number;
}

export interface Book {
  readonly targets: Table<Target>;
  readonly troubles: Table<Trouble>;
}

export const emptyBook: Book = { targets: { rows: [], floor: 0 }, troubles: { rows: [], floor: 0 } };

/** Of removed targets, and of ended troubles. */
const pastRowsMax = 200;

export const keyOf = ({ code, subject }: Pick<Account, "code" | "subject">): string => `${code} ${subject}`.slice(0, 300);
export const liveTargets = ({ targets }: Book): Target[] => targets.rows.filter(({ route }) => route !== null);
export const openTroubles = ({ troubles }: Book): Trouble[] => troubles.rows.filter(({ end }) => end === null);

/** The time orders the changes of copies that have not met. */
export function nextStamp({ targets, troubles }: Book, nowMs: number): number {
  const stamped = [...targets.rows, ...targets.rows.map(({ outcome }) => outcome), ...troubles.rows];
  return Math.max(nowMs, ...stamped.map(({ stamp }) => stamp + 1));
}

/** Of rows with one key, the last one counts. */
function tableOf<Row extends Stamped>(all: readonly Row[], floor: number, isPast: (row: Row) => boolean): Table<Row> {
  const rows = [...new Map(all.map((row) => [row.key, row])).values()].sort((one, other) => (one.key < other.key ? -1 : 1));
  const forgotten = rows
    .filter(isPast)
    .sort((one, other) => other.stamp - one.stamp)
    .slice(pastRowsMax);
  return { rows: rows.filter((row) => !forgotten.includes(row)), floor: Math.max(floor, forgotten[0]?.stamp ?? 0) };
}

export function withRows(
  book: Book,
  { targets = [], troubles = [] }: { readonly targets?: readonly Target[]; readonly troubles?: readonly Trouble[] },
): Book {
  return {
    targets: tableOf([...book.targets.rows, ...targets], book.targets.floor, ({ route }) => route === null),
    troubles: tableOf([...book.troubles.rows, ...troubles], book.troubles.floor, ({ end }) => end !== null),
  };
}

/** `tieOf` makes all copies choose the same one of two changes in one millisecond. */
function newer<Row extends { readonly stamp: number }>(one: Row, other: Row, tieOf: (row: Row) => unknown): Row {
  if (one.stamp !== other.stamp) return one.stamp > other.stamp ? one : other;
  return JSON.stringify(tieOf(one)) >= JSON.stringify(tieOf(other)) ? one : other;
}

function joinTargets(one: Target, other: Target): Target {
  const target = newer(one, other, ({ route, shown }) => [route === null, typeof route !== "string", shown]);
  if (one.stamp !== other.stamp) return target;
  return { ...target, outcome: newer(one.outcome, other.outcome, ({ error, sentMs }) => [error, sentMs]) };
}

function joinTroubles(one: Trouble, other: Trouble): Trouble {
  const trouble = newer(one, other, ({ end, level, text }) => [end === null, level, text]);
  if (one.stamp !== other.stamp) return trouble;
  return { ...trouble, sentTo: [...new Set([...one.sentTo, ...other.sentTo])].sort((a, b) => a - b) };
}

function mergeTables<Row extends Stamped>(one: Table<Row>, other: Table<Row>, join: (one: Row, other: Row) => Row): Table<Row> {
  const others = new Map(other.rows.map((row) => [row.key, row]));
  const rows = one.rows.flatMap((row) => {
    const twin = others.get(row.key);
    others.delete(row.key);
    return twin !== undefined ? [join(row, twin)] : row.stamp > other.floor ? [row] : [];
  });
  return { rows: [...rows, ...[...others.values()].filter(({ stamp }) => stamp > one.floor)], floor: Math.max(one.floor, other.floor) };
}

export function mergeBooks(one: Book, other: Book): Book {
  const targets = mergeTables(one.targets, other.targets, joinTargets);
  return withRows({ targets, troubles: mergeTables(one.troubles, other.troubles, joinTroubles) }, {});
}
