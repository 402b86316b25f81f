/** What the pages cost for a simulated cluster with a rack down, in counts. Needs Chromium. */
import type { ClientListReply } from "@cfs/api";
import { expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { whySkipped } from "../settings.ts";
import { loadPage, menuOf } from "./page-costs.ts";
import { simulateCluster } from "./simulated-cluster.ts";
import { serveSimulatedSite } from "./simulated-site.ts";

const scenario = { serverCount: 40, driveCount: 12, mountCount: 200, shardCount: 4, volumeCount: 30, isRackDown: true };

test.skipIf(whySkipped("the dashboard") !== null)("the pages of a large cluster are short, and share their questions", async () => {
  const cluster = await simulateCluster(scenario);
  // Playwright makes node:fs read the clock, which a simulation forbids.
  const { expectAccessible, expectText, openBrowser, openTab } = await import("../insight/browser.ts");
  await buildDashboard();
  await using site = await serveSimulatedSite(cluster);
  const beganMs = performance.now();
  const { page, troubles } = await openTab(await openBrowser(), site.url);
  const menu = new Map(await menuOf(page));
  const visit = async (title: string): Promise<void> => {
    const { elementCount, replyBytes, failures } = await loadPage(page, menu.get(title) ?? "");
    expect(failures, title).toEqual([]);
    expect(elementCount, title).toBeLessThan(1_500);
    expect(replyBytes, title).toBeLessThan(100 << 10);
  };
  const next = (list: string): Promise<void> =>
    page
      .getByRole("group", { name: `Pages: ${list}` })
      .getByText("Next")
      .press("Enter");
  for (const title of ["Overview", "Space", "Files", "Mounts"]) await visit(title);
  const turned = page.waitForResponse(
    (reply) => reply.url().endsWith("/clientList") && /"after":"[^"]/.test(reply.request().postData() ?? ""),
  );
  await next("Mounts and gateways");
  expect(((await (await turned).json()) as ClientListReply).clients).toHaveLength(10);
  await expectText(page, "Who is connected", "11 to 20 of 200");
  await page.getByRole("button", { name: "Evictions" }).press("Enter");
  await expectText(page, "Caches on local disks", /\b196\s[^]*\b160\s+1 to 10 of 50/);

  await visit("Servers");
  const cards = page.getByRole("article");
  expect((await cards.allInnerTexts()).map((text) => text.includes("down"))).toEqual(Array.from({ length: 24 }, (_, at) => at < 4));
  await next("Servers");
  await expect.poll(() => cards.count()).toBe(16);
  await cards.first().getByText("12 drives").click();
  await cards.first().getByText("/srv/cfs/drive-12").waitFor();
  await expectAccessible(page);

  await visit("Hosts");
  expect(await page.getByRole("row").nth(1).innerText()).toContain("server down");
  await next("Hosts");
  await expectText(page, "All hosts", "26 to ");
  await page.getByRole("searchbox").fill("DOWN server");
  await expect.poll(() => page.getByRole("row").count()).toBe(5);

  await visit("Volumes");
  await next("List of volumes");
  await expectText(page, "Volumes", /vm-25[^]*vm-29[^]*26 to 30 of 30/);
  await page.getByLabel("Filter: List of volumes").fill("vm-7");
  await expectText(page, "Volumes", /Actions\s+vm-7\s+(available|in-use)\s+32.0 GiB/i);

  // A slow machine has more rounds, so the bound is a rate.
  const roundCount = 1 + Math.floor((performance.now() - beganMs) / 10_000);
  for (const [name, nodeCount] of Object.entries({ measure: 35, Traffic: 35, waits: 3, workerReports: 3 }))
    expect(site.callCounts.get(name), name).toBeLessThanOrEqual(roundCount * nodeCount);
  expect(troubles).toEqual([]);
});
