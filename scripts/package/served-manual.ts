/**
 * Renders docs/ into the pages that a server gives out below /dashboard/manual/.
 *
 * They are documents of their own, because the content policy lets no script insert HTML, and the
 * dashboard takes the fragment of its address for a secret. HTML in the Markdown is shown as text.
 */
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import markdownIt from "markdown-it";
import { root } from "./tools.ts";

const base = "/dashboard/manual/";
const markdown = markdownIt({ html: false });
const { escapeHtml } = markdown.utils;
type Token = ReturnType<typeof markdown.parse>[number];

interface Heading {
  readonly tag: string;
  readonly id: string;
  readonly title: string;
}

/** The choice of packages/dashboard/src/theme.tsx. */
const themeScript = 'document.documentElement.style.colorScheme = localStorage.getItem("cfs-theme") ?? "";\n';

const nameOf = (path: string): string => path.replace(/\.md(?=#|$)/, ".html");

/** Gives each heading the anchor that GitHub gives it. */
function markHeadings(tokens: readonly Token[]): Heading[] {
  const counts = new Map<string, number>();
  return tokens.flatMap((token, at) => {
    if (token.type !== "heading_open") return [];
    const title = (tokens[at + 1]?.children ?? []).map(({ content }) => content).join("");
    const words = title.toLowerCase().replaceAll(/[^\p{L}\d_ -]/gu, "");
    const anchor = words.replaceAll(" ", "-");
    const count = counts.get(anchor) ?? 0;
    counts.set(anchor, count + 1);
    const id = count === 0 ? anchor : `${anchor}-${count}`;
    token.attrSet("id", id);
    return { tag: token.tag, id, title };
  });
}

function fixLinks(tokens: readonly Token[], path: string): void {
  let tag = "a";
  for (const token of tokens) {
    if (token.type === "link_close") token.tag = tag;
    if (token.type !== "link_open") continue;
    tag = "a";
    const link = String(token.attrGet("href"));
    if (/^([a-z]+:|#)/.test(link)) continue;
    const target = join("docs", dirname(path), link);
    if (target.startsWith("docs/")) {
      token.attrSet("href", base + nameOf(target.slice("docs/".length).replace(/\/$/, "/README.md")));
      continue;
    }
    // A server does not have the sources.
    tag = "span";
    token.tag = tag;
    token.attrs = [["title", `In the sources of cfs: ${target}`]];
  }
}

/** The content policy forbids the attribute "style", and a keyboard must reach what scrolls. */
function withPlainBlocks(html: string): string {
  return html
    .replaceAll(/(?<=<t[hd]) style="text-align:(\w+)"/g, ' class="$1"')
    .replaceAll(/<th( class="\w+")?><\/th>/g, "<td></td>")
    .replaceAll("<pre>", '<pre tabindex="0">')
    .replaceAll("<table>", '<div class="scroll" tabindex="0"><table>')
    .replaceAll("</table>", "</table></div>");
}

/** `path` is below docs/. */
export function renderPage(path: string, text: string): string {
  const tokens = markdown.parse(text, {});
  const headings = markHeadings(tokens);
  for (const { children } of tokens) fixLinks(children ?? [], path);
  const sections = headings.filter(({ tag }) => tag === "h2").map(({ id, title }) => `<a href="#${id}">${escapeHtml(title)}</a>`);
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${escapeHtml(headings[0]?.title ?? path)} · cfs</title>
<link rel="icon" href="/dashboard/icon.svg">
<link rel="stylesheet" href="${base}manual.css">
<script src="${base}theme.js"></script>
</head>
<body class="frame">
<header class="side">
<div class="brand"><img src="/dashboard/icon.svg" alt="" width="28" height="28"> cfs manual</div>
<nav aria-label="Manual">
<a href="/dashboard/">Dashboard</a>
<a href="${base}README.html"${path === "README.md" ? ' aria-current="page"' : ""}>All pages</a>
</nav>
${sections.length === 0 ? "" : `<nav class="sections" aria-label="On this page">${sections.join("\n")}</nav>`}
</header>
<main><article>
${withPlainBlocks(markdown.renderer.render(tokens, markdown.options, {}))}</article></main>
</body>
</html>
`;
}

/** By their path below /dashboard/manual/. */
export function manualFiles(): Map<string, string | Buffer> {
  const sheets = ["styles/1-base.css", "styles/2-frame.css", "manual.css"];
  const files = new Map<string, string | Buffer>([
    ["manual.css", sheets.map((path) => readFileSync(join(root, "packages/dashboard/src", path), "utf8")).join("\n")],
    ["theme.js", themeScript],
  ]);
  for (const path of readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" })) {
    if (path.endsWith(".png")) files.set(path, readFileSync(join(root, "docs", path)));
    if (path.endsWith(".md")) files.set(nameOf(path), renderPage(path, readFileSync(join(root, "docs", path), "utf8")));
  }
  return files;
}
