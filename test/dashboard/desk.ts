/** An administrator with a browser and a terminal, at a cluster with certificates. */
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { shellWord } from "@cfs/core";
import { freePort, programArguments, run, TestNode, withNodes } from "@cfs/testkit";
import type { NodeCluster } from "@cfs/testkit";
import type { Browser, Page } from "playwright-core";
import { expect, onTestFinished, vi } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { expectAccessible, openBrowser, openTab } from "../insight/browser.ts";
import { RoleHolder } from "../trust/role-holder.ts";

export interface Desk {
  readonly cluster: NodeCluster;
  readonly first: TestNode;
  readonly browser: Browser;
  readonly page: Page;
  readonly troubles: readonly string[];
  /** Runs a line in bash, which must succeed. Another `home` is another machine. */
  readonly paste: (line: string, home?: string) => Promise<string>;
  /** What `cfs LINE --json` prints. */
  readonly cfs: <Result = unknown>(line: string, home?: string) => Promise<Result>;
}

export function visit(page: Page, name: string): Promise<void> {
  return page.getByRole("navigation").getByRole("link", { name, exact: true }).press("Enter");
}

/** Checks the page by axe. With CFS_SCREENSHOTS, that directory gets pictures of it. */
export async function inspect(page: Page, name: string): Promise<void> {
  await expectAccessible(page);
  const folder = process.env["CFS_SCREENSHOTS"];
  for (const width of [360, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    expect(await page.locator("dialog").evaluateAll((all) => all.some((one) => one.scrollWidth > one.clientWidth))).toBe(false);
    if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}-${width}.png`) });
  }
}

export async function holderOf({ cluster, first, paste }: Desk, grant: string): Promise<RoleHolder> {
  const token = (await paste(`cfs admin token create --client --grant ${grant} --server ${first.address}`)).trim();
  await mkdir(join(cluster.base, grant));
  await paste(`echo ${token} | cfs enrol --token -`, grant);
  return new RoleHolder(join(cluster.base, grant), first.address);
}

export async function withDesk(body: (desk: Desk) => Promise<void>): Promise<void> {
  await buildDashboard();
  const browser = await openBrowser();
  await withNodes({ nodes: 0 }, async (cluster) => {
    vi.stubEnv("HOME", cluster.base);
    onTestFinished(() => void vi.unstubAllEnvs());
    const first = new TestNode(cluster.base, 1, await freePort(), 2);
    cluster.nodes.push(first);
    await first.start(["init", "--shards", "1", "--http", "127.0.0.1:0"], cluster.environment);
    await expect.poll(() => readFile(first.logPath, "utf8"), { timeout: 60_000 }).toContain("this node serves");
    const program = [process.execPath, ...programArguments([])].map(shellWord).join(" ");
    const paste = async (line: string, home = ""): Promise<string> => {
      // A line without either would go to the default address, which is not this cluster.
      expect(line).toMatch(/ --server 127| --token -/);
      const env = { ...cluster.environment, HOME: join(cluster.base, home) };
      const { code, stdout, stderr } = await run("bash", ["-c", `cfs() { ${program} "$@"; }; ${line}`], { env, timeoutMs: 90_000 });
      expect(code, `${line}\n${stdout}${stderr}`).toBe(0);
      return stdout;
    };
    const cfs = async <Result>(line: string, home?: string): Promise<Result> =>
      JSON.parse(await paste(`cfs ${line} --json --server ${first.address}`, home)) as Result;
    const { page, troubles } = await openTab(browser, (await cfs<{ url: string }>("admin dashboard")).url);
    await body({ cluster, first, browser, page, troubles, paste, cfs });
  });
}
