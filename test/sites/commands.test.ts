/**
 * Needs root and /dev/fuse. Two servers without certificates and a conduit: what an administrator
 * types, and what commands, metrics, webhooks and the dashboard tell him.
 */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { chown, mkdir, readdir, readFile, stat, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import type { SiteConflictListReply, SiteStatusReply } from "@cfs/api";
import { runCli } from "@cfs/cli";
import { freePort, programArguments, withNodes } from "@cfs/testkit";
import type { NodeCluster } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Dialog } from "../dashboard/dialog.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";

const patience = { timeout: 90_000, interval: 200 };
const name = "<b>plan\u001B é";
const shownPath = String.raw`/projects/<b>plan\x1b é`;

class Place {
  readonly cluster: NodeCluster;
  readonly mount: string;

  constructor(cluster: NodeCluster, mount: string) {
    this.cluster = cluster;
    this.mount = mount;
  }

  /** The exit code and the output of `cfs admin LINE`. A process for each would take a minute. */
  async says(line: string): Promise<string> {
    let output = "";
    const terminal = { write: (piece: string) => void (output += piece), isTerminal: false, columns: 100 };
    const parts = {
      stdout: terminal,
      stderr: terminal,
      env: {},
      signal: AbortSignal.timeout(patience.timeout),
      nowMs: () => performance.now(),
    };
    const code = await runCli(["admin", ...line.split(" "), "--server", this.cluster.nodes[0]?.address ?? ""], parts);
    return `${code} ${output}`;
  }

  async must<Result>(line: string): Promise<Result> {
    const said = await this.says(`${line} --json`);
    if (!said.startsWith("0 ")) throw new Error(`cfs admin ${line} has ended with ${said}`);
    return JSON.parse(said.slice(2)) as Result;
  }

  write(file: string, content: string): Promise<void> {
    return writeFile(`${this.mount}/projects/${file}`, content, { flush: true });
  }
}

async function expectFile({ mount }: Place, file: string, content: string): Promise<void> {
  await expect.poll(() => readFile(`${mount}/projects/${file}`, "utf8"), patience).toBe(content);
}

async function pair(one: Place, other: Place): Promise<void> {
  const words = programArguments(["conduit", "--listen", "127.0.0.1:0", "--json"]);
  const conduit = spawn(process.execPath, words, { env: one.cluster.environment, stdio: ["ignore", "pipe", "inherit"] });
  const greeting = await once(conduit.stdout, "data", { signal: AbortSignal.timeout(patience.timeout) });
  const { address } = JSON.parse(String(greeting)) as { address: string };
  await Promise.all([mkdir(`${one.mount}/projects/inner`, { recursive: true }), mkdir(`${other.mount}/used/x`, { recursive: true })]);
  await one.write(name, "first");
  await chown(`${one.mount}/projects/${name}`, 1000, 100);
  const { token } = await one.must<{ token: string }>(`site token /projects --conduit ${address}`);
  expect(await one.says("site token /projects/inner")).toMatch(/^1 .*\/projects is shared already/);
  expect(await other.says(`site add /used --token ${token}`)).toMatch(/^1 .*\/used is not empty[^]*--merge/);
  expect(await other.says(`site add /new --token ${token.slice(0, -9)}`)).toMatch(/^1 .*a part of the token is missing/);
  expect(await readdir(other.mount)).toEqual(["used"]);
  await other.must(`site add /projects --token ${token} --map-user 1000:2000`);
  await expectFile(other, name, "first");
  await expect.poll(() => stat(`${other.mount}/projects/${name}`), patience).toMatchObject({ uid: 2000, gid: 100 });
  const events = await other.says("events");
  expect([events.includes("begun to replicate"), events.includes("cfs-site-"), events.includes("snapshot")]).toEqual([true, false, false]);
}

async function visitDashboard(one: Place): Promise<void> {
  const { page, troubles } = await openTab(await openBrowser(), (await one.must<{ url: string }>("dashboard")).url);
  await page.getByRole("navigation").getByRole("link", { name: "Sites" }).click();
  await expectText(page, "Shared directories", /\/projects\s+synced[^]*has 1 conflict/);
  await expectText(page, "Conflicts", shownPath);
  await expectText(page, "Conflicts", "“mine” is the version of this site");
  await expectAccessible(page);
  const [found] = (await one.must<SiteConflictListReply>("site conflicts")).conflicts;
  const dialog = await Dialog.open(page, /^Resolve the conflict/);
  await dialog.box.getByLabel("Version to keep").selectOption("mine");
  await dialog.says(`takes the place of ${shownPath}`);
  const line = `site conflicts resolve ${found?.id} --keep mine`;
  expect(await dialog.command()).toContain(`cfs admin ${line} --server`);
  await dialog.confirm(shownPath.slice("/projects/".length));
  await dialog.finish("stays, on both sites");
  expect(await one.says(line)).toMatch(/^1 .*no conflict/);
  expect(troubles).toEqual([]);
  await page.close();
}

