/** The dashboard of real servers, in Chromium. Needs root and /dev/fuse. */
import { chown, mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connectGateway } from "@cfs/client";
import { rootInode, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { addressOf } from "@cfs/rpc";
import { freePort, programArguments, run, TestNode, withNodes } from "@cfs/testkit";
import type { Page } from "playwright-core";
import { beforeAll, describe, expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "./browser.ts";

const hostile = `<img src=x onerror=alert(1)>"'&?#%\u202e\n`;
const hostileShown = String.raw`<img src=x onerror=alert(1)>"'&?#%\u202e\n`;

const urlOf = (json: string): string => (JSON.parse(json) as { url: string }).url;
const open = (page: Page, name: string): Promise<void> => page.getByRole("navigation").getByRole("link", { name, exact: true }).click();
const expectHeading = (page: Page, name: string): Promise<void> => page.getByRole("heading", { name, exact: true }).waitFor();

async function visitUsage(page: Page): Promise<void> {
  await page.getByRole("link", { name: "Who has filled it?" }).click();
  await expectText(page, "Who has filled it", /uid 54321\s+1\s+8.00 MiB[^]*root \(0\)/);
  await expectText(page, "Age of the data", /Up to 1 day\s+3\s/);
  await page.getByLabel("SQL", { exact: true }).fill("SELECT name, '<b>é' AS \"<i>\" FROM files WHERE uid = 54321");
  await page.keyboard.press("Control+Enter");
  await expectText(page, "Ask in SQL", `${hostileShown}\t<b>é`);
  await expectAccessible(page);
  await page.getByRole("link", { name: hostileShown }).press("Enter");
  await expectText(page, "Directories", /8.00 MiB\s+in 1 file/);
  await page.getByLabel("SQL", { exact: true }).fill("SELECT nothing_here FROM files");
  await page.getByRole("button", { name: "Run" }).click();
  await expect(page.getByRole("alert").innerText()).resolves.toContain("nothing_here");
  await page.getByRole("link", { name: "All files" }).click();
  await page.getByRole("link", { name: /^small/ }).click();
  await expectText(page, "Directories", "home/alice");
}

async function visitTeams(page: Page): Promise<void> {
  for (const [name, panels] of [
    [
      "Space",
      {
        "Data reduction": /Saved by dedupe|not counted yet/,
        "Fullest quotas": /\/team[^]*10.0 GiB/,
        "Cache directories": /\/kv[^]*2.00 GiB/,
      },
    ],
    [
      "Access",
      {
        Tenants: /a\s+\/team\s+0\s+500 MiB\/s/,
        "Rate limits": /tenant a[^]*500 MiB/,
        "Access keys of the S3 API": /CFS\w{17}\s+backup\s+1000\s+read/,
      },
    ],
    ["Servers", { Encryption: /2\s+of 2 drives encrypted[^]*[\da-f]{16}/ }],
    ["Snapshots", { Retention: /0 locked files/ }],
    ["Policies", { "Settings of directories": /\/kv\s[^/]*cache.size\s+2G[^]*\/records\s+compress\s+zstd[^/]*retention\s+\d/ }],
  ] as const) {
    await open(page, name);
    for (const [title, text] of Object.entries(panels)) await expectText(page, title, text);
    await expectAccessible(page);
  }
}

/** A legal hold keeps the discard under way for as long as the test needs. */
async function visitIssuersAndDiscards(page: Page, admin: (line: string) => Promise<string>): Promise<void> {
  await open(page, "Access");
  await expectText(page, "Trusted issuers", "No machine comes in");
  await admin("issuer set k8s --url https://127.0.0.1:1 --audience <b>cfs");
  const lines = ["issuer allow k8s team-a:* --tenant a", "issuer deny k8s team-a:<i>guest", "retention hold /<b>old/held"];
  await Promise.all(lines.map(admin));
  await admin("discard /<b>old --yes");
  await page.reload();
  await expectText(page, "Trusted issuers", /k8s\s+https:\/\/127.0.0.1:1\s+<b>cfs\s+by discovery/);
  await expectText(page, "Trusted issuers", /k8s\s+team-a:\*\s.*tenant:a\b.*\s0/);
  await expectText(page, "Trusted issuers", /team-a:<i>guest\s+denied/);
  await expectAccessible(page);
  await open(page, "Space");
  await expectText(page, "Discarded directories", /Names visited\s+\d\s+1\s+[1-9][^]*-<b>old still has 1 file that retention/);
  await expectAccessible(page);
  const [, place] = /directory (\S+) still/.exec(await page.getByRole("region", { name: "Discarded directories" }).innerText()) ?? [];
  await admin(`retention release ${place}/held`);
  await expectText(page, "Discarded directories", "No directory is being deleted");
}

/** `admin` runs a line of cfs admin. */
async function setUpTeams(node: TestNode, home: string, admin: (line: string) => Promise<string>): Promise<void> {
  await expect.poll(() => readFile(node.logPath, "utf8"), { timeout: 60_000 }).toContain("this node serves");
  const connected = await connectGateway(silentLogger, { server: addressOf(node.address), home, name: "test" });
  try {
    const caller = { uid: 0, gid: 0, pid: 0, groups: null };
    const directory = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
    for (const name of ["team", "records", "kv"]) await connected.vfs.makeNode(rootInode, name as Name, directory, caller);
    const { attributes } = await connected.vfs.makeNode(rootInode, "<b>old" as Name, directory, caller);
    await connected.vfs.makeNode(attributes.ino, "held" as Name, { ...directory, kind: "file" }, caller);
  } finally {
    await connected.close();
  }
  const lines = [
    "tenant create a --path /team --rate 500M --ops 20000",
    "quota set --path /team --bytes 10G --inodes 1000",
    "key create --user 1000 --name backup --read-only",
    "retention set /records --for 7y",
    "reduce set /records --compress zstd",
    "cache set /kv --ttl 1h --size 2G",
  ];
  await Promise.all(lines.map(admin));
}

describe.skipIf(whySkipped("the dashboard") !== null)("the dashboard", () => {
  beforeAll(async () => void (await buildDashboard()));

  test("shows who has filled the cluster and which server is down, also when its own one dies", async () => {
    const prepare = (node: TestNode): void => void (node.flags = ["--label", `rack=<b>${node.number}`]);
    await Operator.with({ drives: 1, prepare }, async (operator) => {
      const path = join(operator.mount.path, hostile, hostile);
      await operator.write("small", 1);
      await mkdir(join(path, ".."));
      await mkdir(join(operator.mount.path, "small/home/alice"), { recursive: true });
      await writeFile(path, Buffer.alloc(8 << 20, "data"));
      await rename(join(operator.mount.path, "small/large"), join(operator.mount.path, "small/home/alice/large"));
      await chown(path, 54_321, 0);
      await operator.must("admin snapshot create /small --name monday");
      const url = urlOf(await operator.must("admin dashboard --json", operator.node(1)));
      const browser = await openBrowser();
      const { page, troubles } = await openTab(browser, url);
      await expectText(page, "Health", /All is well[^]*1 server/);
      await expectText(page, "Throughput", /Written\s+\d/);
      expect(page.url()).not.toContain("#");
      await expectAccessible(page);
      await visitUsage(page);

      // The keyboard alone: past the link that skips the menu, to the second page.
      await page.reload();
      await expectHeading(page, "Usage");
      for (const key of ["Tab", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
      await expect.poll(() => page.locator("h1:focus").allInnerTexts()).toEqual(["Servers"]);
      for (const [name, panel, text] of [
        ["Servers", "Rack <b>2", /Server 2\s+up[^]*n2d1\s+ok/],
        ["Space", "Where each byte is", /parity\s+\d/],
        ["Mounts", "Who is connected", `:${operator.mount.path}`],
        ["Snapshots", "All snapshots", /monday\s+\/small/],
        ["Events", "History", /monday/],
      ] as const) {
        await open(page, name);
        await expectText(page, panel, text);
        await expectAccessible(page);
      }

      const second = await openTab(browser, url);
      await expectHeading(second.page, "The link has expired");
      expect(await second.page.locator("code").innerText()).toBe(`cfs admin dashboard --server ${operator.node(1).address}`);
      await expectAccessible(second.page);
      await second.page.close();

      await operator.node(1).end("SIGKILL");
      await expectHeading(page, "This server does not answer");
      await expect.poll(() => page.title()).toContain("Health unknown");
      await open(page, "Servers");
      await expectText(page, "All servers", "Not known");
      await open(page, "Overview");
      await expectText(page, "Servers", "Not known");
      await page.getByRole("link", { name: "Go on at server 2" }).click();
      await expectText(page, "Servers", "Server 1 is down");
      await expectText(page, "Health", /needs attention[^]*Server 1/);
      await expectText(page, "Health", `cfs admin node list --server ${operator.node(2).address},${operator.node(3).address}`);
      await expectAccessible(page);

      // Without a majority, even a new visitor gets in.
      await operator.node(3).end("SIGKILL");
      await page.getByRole("button", { name: "Sign out" }).click();
      await expectHeading(page, "You are signed out");
      await page.goto(urlOf(await operator.must("admin dashboard --json", operator.node(2))));
      await expectText(page, "Health", "No server serves");
      await open(page, "Servers");
      await expectText(page, "Rack <b>3", /Server 3\s+down/);
      expect([...troubles, ...second.troubles]).toEqual([]);
      expect(await readFile(operator.node(1).logPath, "utf8")).not.toContain(new URL(url).hash.slice(1));
      // Lets the mount end.
      await operator.cluster.restart(operator.node(3));
    });
  });

  test("speaks TLS, shows tenants and their settings, and locks a revoked administrator out of all servers", async () => {
    await withNodes({ nodes: 0 }, async (cluster) => {
      const env = { ...cluster.environment, HOME: cluster.base };
      const node = new TestNode(cluster.base, 1, await freePort(), 1);
      const admin = async (line: string): Promise<string> => {
        const words = ["admin", ...line.split(" "), "--server", node.address];
        return (await run(process.execPath, programArguments(words), { env, timeoutMs: 60_000 })).stdout;
      };
      const other = new TestNode(cluster.base, 2, await freePort(), 1);
      cluster.nodes.push(node, other);
      for (const one of [node, other]) one.flags = ["--drive-key-command", `echo ${"1".repeat(64)}`];
      await node.start(["init", "--shards", "1", "--http", "127.0.0.1:0"], env);
      await setUpTeams(node, cluster.base, admin);
      const { token } = JSON.parse(await admin("token create --node --json")) as { token: string };
      await other.start(["join", "--token", token, "--http", "127.0.0.1:0"], { ...env, HOME: join(cluster.base, "other") });
      const browser = await openBrowser();
      const { page, troubles } = await openTab(browser, urlOf(await admin("dashboard --json")).replace("http:", "https:"));
      await expectText(page, "Servers", /2\s+of 2 up/);
      await visitTeams(page);
      await visitIssuersAndDiscards(page, admin);
      const [spares] = await Promise.all([page.waitForResponse("**/spare-links"), page.reload()]);
      const [spare] = (await spares.json()) as { url: string }[];
      const second = await openTab(browser, spare?.url ?? "");
      await second.page.getByText("From server 2").waitFor();
      const [, id] = /client (\w{8}) at \S+ +sign in +dashboard +ok/.exec(await admin("audit")) ?? [];
      await admin(`client revoke ${id}`);
      for (const each of [page, second.page]) await expectHeading(each, "Your access was revoked");
      expect(troubles).toEqual([]);
    });
  });
});
