/**
 * How long each page of the dashboard takes for a large cluster. test/bench/README.md says what is
 * simulated. It ends with 1 if a panel shows an error.
 *
 *     node --conditions=cfs-source test/dashboard/scale.bench.ts [--rack-down] [--nodes 200]
 *       [--drives 12] [--mounts 1000] [--shards 16] [--rounds 3] [--screenshots DIRECTORY]
 */
import { execFileSync } from "node:child_process";
import { parseArgs } from "node:util";
import { assert } from "@cfs/core";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { loadPage, menuOf } from "./page-costs.ts";
import type { PageCosts } from "./page-costs.ts";
import { simulateCluster } from "./simulated-cluster.ts";
import { serveSimulatedSite } from "./simulated-site.ts";

const { values } = parseArgs({
  options: {
    "rack-down": { type: "boolean", default: false },
    nodes: { type: "string", default: "200" },
    drives: { type: "string", default: "12" },
    mounts: { type: "string", default: "1000" },
    shards: { type: "string", default: "16" },
    rounds: { type: "string", default: "3" },
    screenshots: { type: "string" },
  },
});

function countOf(text: string): number {
  assert(/^[1-9]\d{0,4}$/.test(text), "the options are whole numbers from 1 to 99999");
  return Number(text);
}

const roundCount = countOf(values.rounds);
const scenario = {
  serverCount: countOf(values.nodes),
  driveCount: countOf(values.drives),
  mountCount: countOf(values.mounts),
  shardCount: countOf(values.shards),
  volumeCount: 100,
  isRackDown: values["rack-down"],
};
console.log(JSON.stringify(scenario));
const cluster = await simulateCluster(scenario);
// Playwright makes node:fs read the clock, which a simulation forbids.
const { chromium } = await import("playwright-core");
await buildDashboard();
await using site = await serveSimulatedSite(cluster);
await using browser = await chromium.launch({
  executablePath: execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim(),
  args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});
const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
// The sign-in happens on a page without panels, so the first round finds nothing prepared.
await page.goto(site.url.replace("#", "none#"));
const menu = await menuOf(page);
const loads = new Map<string, PageCosts[]>(menu.map(([title]) => [title, []]));
for (let round = 1; round <= roundCount; round++) {
  for (const [title, url] of menu) {
    loads.get(title)?.push(await loadPage(page, url));
    if (values.screenshots !== undefined && round === roundCount)
      await page.screenshot({ path: `${values.screenshots}/${title}.png`, fullPage: true });
  }
}
console.log("| page | ms in each round | elements | KiB of replies | slowest call at first |\n|---|---|---|---|---|");
for (const [title, all] of loads) {
  const { elementCount, replyBytes, slowestCall } = all[0] as PageCosts;
  console.log(
    `| ${title} | ${all.map(({ readyMs }) => readyMs.toFixed(0)).join(", ")} | ${elementCount} | ${replyBytes >> 10} | ${slowestCall} |`,
  );
}
const all = [...loads.values()].flat();
console.log(`slowest: ${Math.max(...all.map(({ readyMs }) => readyMs)).toFixed(0)} ms`);
console.log(`calls to other nodes: ${JSON.stringify(Object.fromEntries(site.callCounts))}`);
for (const failure of new Set(all.flatMap(({ failures }) => failures))) {
  console.error(`a panel has failed: ${failure}`);
  process.exitCode = 1;
}
