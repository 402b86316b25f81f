/**
 * Documents and whole-line comments end at 100 columns: which lines are too wide, and the same text
 * laid out again.
 *
 * Only a paragraph with a line that is too wide is filled anew, so `--wrap` changes nothing else.
 * Tables, drawings, code in documents, lines with a web address and directives of tools keep their
 * width.
 */
import { extname } from "node:path";
import type { Finding, Project, Source } from "./project.ts";

export const columnsMax = 100;

/** One line, split into what stands before its text and the text itself. */
interface Line {
  readonly prefix: string;
  readonly text: string;
}

const isDocument = (path: string): boolean => extname(path) === ".md";
const width = (text: string): number => text.length;

/**
 * Tables, drawings with aligned columns, headings, tags and directives of tools: their layout has a
 * meaning.
 */
function isLaidOut(text: string): boolean {
  return /^\s*(\||#{1,6} |@|<|oxlint|oxfmt|prettier)|\S {2,}\S|[│─└├►]|\|.*\|/u.test(text);
}

/** The lines of a document; null for code and drawings between fences. */
function documentLines(text: string): (Line | null)[] {
  let isFenced = false;
  return text.split("\n").map((line) => {
    const isFence = line.trimStart().startsWith("```");
    if (isFence) isFenced = !isFenced;
    return isFence || isFenced ? null : { prefix: "", text: line };
  });
}

/** Whole-line comments of a source; null for code. */
function commentLines(text: string): (Line | null)[] {
  let isInBlock = false;
  return text.split("\n").map((line) => {
    const trimmed = line.trim();
    const wasInBlock = isInBlock;
    if (!isInBlock && trimmed.startsWith("/*")) isInBlock = true;
    if (isInBlock && trimmed.endsWith("*/")) isInBlock = false;
    const [, prefix, rest] = (wasInBlock ? /^(\s*\* ?)(.*)$/ : /^(\s*(?:\/\/[/!]? ?|\/\*\*? ?))(.*)$/).exec(line) ?? [];
    return prefix === undefined || (wasInBlock && trimmed.endsWith("*/")) ? null : { prefix, text: rest ?? "" };
  });
}

function linesOf(path: string, text: string): (Line | null)[] {
  return isDocument(path) ? documentLines(text) : commentLines(text);
}

function isWide(line: Line | null): line is Line {
  return line !== null && width(line.prefix) + width(line.text) > columnsMax && !isLaidOut(line.text) && !line.text.includes("://");
}

/** Lines that end behind the last column, from 1. */
export function wideLines(path: string, text: string): readonly number[] {
  return linesOf(path, text).flatMap((line, index) => (isWide(line) ? [index + 1] : []));
}

function wideSources(project: Project): readonly Source[] {
  return project.matching(/\.(md|tsx?|mjs|rs|c|h)$/);
}

/** `older` lists files that were written before the rule. */
export function columnRule(older: readonly string[]): (project: Project) => readonly Finding[] {
  return (project) =>
    wideSources(project)
      .filter(({ path }) => !older.includes(path))
      .flatMap(({ path, text }) => {
        const message = `the text goes past column ${columnsMax}; to wrap it: node scripts/tidy.ts --wrap ${path}`;
        return wideLines(path, text).map((line) => ({ path, line, message }));
      });
}

/** Files of the list that still need their place there. */
export function withWideLines(older: readonly string[], project: Project): string[] {
  return older.filter((path) => wideLines(path, project.text(path)).length > 0);
}

/**
 * Words, where code, links and marks that would begin a list or a heading stay with the word before
 * them.
 */
function words(text: string): string[] {
  const found: string[] = [];
  for (const word of text.match(/(?:`[^`]*`|\[[^\]]*\]\([^)]*\)|\S)+/g) ?? []) {
    const isMark = /^([*+-]|#{1,6}|>|\d+[.)])$/.test(word);
    if (isMark && found.length > 0) found.push(`${found.pop() ?? ""} ${word}`);
    else found.push(word);
  }
  return found;
}

/** One paragraph or list item: `first` begins its first line, `next` the others. */
function fill(text: string, first: string, next: string): string[] {
  const lines: string[] = [];
  let line = first;
  let isEmpty = true;
  for (const word of words(text)) {
    if (!isEmpty && width(line) + 1 + width(word) > columnsMax) {
      lines.push(line);
      line = next;
      isEmpty = true;
    }
    line += isEmpty ? word : ` ${word}`;
    isEmpty = false;
  }
  return [...lines, line];
}

const itemMark = /^(\s*(?:[*-]|\d+\.) +)(.*)$/;

/**
 * A line that ends a sentence well before the margin, or comes before a label such as `Source:`,
 * ends its paragraph.
 */
function isLastLine(line: Line, next: Line): boolean {
  const isShort = width(line.prefix) + width(line.text) < columnsMax * 0.8;
  return (isShort && /[.:]$/.test(line.text)) || /^[A-Z][\w -]{0,24}:\s/.test(next.text);
}

/** Where the paragraph or list item that begins at `start` ends. */
function paragraphEnd(lines: readonly (Line | null)[], start: number): number {
  const { prefix } = lines[start] as Line;
  let end = start + 1;
  for (; end < lines.length; end++) {
    const line = lines[end];
    if (line === null || line === undefined || line.prefix.trim() !== prefix.trim().replace(/^\/\*\*?$/, "*")) break;
    if (line.text.trim() === "" || isLaidOut(line.text) || itemMark.test(line.text)) break;
    if (isLastLine(lines[end - 1] as Line, line)) break;
  }
  return end;
}

/** A one-line block comment that is too wide, opened up; everything else as it is. */
function openedUp(text: string): string {
  return text
    .split("\n")
    .flatMap((line) => {
      const [, indent, body] = /^(\s*)\/\*\* ?(.*?) ?\*\/$/.exec(line) ?? [];
      return body === undefined || width(line) <= columnsMax ? [line] : [`${indent}/**`, `${indent} * ${body}`, `${indent} */`];
    })
    .join("\n");
}

/** The same text with every paragraph that was too wide filled anew. */
export function wrapped(path: string, original: string): string {
  const text = isDocument(path) ? original : openedUp(original);
  const raw = text.split("\n");
  const lines = linesOf(path, text);
  const result: string[] = [];
  for (let index = 0; index < lines.length;) {
    const line = lines[index] ?? null;
    const isText = line !== null && line.text.trim() !== "" && !isLaidOut(line.text);
    const end = isText ? paragraphEnd(lines, index) : index + 1;
    const paragraph = lines.slice(index, end);
    if (isText && paragraph.some(isWide)) {
      const [, mark = /^\s*/.exec(line.text)?.[0] ?? "", rest = line.text] = itemMark.exec(line.text) ?? [];
      const body = [rest, ...paragraph.slice(1).map((other) => other?.text ?? "")].join(" ");
      const next = line.prefix.replace(/\/\*\*? ?$/, " * ");
      result.push(...fill(body, line.prefix + mark, next + " ".repeat(width(mark))));
    } else result.push(...raw.slice(index, end));
    index = end;
  }
  return result.join("\n");
}
