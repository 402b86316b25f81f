/** Codes in df, the commands, the metrics and the dashboard. Needs root, FUSE and Chromium. */
import { statfs } from "node:fs/promises";
import type { SpaceReply, StorageReport } from "@cfs/api";
import type { ClusterPlan } from "@cfs/server";
import { expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "./browser.ts";

const patiently = { timeout: 60_000, interval: 1_000 };

test.skipIf(whySkipped("codes and space") !== null)("all views agree on wide data and copies, which leave the verdict ok", async () => {
  await buildDashboard();
  await Operator.with({ nodes: 1, drives: 11 }, async (operator) => {
    const storage = async () => (JSON.parse(await operator.must("admin space --json")) as SpaceReply).storage as StorageReport;
    const [{ writableBytes, restingCode }, { bavail, bsize }] = [await storage(), await statfs(operator.mount.path)];
    expect((bavail * bsize) / writableBytes).toBeCloseTo(1.5 / 1.25, 1);
    const planned = JSON.parse((await operator.cluster.cfsMust(["admin", "plan", "--drives", "11x1T", "--json"])).stdout) as ClusterPlan;
    expect([restingCode, planned.classes[0].data.code]).toEqual(["8+2", "8+2"]);

    await operator.write("wide", 8);
    await operator.write("scratch", 2);
    await operator.settled();
    // Only the start of a stream is narrow.
    expect(await operator.must("info /wide/large")).toMatch(
      /codes +4\+2 on \w+: (\S+ \w+) stored[^]*at rest +8\+2\n *to move +\1 when they have rested/,
    );
    await operator.must("policy set /scratch redundancy=copies:2");
    await operator.must("policy set / redundancy=auto redundancy.after=1s");
    await expect.poll(async () => (await storage()).codes.map(({ code }) => code), patiently).toEqual(["8+2", "copies:2"]);
    await operator.settled();

    expect(await operator.must("admin space")).toMatch(/8\+2 +\w+ +8.03 MiB +10.\d MiB +1.2\d +2 drives[^]*may fail now: 1 drive/);
    expect(await operator.must("admin status")).toMatch(/ok[^]*new data is stored 4\+2, and at rest 8\+2/);
    expect(await operator.must("info /scratch/large")).toMatch(/copies:2.*: 2.00 MiB stored, 4.0[1-9] MiB raw/);
    const metric = /^cfs_code_stored_bytes\{code="8\+2",class="\w*"\} (\d+)$/m.exec(await operator.metrics(operator.node(1)));
    expect(Number(metric?.[1])).toBe((await storage()).codes[0]?.storedBytes);

    const { url } = JSON.parse(await operator.must("admin dashboard --json")) as { url: string };
    const { page, troubles } = await openTab(await openBrowser(), url);
    await page.getByRole("navigation").getByRole("link", { name: "Space", exact: true }).click();
    await expectText(page, "Codes and classes", /8\+2\s+\w+\s+8.03 MiB[^]*copies:2/);
    await expectAccessible(page);
    expect(troubles).toEqual([]);
  });
});
