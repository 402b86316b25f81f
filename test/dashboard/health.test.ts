/** Pages and commands agree on figures and warnings. Needs root, /dev/fuse and Chromium. */
import { randomBytes } from "node:crypto";
import { mkdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { driveRows, usedRows } from "@cfs/api";
import type { SpaceReply } from "@cfs/api";
import { formatBytes } from "@cfs/core";
import { run } from "@cfs/testkit";
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Operator } from "../cluster/operator.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";

const patiently = { timeout: 60_000, interval: 1_000 };
const open = (page: Page, name: string): Promise<void> => page.getByRole("navigation").getByRole("link", { name, exact: true }).click();
const sumOf = (rows: readonly { readonly bytes: number }[]): number => rows.reduce((sum, { bytes }) => sum + bytes, 0);

async function fill(operator: Operator): Promise<void> {
  const at = (path: string): string => join(operator.mount.path, path);
  await operator.write("kept", 8);
  await run("fallocate", ["--length", "2M", at("kept/promised")], { timeoutMs: 60_000 });
  for (const [name, mebibytes] of Object.entries({ trashed: 20, frozen: 4 })) {
    const blocks = Array.from({ length: mebibytes * 256 }, () => Buffer.concat([randomBytes(512)], 4096));
    await mkdir(at(name));
    await writeFile(at(`${name}/file`), Buffer.concat(blocks), { flush: true });
  }
  await operator.must("policy set /trashed trash=1d compress=zstd");
  await operator.must("admin snapshot create /frozen --name monday");
  for (const name of ["trashed", "frozen"]) await rm(at(`${name}/file`));
  await operator.settled(({ trash }) => trash?.entryCount === 1);
  await expect.poll(() => operator.must("admin snapshot list"), patiently).toContain("hold 4.00 MiB");
}

async function compareFigures(operator: Operator, page: Page): Promise<void> {
  const space = JSON.parse(await operator.must("admin space --json")) as SpaceReply;
  const usedBytes = space.samples.at(-1)?.usedBytes ?? 0;
  expect([sumOf(driveRows(space)), sumOf(usedRows(space))]).toEqual([space.totalBytes, usedBytes]);
  const used = new RegExp(`${formatBytes(usedBytes)}\\s+used,\\s+space for`);
  const stored = new RegExp(`stored\\s+${formatBytes(usedBytes - (2 << 20))}`);
  const trash = new RegExp(`at most\\s+${formatBytes(space.fileData?.trashBytes ?? 0)}`);
  const snapshots = /about 4.00 MiB/;
  for (const [line, figures] of Object.entries({
    status: [used],
    "admin status": [used, trash, snapshots],
    "admin status --long": [used, stored, trash, snapshots],
    "admin space": [used, stored, trash, snapshots],
    "admin trash show": [trash],
  })) {
    const { stdout } = await operator.cfs(line);
    for (const figure of figures) expect(stdout, line).toMatch(figure);
  }
  // Other programs fill the disk meanwhile, so each look asks the command again.
  const shares = async (line: string): Promise<number> => {
    const texts = [(await operator.cfs(line)).stdout, await page.locator("main").innerText()];
    return new Set(texts.flatMap((text) => text.match(/\d+ % full/g) ?? text)).size;
  };
  await expectText(page, "Space", used);
  await expect.poll(() => shares("admin space"), patiently).toBe(1);
  await open(page, "Space");
  await expectText(page, "Trend", used);
  await expectText(page, "Trend", "2.00 MiB promised");
  for (const figure of [stored, trash, snapshots]) await expectText(page, "Where each byte is", figure);
  await expectText(page, "Data reduction", /Before reduction\s+about/);
  await expect.poll(() => shares("admin status"), patiently).toBe(1);
  await expectAccessible(page);
  await open(page, "Servers");
  // "Full" is the figure of df. A disk can hold other things too.
  await expect.poll(() => page.locator("main").innerText(), patiently).toMatch(/disk of .*, \d+ % used/);
  expect(await page.locator("main").innerText()).not.toContain("% full");
  await open(page, "Snapshots");
  await expectText(page, "Trash", trash);
  await expectText(page, "All snapshots", "4.00 MiB");
}

