/** A visitor of the dashboard, in the Chromium of this machine. */
import { execFileSync } from "node:child_process";
import axe from "axe-core";
import { chromium } from "playwright-core";
import type { Browser, Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";

export interface Tab {
  readonly page: Page;
  /** Exceptions, dialogues, violations of the content policy, and requests that leave loopback. */
  readonly troubles: readonly string[];
}

export async function openBrowser(): Promise<Browser> {
  const browser = await chromium.launch({
    executablePath: execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim(),
    args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
  });
  onTestFinished(() => browser.close());
  return browser;
}

/** With cookies and storage of its own. */
export async function openTab(browser: Browser, url: string): Promise<Tab> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, ignoreHTTPSErrors: true, reducedMotion: "reduce" });
  context.setDefaultTimeout(60_000);
  const [page, troubles] = [await context.newPage(), [] as string[]];
  page.on("pageerror", (error) => troubles.push(String(error.stack)));
  page.on("dialog", (dialog) => troubles.push(`a dialogue: ${dialog.message()}`));
  page.on("console", (line) => {
    if (line.type() === "error" && !line.text().startsWith("Failed to load resource")) troubles.push(line.text());
  });
  page.on("request", (request) => {
    if (new URL(request.url()).hostname !== "127.0.0.1") troubles.push(`a request for ${request.url()}`);
  });
  await page.goto(url);
  return { page, troubles };
}

/** Waits until the panel with this title says so. */
export async function expectText(page: Page, title: string, text: string | RegExp): Promise<void> {
  const panel = page.getByRole("region", { name: title, exact: true });
  await expect.poll(async () => (await panel.allInnerTexts()).join(), { timeout: 60_000, interval: 250, message: title }).toMatch(text);
}

/** By the rules of axe: in light on a desk, and in dark on a phone, where nothing may stick out. */
export async function expectAccessible(page: Page): Promise<void> {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  for (const [colorScheme, width] of [
    ["dark", 360],
    ["light", 1280],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    const found = await page.evaluate(async () => {
      const { violations } = await (window as unknown as { axe: typeof axe }).axe.run({ resultTypes: ["violations"], preload: false });
      return violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`));
    });
    expect(found, `${page.url()} in ${colorScheme}`).toEqual([]);
    expect(await page.evaluate(() => document.documentElement.scrollWidth), page.url()).toBeLessThanOrEqual(width);
  }
}
