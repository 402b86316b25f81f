/** Hosts, gateways, volumes and caches of a real cluster, in Chromium. Needs root and /dev/fuse. */
import { spawn } from "node:child_process";
import type { ChildProcessWithoutNullStreams as Child } from "node:child_process";
import { once } from "node:events";
import { chmod, readFile } from "node:fs/promises";
import { hostname, totalmem } from "node:os";
import { join } from "node:path";
import { ownVersion } from "@cfs/core";
import { freePort, programArguments } from "@cfs/testkit";
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Operator } from "../cluster/operator.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { whyNoSamba } from "../smb/site.ts";

const open = (page: Page, name: string): Promise<void> => page.getByRole("navigation").getByRole("link", { name, exact: true }).click();

function owned(stack: AsyncDisposableStack, child: Child): Child {
  const ended = once(child, "exit");
  stack.defer(async () => {
    child.kill("SIGCONT");
    child.kill("SIGTERM");
    await ended;
  });
  return child;
}

async function startGateway(stack: AsyncDisposableStack, operator: Operator, line: string): Promise<{ address: string; child: Child }> {
  const { base, environment } = operator.cluster;
  const address = `127.0.0.1:${await freePort()}`;
  const words = ["gateway", ...line.split(" "), "--listen", address, "--server", operator.node(1).address, "--json"];
  const child = owned(
    stack,
    spawn(process.execPath, programArguments(words), { env: { ...environment, CFS_SMB_RUN_DIR: join(base, "run") } }),
  );
  const errors = child.stderr.toArray();
  const failure = await Promise.race([once(child.stdout, "data").then(() => null), errors]);
  expect(failure?.join(""), line).toBeUndefined();
  return { address, child };
}

async function visitRanges(page: Page): Promise<void> {
  await page.getByRole("button", { name: "Week" }).click();
  await page.getByText(/Means over 30 ?m/).waitFor();
  await page.getByRole("button", { name: "Hour" }).click();
  await page.reload();
  expect(page.url()).toMatch(/\/dashboard\/\?range=hour$/);
  await page.getByText(/Means over 10.* each server$/).waitFor();
  await expectText(page, "Throughput", /Written\s+\d/);
}

async function visitVolume(page: Page, operator: Operator, address: string): Promise<void> {
  await open(page, "Volumes");
  await expectText(page, "Volumes", "There is no volume");
  await operator.must("volume create db --size 1G");
  await operator.must("volume snapshot db@monday");
  await using stack = new AsyncDisposableStack();
  const qemu = owned(stack, spawn("qemu-io", ["-f", "raw", `nbd://${address}/db`]));
  // Each answer brings the next write, so there is traffic for as long as the page needs.
  const write = (): void => void qemu.stdin.write("write 0 64k\n");
  qemu.stdin.on("error", () => undefined);
  qemu.stdout.on("data", (text) => String(text).includes("qemu-io>") && setTimeout(write, 100));
  await expectText(page, "Volumes", new RegExp(String.raw`db\s+in-use\s+1.00 GiB\s+64.0 KiB\s+1\s+${hostname()} \(${address}\)`));
  await expectAccessible(page);
  await open(page, "Gateways");
  await expectText(page, "All gateways", new RegExp(String.raw`${address}\s+db\s+connected\s+\S+\s+\S+\s+0 B\s+\S+ KiB`));
  expect(await operator.must("admin volume list")).toMatch(/db +- +in-use +1.00 GiB +64.0 KiB +1 /);
  await expectAccessible(page);
}

test.skipIf((whySkipped("the dashboard") ?? whyNoSamba()) !== null)("the dashboard shows what runs where", async () => {
  await buildDashboard();
  await Operator.with({ drives: 1 }, async (operator) => {
    const { base } = operator.cluster;
    await chmod(base, 0o755);
    await operator.write("team", 2);
    await using stack = new AsyncDisposableStack();
    const nbd = await startGateway(stack, operator, "nbd");
    const s3 = await startGateway(stack, operator, "s3 --root /<b>objects");
    const nfs = await startGateway(stack, operator, `nfs --name /home --no-portmapper --state ${base}/nfs`);
    const smb = await startGateway(stack, operator, `smb /team --state ${base}/smb`);
    const cached = await operator.cluster.mount("cached", operator.node(1), true);
    await readFile(join(cached.path, "team/large"));
    const { url } = JSON.parse(await operator.must("admin dashboard --json", operator.node(2))) as { url: string };
    const { page, troubles } = await openTab(await openBrowser(), url);
    await visitRanges(page);

    await open(page, "Mounts");
    await expectText(page, "Caches on local disks", /cached\s+works\s+\d+ %\s+\S+ \w+\s+2.\d+ MiB\s+2\d\d MiB/);

    await open(page, "Gateways");
    for (const [kind, { address }, serves] of [
      ["S3", s3, "buckets in /<b>objects"],
      ["NFS", nfs, "/home"],
      ["SMB", smb, "team"],
    ] as const)
      await expectText(
        page,
        "All gateways",
        new RegExp([`${kind} on ${hostname()}`, address, serves, "connected", ownVersion()].join(String.raw`\s+`)),
      );
    await visitVolume(page, operator, nbd.address);
    s3.child.kill("SIGSTOP");
    await open(page, "Volumes");
    await expectText(page, "Volumes", /db\s+available/);
    await open(page, "Gateways");
    await expectText(page, "All gateways", /Written\/s\s+S3 on[^]*(silent|away)[^]*NBD on/i);
    s3.child.kill("SIGCONT");
    expect(await operator.must("admin gateway list")).toMatch(new RegExp(`nfs +${hostname()} +${nfs.address} +/home .* connected +0 `));

    await open(page, "Hosts");
    await expectText(page, "All hosts", /servers 1, 2, 3 · 4 gateways · 2 mounts\s+up\s[^]*% of \d+ core[^]*% of \S+ .iB\s+\d+\.\d\d/);
    await expectText(page, "All hosts", /\d .iB\s+of \S+ .iB/);
    const host = { name: hostname(), versions: [ownVersion()], isStale: false, figures: { memoryBytes: totalmem() } };
    expect(JSON.parse(await operator.must("admin host list --json"))).toMatchObject({ hosts: [host] });
    await stack.disposeAsync();
    await operator.node(3).end("SIGKILL");
    await expectText(page, "All hosts", "server down");
    expect(await operator.must("admin host list")).toMatch(/ down +(1,2,)?3 /);
    await expectAccessible(page);
    expect(troubles).toEqual([]);
  });
});