async function readManual(page: Page): Promise<void> {
  await page.getByRole("button", { name: "Light or dark" }).click();
  await open(page, "Manual");
  await page.getByRole("heading", { name: "The manual of cfs" }).waitFor();
  expect(await page.evaluate(() => document.documentElement.style.colorScheme)).toBe("dark");
  await page.evaluate(() => localStorage.removeItem("cfs-theme"));
  await expectAccessible(page);
  await page.getByRole("link", { name: "First steps" }).first().click();
  await page.waitForURL("**/first-steps.html");
  await expectAccessible(page);
  await open(page, "Dashboard");
}

/** The page and the commands show just these. A loaded machine may add its own warning. */
async function expectWarnings(operator: Operator, page: Page, ...patterns: readonly RegExp[]): Promise<void> {
  const wanted = patterns.map((pattern): unknown => expect.stringMatching(pattern));
  const printed = async (line: string): Promise<string[]> => {
    const { stdout } = await operator.cfs(line, operator.node(1));
    return stdout.slice(stdout.search(/^server /m)).match(/^ {2}! .*(\n {4}.*)*/gm) ?? [];
  };
  const onPage = (): Promise<string[]> => page.locator(".reasons > li:not(.note)").allInnerTexts();
  for (const look of [onPage, () => printed("admin status"), () => printed("status")])
    await expect.poll(async () => (await look()).filter((text) => !text.includes("overloaded")), patiently).toEqual(wanted);
}

async function followWarning(page: Page, name: string): Promise<Page> {
  const [manual] = await Promise.all([page.context().waitForEvent("page"), page.getByRole("link", { name }).first().click()]);
  await manual.waitForLoadState();
  return manual;
}

test.skipIf(whySkipped("figures and warnings") !== null)("one thing has one figure, and one cause one warning", async () => {
  await buildDashboard();
  await Operator.with({ nodes: 3, drives: 2 }, async (operator) => {
    await fill(operator);
    const { url } = JSON.parse(await operator.must("admin dashboard --json", operator.node(1))) as { url: string };
    const { page, troubles } = await openTab(await openBrowser(), url);
    await compareFigures(operator, page);
    await readManual(page);

    await operator.must("admin maintenance start 3");
    await operator.node(3).end("SIGKILL");
    await expectWarnings(operator, page, /server 3 is down and in maintenance[^]*lack redundancy/i);
    await operator.must("admin maintenance stop 3");
    await expectWarnings(operator, page, /server 3 .* is down[^]*lack redundancy[^]*another server is lost[^]*node list/i);
    await expectAccessible(page);
    const manual = await followWarning(page, "Read more in the manual");
    expect(await manual.locator(":target").innerText()).toBe("A server is down");
    await expectAccessible(manual);
    await manual.setViewportSize({ width: 360, height: 800 });
    await manual.emulateMedia({ colorScheme: "dark" });
    await manual.evaluate(() => scrollTo(0, 0));
    await manual.close();

    await rm(operator.node(1).data[1] ?? "", { recursive: true, maxRetries: 10 });
    await expectWarnings(operator, page, /server 3 .* is down[^]*cannot be read/i, /n1d2.* is failed[^]*keep this disk[^]*drive locate/i);
    expect(await page.locator(".reasons > li.critical").count()).toBe(1);

    await operator.node(2).end("SIGKILL");
    await page.locator(".health .critical", { hasText: "No server serves" }).waitFor();
    const disasters = await followWarning(page, "docs/operating/disasters.md");
    expect(await disasters.locator("article h1").count()).toBe(1);
    await disasters.close();
    await Promise.all([2, 3].map((number) => operator.cluster.restart(operator.node(number))));
    await expectWarnings(operator, page, /n1d2.* is failed[^]*drive replace/);
    expect(troubles).toEqual([]);
  });
});
