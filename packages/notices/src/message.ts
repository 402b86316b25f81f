/**
 * The words of a notice. A webhook of the format `json` gets a `Message` as it is.
 *
 * Invariant: the title is one line, and no name in it or in the text can begin a line.
 */
import { createHash } from "node:crypto";
import { formatDuration, shownMoment } from "@cfs/core";
import type { Account, Level, Trouble } from "./book.ts";
import { lineOf, quietMsOf } from "./trouble-watch.ts";

export interface Source {
  /** Such as "cluster c5b045b8". */
  readonly name: string;
  /** Such as "server 2 on n2". */
  readonly sender: string;
  /** The origin of the dashboard. Empty without one. */
  readonly dashboard: string;
  readonly statusCommand: string;
}

export interface Change extends Omit<Account, "page"> {
  readonly phase: "begin" | "end";
  readonly beganMs: number;
  readonly endedMs: number | null;
  readonly link: string;
}

export interface Message {
  /** The same changes have the same id, also from another server. */
  readonly id: string;
  readonly source: string;
  readonly level: Level | "ended" | "ok" | "test";
  readonly title: string;
  readonly text: string;
  readonly link: string;
  readonly changes: readonly Change[];
}

const [wholeMax, listedMax] = [5, 20];

const idOf = (...parts: readonly unknown[]): string => createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
const linkOf = ({ dashboard }: Source, page: string): string => (dashboard === "" ? "" : `${dashboard}/dashboard/${page}`);
const footerOf = ({ sender, statusCommand }: Source): string => lineOf(`Sent by ${sender}. For the present state: ${statusCommand}`, 500);
const rankOf = ({ end, level }: Trouble): number => (end !== null ? 2 : level === "warning" ? 1 : 0);
const headOf = ({ end, level, text }: Trouble): string => (end === null ? `${level}: ${text}` : `ended: ${end.text || text}`);

/** Mail programs and ntfy would decode a name of the form =?utf-8?…?= in a header. */
function titleOf({ name }: Source, text: string): string {
  return lineOf(`[cfs ${lineOf(name, 60)}] ${text}`.replaceAll("=?", "= ?"), 200);
}

function paragraphOf(source: Source, trouble: Trouble): string {
  const { end, text, consequences, advice, command, manual, page, beganMs, returnCount } = trouble;
  const again =
    returnCount === 0 ? "" : `it comes and goes, so its end is reported after ${formatDuration(quietMsOf(trouble) / 1000)} without it`;
  const fields: Record<string, string> =
    end === null
      ? { since: shownMoment(beganMs), advice, next: command, dashboard: linkOf(source, page), manual, note: again }
      : { was: end.text === "" ? "" : text, from: shownMoment(beganMs), until: shownMoment(end.timeMs) };
  const lines = Object.entries(fields).flatMap(([label, value]) => (value === "" ? [] : `  ${label}: ${value}`));
  return [headOf(trouble), ...consequences.map((line) => `  - ${line}`), ...lines].join("\n");
}

function listOf(heading: string, troubles: readonly Trouble[]): string[] {
  const more = troubles.length > listedMax ? [`  and ${troubles.length - listedMax} more`] : [];
  return troubles.length === 0 ? [] : [[heading, ...troubles.slice(0, listedMax).map((one) => `  ${headOf(one)}`), ...more].join("\n")];
}

function changeOf(
  source: Source,
  { code, subject, level, text, consequences, advice, command, manual, page, beganMs, end }: Trouble,
): Change {
  const account = { code, subject, level, text, consequences, advice, command, manual, link: linkOf(source, page) };
  return { phase: end === null ? "begin" : "end", ...account, beganMs, endedMs: end?.timeMs ?? null };
}

/** `news` has at least one trouble. `others` are open, and not new. */
export function messageOf(
  source: Source,
  targetId: number,
  news: readonly Trouble[],
  others: readonly Trouble[],
  isWell: boolean,
): Message {
  const sorted = news.toSorted((one, other) => rankOf(one) - rankOf(other));
  const first = sorted[0] as Trouble;
  const level = first.end === null ? first.level : isWell && others.length === 0 ? "ok" : "ended";
  const paragraphs = [
    ...(level === "ok" ? ["All is well."] : []),
    ...sorted.slice(0, wholeMax).map((one) => paragraphOf(source, one)),
    ...listOf("Also:", sorted.slice(wholeMax)),
    ...listOf("Not ended yet:", others),
    footerOf(source),
  ];
  return {
    id: idOf(
      source.name,
      targetId,
      news.map(({ key, stamp }) => [key, stamp]),
    ),
    source: source.name,
    level,
    title: titleOf(source, level === "ok" ? "all is well" : `${news.length > 1 ? `${news.length} changes; ` : ""}${headOf(first)}`),
    text: paragraphs.join("\n\n"),
    link: linkOf(source, first.end === null ? first.page : ""),
    changes: sorted.map((one) => changeOf(source, one)),
  };
}

export function testMessage(source: Source, name: string, stamp: number): Message {
  const link = linkOf(source, "");
  const what = `This is a test of the target ${name}. It gets one message when a trouble begins, and one when it has ended.`;
  const text = [what, ...(link === "" ? [] : [`dashboard: ${link}`]), footerOf(source)].join("\n\n");
  return {
    id: idOf(source.name, name, stamp),
    source: source.name,
    level: "test",
    title: titleOf(source, `test of ${name}`),
    text,
    link,
    changes: [],
  };
}
