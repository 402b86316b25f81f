/** The pages of the manual as a server reads them, without a cluster. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { kindOf, reasonCodes } from "../../packages/server/src/admin/reasons.ts";
import { readManualFile } from "../../packages/server/src/dashboard/manual-files.ts";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { manualFiles, renderPage } from "../../scripts/package/served-manual.ts";

const base = "http://127.0.0.1/dashboard/manual/";

beforeAll(async () => void (await buildDashboard()));

/** `links` are below the manual. */
async function brokenOf(links: readonly string[]): Promise<string[]> {
  const broken: string[] = [];
  for (const link of new Set(links)) {
    const [name = "", anchor] = link.split("#");
    const file = await readManualFile(name);
    if (file === undefined || (anchor !== undefined && !file.bytes.includes(` id="${anchor}"`))) broken.push(link);
  }
  return broken;
}

test("each link of each page leads to a file and its anchor", async () => {
  const urls = [...manualFiles()].flatMap(([name, content]) =>
    Array.from(String(content).matchAll(/ (?:href|src)="(?!https?:)([^"]*)"/g), ([, link = ""]) => new URL(link, base + name).href),
  );
  const links = urls.filter((url) => !/\/dashboard\/(icon.svg)?$/.test(url)).map((url) => url.replace(base, ""));
  expect(links.length).toBeGreaterThan(1_000);
  expect(await brokenOf(links)).toEqual([]);
});

test("each warning, and each page that the sources mention, is there", async () => {
  const sources = globSync(join(import.meta.dirname, "../../packages/*/src/**/*.{ts,tsx}"));
  const mentions = sources.flatMap((path) => readFileSync(path, "utf8").match(/(?<=docs\/)operating\/[\w-]+\.md(#[\w-]+)?/g) ?? []);
  const pages = [...mentions, ...reasonCodes.map((code) => `operating/${kindOf(code)?.page}`)];
  expect(mentions).toContain("operating/disasters.md");
  expect(await brokenOf(pages.map((page) => page.replace(".md", ".html")))).toEqual([]);
});

test("a name that leaves the folder, or that no page has, finds nothing", async () => {
  const names = ["../page/index.html", "%2e%2e/page/index.html", "/README.html", "operating", "none.html", `${"a".repeat(999)}.html`];
  expect(await brokenOf(names)).toEqual(names);
});

test("HTML in a page stays text, and equal headings get different anchors", () => {
  const html = renderPage("x.md", "# <b>A\n## B\n## B\n<b>c</b> [d](javascript:e) [f](../cfs)\n\n| g |\n|--:|\n| 1 |\n");
  expect(html).not.toMatch(/<b>|href="javascript|style=|>f<\/a>/);
  expect(html).toMatch(/id="b"[^]*id="b-1"/);
});
