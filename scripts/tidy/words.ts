/**
 * Plain words: documents and messages avoid a short list of words, and the glossary holds no word
 * that nothing uses.
 *
 * Messages are all sentences in the sources: errors, log lines, help. Names in code and text
 * between backticks may be anything.
 */
import { childOf, type Finding, isTestFile, nameOf, type Project, type Source, type SyntaxNode, walk } from "./project.ts";

const glossary = "docs/internals/glossary.md";

/** What readers stumble over, and what to write instead. */
const plainWords: readonly (readonly [avoided: string, plain: string])[] = [
  ["mend(?:s|ed|ing)?", '"repair"'],
  ["told", '"reported" or "notified"'],
  ["rooms?", '"free space"'],
  ["anew", '"again"'],
  ["cod(?:ed?|ing) again", '"re-encode"'],
  ["let go", '"release" or "remove"'],
];
const patterns = plainWords.map(([avoided, plain]) => ({ pattern: new RegExp(`\\b(${avoided})\\b`, "i"), plain }));
const anyPattern = new RegExp(plainWords.map(([avoided]) => `\\b(?:${avoided})\\b`).join("|"), "i");

function complaint(text: string): string | null {
  const hit = patterns.find(({ pattern }) => pattern.test(text));
  return hit === undefined ? null : `write ${hit.plain} instead of "${hit.pattern.exec(text)?.[1] ?? ""}"`;
}

function inDocument({ path, text }: Source): Finding[] {
  let isCode = false;
  return text.split("\n").flatMap((line, index) => {
    if (line.trimStart().startsWith("```")) isCode = !isCode;
    const message = isCode ? null : complaint(line.replaceAll(/`[^`]*`/g, ""));
    return message === null ? [] : [{ path, line: index + 1, message }];
  });
}

/** The text of a string or template; null for other nodes. */
function textOf(node: SyntaxNode): string | null {
  if (node.type === "Literal") return typeof node["value"] === "string" ? node["value"] : null;
  if (node.type !== "TemplateLiteral") return null;
  return (node["quasis"] as { value: { cooked: string } }[]).map(({ value }) => value.cooked).join("…");
}

/** Assertions speak to developers. */
function isClaim(parent: SyntaxNode | null): boolean {
  return parent?.type === "CallExpression" && nameOf(childOf(parent, "callee")) === "assert";
}

function inMessages(project: Project, { path, text }: Source): Finding[] {
  if (!anyPattern.test(text)) return [];
  const findings: Finding[] = [];
  walk(project.parse(path).program, (node, parent) => {
    const sentence = isClaim(parent) ? null : textOf(node);
    const message = sentence?.trim().includes(" ") === true ? complaint(sentence) : null;
    if (message !== null) findings.push({ path, line: project.lineOf(path, node.start), message });
  });
  return findings;
}

/** `older` lists documents that were written before the rule. */
export function plainWordRule(older: readonly string[]): (project: Project) => readonly Finding[] {
  return (project) => [
    ...project
      .matching(/\.md$/)
      .filter(({ path }) => !older.includes(path))
      .flatMap(inDocument),
    ...project
      .matching(/^(packages|native)\/.*\.tsx?$/)
      .filter(({ path }) => !isTestFile(path) && !path.startsWith("packages/testkit/"))
      .flatMap((source) => inMessages(project, source)),
  ];
}

/** Documents of the list that still need their place there. */
export function withAvoidedWords(older: readonly string[], project: Project): string[] {
  return older.filter((path) => inDocument({ path, text: project.text(path) }).length > 0);
}

/** Words of the glossary occur elsewhere, as they are or joined as in `inodeNumber`. */
export function glossaryRule(project: Project): readonly Finding[] {
  const texts = project.matching(/\.(ts|rs|md)$/).filter(({ path }) => path !== glossary);
  return project
    .text(glossary)
    .split("\n")
    .flatMap((line, index) => {
      const word = /^\| ([^|]+) \|/.exec(line)?.[1];
      if (word === undefined || word === "word") return [];
      const pattern = new RegExp(word.replaceAll(/[+*.?()]/g, String.raw`\$&`).replaceAll(/[ -]/g, "[ _-]?"), "i");
      const message = `nothing uses the word "${word}": remove its row, or use it`;
      return texts.some(({ text }) => pattern.test(text)) ? [] : [{ path: glossary, line: index + 1, message }];
    });
}
