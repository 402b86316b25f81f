/** What the pages of the menu cost, each loaded anew, as the browser itself measures it. */
import type { Page } from "playwright-core";

export interface PageCosts {
  /** From the start of the navigation to the first frame in which no panel waits for an answer. */
  readonly readyMs: number;
  readonly elementCount: number;
  /** The first reply of each call, on the wire. */
  readonly replyBytes: number;
  readonly slowestCall: string;
  readonly failures: readonly string[];
}

/** The addresses by title. */
export async function menuOf(page: Page): Promise<[string, string][]> {
  const links = page.getByRole("navigation", { name: "Pages" }).locator("a:not([target])");
  await links.first().waitFor();
  return links.evaluateAll((all) => all.map((link): [string, string] => [link.textContent.trim(), (link as HTMLAnchorElement).href]));
}

export async function loadPage(page: Page, url: string): Promise<PageCosts> {
  await page.goto(url, { waitUntil: "commit" });
  return page.evaluate(async () => {
    const has = (selector: string): boolean => document.querySelector(selector) !== null;
    const frame = (): Promise<number> => new Promise(requestAnimationFrame);
    while (!has("main .panel") || has("main .loading")) await frame();
    await frame();
    const readyMs = performance.now();
    const all = (performance.getEntriesByType("resource") as PerformanceResourceTiming[]).filter(({ name }) => name.includes("/api/"));
    const calls = [...new Map(all.toReversed().map((call) => [call.name, call])).values()];
    const [slowest] = calls.toSorted((one, other) => other.duration - one.duration);
    const failures = [...document.querySelectorAll(".failure, .empty, .unknown")].filter(
      (one) => one.matches(".failure") || /has a defect|until the servers answer/.test(one.textContent),
    );
    return {
      readyMs,
      elementCount: document.querySelectorAll("*").length,
      replyBytes: calls.reduce((sum, { encodedBodySize }) => sum + encodedBodySize, 0),
      slowestCall: `${slowest?.name.split("/").at(-1)} ${slowest?.duration.toFixed(0)} ms`,
      failures: failures.map(({ textContent }) => textContent),
    };
  });
}
