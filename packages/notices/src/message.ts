/**
 * The words of a notice. A webhook of the format `json` gets a `Message` as it is.
 *
 * Invariant: the title is one line, and no name in it or in the text can begin a line.
 */
import { createHash } from "node:crypto";
import { formatDuration, shownMoment } from "@cfs/core";
import type { Account, Level, Trouble } from "./book.ts";
import { lineOf, quietMsOf } from "./trouble-watch.ts";
import type { Standing, View } from "./trouble-watch.ts";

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

const [wholeMax, listedMax, hostsMax] = [5, 20, 3];

const idOf = (...parts: readonly unknown[]): string => createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
const linkOf = ({ dashboard }: Source, page: string): string => (dashboard === "" ? "" : `${dashboard}/dashboard/${page}`);
const footerOf = ({ sender, statusCommand }: Source): string => lineOf(`Sent by ${sender}. For the present state: ${statusCommand}`, 500);
const rankOf = ({ end, level }: Trouble): number => (end !== null ? 2 : level === "warning" ? 1 : 0);
const headOf = ({ end, level, text }: Trouble, lead = ""): string =>
  end === null ? `${level}: ${lead}${text}` : `ended: ${lead}${end.text || text}`;

/** What a reader needs first: in short for the title, and as the first paragraph. */
function leadOf({ hostOf, files, mayFail }: Standing, troubles: readonly Trouble[]): { short: string; paragraph: string } {
  const names = [...new Set(troubles.map(hostOf))].filter((name) => name !== "");
  const hosts = lineOf(names.length > hostsMax ? `${names.slice(0, hostsMax).join(", ")} and more` : names.join(", "), 200);
  const spare = mayFail === null ? "" : lineOf(mayFail.text, 100);
  const danger = mayFail?.drives === 0 ? "; the next failure of a drive can lose files" : "";
  const lines = [hosts && `Host: ${hosts}`, `Files: ${files}`, spare && `May fail now: ${spare}${danger}`];
  const parts = [lineOf(hosts, 40), files, spare && `may fail now: ${spare}`].filter(Boolean);
  return { short: parts.map((part) => `${part} | `).join(""), paragraph: lines.filter(Boolean).join("\n") };
}

/** Mail programs and ntfy would decode a name of the form =?utf-8?…?= in a header. */
function titleOf({ name }: Source, text: string): string {
  return lineOf(`[cfs ${lineOf(name, 60)}] ${text}`.replaceAll("=?", "= ?"), 250);
}

function paragraphOf(source: Source, trouble: Trouble): string {
  const { end, text, consequences, advice, command, manual, page, beganMs, returnCount } = trouble;
  const again =
    returnCount === 0 ? "" : `it comes and goes, so its end is reported after ${formatDuration(quietMsOf(trouble) / 1000)} without it`;
  const repeat = trouble.level === "critical" ? "daily, while it is critical" : "";
  const fields: Record<string, string> =
    end === null
      ? { since: shownMoment(beganMs), advice, next: command, dashboard: linkOf(source, page), manual, repeated: repeat, note: again }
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
  { isWell, standing }: Pick<View, "isWell" | "standing">,
): Message {
  const sorted = news.toSorted((one, other) => rankOf(one) - rankOf(other));
  const first = sorted[0] as Trouble;
  const level = first.end === null ? first.level : isWell && others.length === 0 ? "ok" : "ended";
  const lead = leadOf(standing, sorted);
  const paragraphs = [
    ...(level === "ok" ? ["All is well."] : []),
    lead.paragraph,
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
    title: titleOf(
      source,
      level === "ok" ? "all is well" : `${news.length > 1 ? `${news.length} changes; ` : ""}${headOf(first, lead.short)}`,
    ),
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