async function conflict(one: Place, other: Place, http: string): Promise<void> {
  const [events, port] = [[] as unknown[], await freePort()];
  const receiver = createServer((request, response) => {
    const take = (body: string): unknown => response.end(String(events.push(...(JSON.parse(body) as { events: unknown[] }).events)));
    text(request).then(take, () => response.destroy());
  });
  // A polite close would wait for the connections of a server that still runs.
  onTestFinished(() => receiver.close().closeAllConnections());
  await once(receiver.listen(port, "127.0.0.1"), "listening");
  await one.must(`webhook add alarm http://127.0.0.1:${port}/ --path /projects`);
  await one.must("site pause");
  await one.write(name, "earlier");
  await other.write(name, "later");
  await expect.poll(() => other.says("site status"), patience).toMatch(/^0 \/projects: paused \(the other site is paused/);
  await one.must("site resume");
  await expectFile(one, name, "later");
  await expect
    .poll(() => events, patience)
    .toContainEqual(expect.objectContaining({ kind: "conflict", path: shownPath, winner: "theirs" }));
  await expect
    .poll(async () => (await fetch(`http://${http}/metrics`)).text(), patience)
    .toMatch(/^cfs_site_conflicts\{path="hidden-\w+"\} 1$/m);
  expect(await one.says("status")).toContain("/projects has 1 conflict");
  await visitDashboard(one);
  await expectFile(other, name, "earlier");
  await expect.poll(() => other.says("site conflicts"), patience).toBe("0 there are no conflicts\n");
}

async function quota(one: Place, other: Place): Promise<void> {
  const large = randomBytes(1 << 20).toString("hex");
  await other.must("quota set --path /projects --bytes 1M");
  await one.write("large", large);
  await expect.poll(() => one.says("site status"), patience).toMatch(/^3 \/projects: stuck[^]*on the other site: QUOTA/);
  await other.must("quota set --path /projects --bytes 1G");
  await expectFile(other, "large", large);
  await expect.poll(() => one.says("site verify"), patience).toMatch(/^0 .*the sites are equal/);
}

async function rotate(one: Place, other: Place): Promise<void> {
  const since = (): Promise<number[]> =>
    Promise.all([one, other].map(async (place) => (await place.must<SiteStatusReply>("site status")).sites[0]?.keySinceMs ?? 0));
  const before = await since();
  expect(await other.says("site rotate")).toBe("0 both sites of /projects have new keys\n");
  expect((await since()).map((ms, index) => ms > (before[index] as number))).toEqual([true, true]);
  process.kill((await one.must<SiteStatusReply>("site status")).pid, "SIGKILL");
  await one.write("behind", "new keys");
  await expectFile(other, "behind", "new keys");
}

async function part(one: Place, other: Place): Promise<void> {
  await one.must("site remove");
  await expect.poll(() => other.says("site status"), patience).toMatch(/^3 [^]*the other site has removed the pair/);
  await other.must("site remove");
  await expect.poll(() => one.must<SiteStatusReply>("site status"), patience).toEqual({ sites: [], pid: 0 });
  expect(await other.must("snapshot list")).toMatchObject({ snapshots: [] });
}

test.skipIf(whySkipped("two sites") !== null)("a pair from its token to its end", { timeout: 600_000 }, async () => {
  await buildDashboard();
  const http = `127.0.0.1:${await freePort()}`;
  await withNodes({ nodes: 1, serverFlags: ["--http", http] }, (first) =>
    withNodes({ nodes: 1 }, async (second) => {
      const placeOf = async (cluster: NodeCluster): Promise<Place> => new Place(cluster, (await cluster.mount()).path);
      const [one, other] = await Promise.all([placeOf(first), placeOf(second)]);
      for (const step of [pair, conflict, quota, rotate, part]) await step(one, other, http);
      expect(await readFile(`${other.mount}/projects/${name}`, "utf8")).toBe("earlier");
    }),
  );
});
