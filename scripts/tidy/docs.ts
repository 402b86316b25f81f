/**
 * Documentation that must keep step with the code: error codes, metrics, package READMEs, links
 * between files. scripts/manual.test.ts checks the commands.
 */
import { dirname, join, normalize } from "node:path";
import { type Finding, isTestFile, nameOf, type Project, type SyntaxNode, childOf, walk } from "./project.ts";

const errorsSource = "packages/core/src/errors.ts";
const errorsPage = "docs/operating/errors.md";
const metricsPage = "docs/operating/metrics.md";

/** The table `errnoByCode` as it stands in the source. */
export function errorCodes(project: Project): ReadonlyMap<string, number> {
  const codes = new Map<string, number>();
  walk(project.parse(errorsSource).program, (node: SyntaxNode) => {
    if (node.type !== "VariableDeclarator" || nameOf(childOf(node, "id")) !== "errnoByCode") return;
    walk(node, (property) => {
      const name = property.type === "Property" ? nameOf(childOf(property, "key")) : null;
      if (name !== null) codes.set(name, Number(childOf(property, "value")?.["value"]));
    });
  });
  return codes;
}

/** Rows of the page: | `CODE` | errno | meaning and cause | cure |. */
function documentedCodes(text: string): ReadonlyMap<string, { line: number; errno: number; isFilled: boolean }> {
  const rows = new Map<string, { line: number; errno: number; isFilled: boolean }>();
  for (const [index, line] of text.split("\n").entries()) {
    const row = /^\| `([A-Z_]+)` \| (\d+)[^|]* \|(.*)\|(.*)\|$/.exec(line);
    if (row?.[1] !== undefined)
      rows.set(row[1], { line: index + 1, errno: Number(row[2]), isFilled: row[3]?.trim() !== "" && row[4]?.trim() !== "" });
  }
  return rows;
}

export function errorPageRule(project: Project): readonly Finding[] {
  if (!project.has(errorsSource)) return [];
  const codes = errorCodes(project);
  const rows = documentedCodes(project.text(errorsPage));
  const findings: Finding[] = [];
  for (const [code, errno] of codes) {
    const row = rows.get(code);
    if (row === undefined)
      findings.push({ path: errorsPage, line: null, message: `${code} (errno ${errno}) is not explained: add a row with cause and cure` });
    else if (row.errno !== errno)
      findings.push({ path: errorsPage, line: row.line, message: `${code} is errno ${errno} in the code, not ${row.errno}` });
    else if (!row.isFilled) findings.push({ path: errorsPage, line: row.line, message: `${code} lacks its cause or its cure` });
  }
  for (const [code, { line }] of rows)
    if (!codes.has(code)) findings.push({ path: errorsPage, line, message: `${code} is no code of ${errorsSource}` });
  return findings;
}

export function readmeRule(project: Project): readonly Finding[] {
  return project
    .matching(/^(packages\/[^/]+|native)\/package\.json$/)
    .map(({ path }) => join(dirname(path), "README.md"))
    .filter((path) => !project.has(path))
    .map((path) => ({ path, line: null, message: "every package has a README" }));
}

/** The anchors of a document's headings, as GitHub makes them. */
function anchorsOf(text: string): readonly string[] {
  const titles = text.replaceAll(/^ *```[^]*?^ *```/gm, "").match(/(?<=^#+ ).*/gm) ?? [];
  return titles.map((title) =>
    title
      .toLowerCase()
      .replaceAll(/[^\p{L}\d_ -]/gu, "")
      .replaceAll(" ", "-"),
  );
}

/** `target` is a file, or a folder that holds files. */
function leadsSomewhere(project: Project, target: string, anchor: string | undefined): boolean {
  if (anchor !== undefined && target.endsWith(".md")) return anchorsOf(project.text(target)).includes(anchor);
  return project.has(target) || project.paths.some((path) => path.startsWith(`${target.replace(/\/$/, "")}/`));
}

/** Relative links in Markdown point at files, folders and headings of the repository. */
export function linkRule(project: Project): readonly Finding[] {
  return project.matching(/\.md$/).flatMap(({ path, text }) =>
    [...text.matchAll(/(?<=\]\()[^)\s]+(?=\))/g)].flatMap(({ 0: link, index }) => {
      if (/^[a-z]+:/.test(link) || link === "LICENSE" || link.endsWith("/LICENSE")) return [];
      const [file = "", anchor] = link.split("#");
      const target = file === "" ? path : normalize(join(dirname(path), file));
      if (leadsSomewhere(project, target, anchor)) return [];
      return [{ path, line: project.lineOf(path, index), message: `the link to ${link} leads nowhere` }];
    }),
  );
}

/** A source has whole names, or one template `cfs_PREFIX_${…}` and rows that begin with endings. */
function metricsOf(text: string): readonly string[] {
  const prefix = /(?<=`)cfs_\w+(?=\$\{)/.exec(text)?.[0];
  if (prefix === undefined) return text.match(/(?<=")cfs_\w+(?=")/g) ?? [];
  return (text.match(/(?<=\[\s*")\w+(?=",)/g) ?? []).map((ending) => prefix + ending);
}

/** Whole names, and rows of the form | subject | `cfs_PREFIX_` | `ending`, `ending{label}` |. */
function documentedMetrics(text: string): readonly string[] {
  const joined = [...text.matchAll(/\| `(cfs\w*_)` \|(.*)/g)].flatMap(([, prefix = "", endings = ""]) =>
    (endings.match(/(?<= `)\w+/g) ?? []).map((ending) => prefix + ending),
  );
  return [...joined, ...(text.match(/(?<=`)cfs_\w*[a-z](?=`)/g) ?? [])];
}

export function metricsPageRule(project: Project): readonly Finding[] {
  const sources = project.matching(/^packages\/(?!testkit\/).*\.ts$/).filter(({ path }) => !isTestFile(path));
  const exported = new Set(sources.flatMap(({ text }) => metricsOf(text)));
  const listed = new Set(documentedMetrics(project.text(metricsPage)));
  return [
    ...[...exported].filter((name) => !listed.has(name)).map((name) => `${name} is not listed: add it to a row`),
    ...[...listed].filter((name) => !exported.has(name)).map((name) => `${name} is no metric of the code`),
  ].map((message) => ({ path: metricsPage, line: null, message }));
}

/** Comments name only documents that are in the repository. */
export function citationRule(project: Project): readonly Finding[] {
  const documents = project.paths.filter((path) => path.endsWith(".md"));
  return project
    .matching(/\.(tsx?|mjs|rs|c|h)$/)
    .flatMap(({ path, text }) =>
      text
        .split("\n")
        .flatMap((line, index) =>
          (/^\s*(?:\/\/|\/?\*)/.test(line) ? [...line.matchAll(/[\w./-]+\.md\b/g)] : []).flatMap(([name]) =>
            documents.some((document) => document === name || document.endsWith(`/${name}`))
              ? []
              : [{ path, line: index + 1, message: `${name} is not in the repository: say here what the reader needs` }],
          ),
        ),
    );
}
