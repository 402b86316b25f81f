/**
 * Roles on a cluster of two servers. Needs root, /dev/fuse and Chromium.
 *
 * Each name outside of the tenant a has "canary" in it. The holders of roles ask the server that
 * does not coordinate, so that their calls are passed on.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rename, rm, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { accessByMethod, adminService } from "@cfs/api";
import type { DriveListReply, KeyCreateReply, NodeListReply } from "@cfs/api";
import { freePort, programArguments, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { expectAccessible, openBrowser, openTab } from "../insight/browser.ts";
import { patiently, Site } from "../nfs/site.ts";
import { methods, RoleHolder } from "./role-holder.ts";
import { callsByRole, callsOfTenantAdmins } from "./role-table.ts";

const whyNot = whyNoMounts();
if (whyNot !== null) console.warn(`roles are not tested: ${whyNot}`);

const dayMs = 86_400_000;
const { all, viewer: ofViewers, operator: ofOperators, admin: ofAdmins } = callsByRole;
let site: Site;
let first: string;
let second: string;
let admin: RoleHolder;
let operator: RoleHolder;
let viewer: RoleHolder;
let tenant: RoleHolder;
let foreignKey: string;

const at = (path: string): string => join(site.base, "mount", path);
const tokenFor = async (...flags: string[]): Promise<string> =>
  (await site.cfs("admin", "token", "create", ...flags, "--server", first)).trim();
const cfs = ({ home }: RoleHolder, line: string): Promise<string> =>
  site.must(`HOME=${home}`, `CFS_SERVER=${second}`, process.execPath, ...programArguments(line.split(" ")));
const setting = (path: string, line: string): object => ({ path, set: line.split(" ") });

async function enrolled(grant: string): Promise<RoleHolder> {
  const holder = new RoleHolder(site.directory(grant), second);
  await cfs(holder, `enrol --token ${await tokenFor("--client", "--grant", grant)}`);
  return holder;
}

async function startServer(drive: string, ...words: string[]): Promise<string> {
  const port = await freePort();
  const flags = ["--data", site.directory(drive), "--listen", `127.0.0.1:${port}`, "--http", `127.0.0.1:${await freePort()}`];
  await site.start(["server", ...words, ...flags, "--json"], port);
  return `127.0.0.1:${port}`;
}

async function plantNames(): Promise<void> {
  for (const path of [
    "a/own",
    "ab/canary",
    "canary-cache",
    "canary-kept",
    "canary-full",
    "canary-gone",
    "canary-site",
    "shop/inner",
    "empty",
  ])
    await mkdir(at(path), { recursive: true });
  for (const path of ["ab/canary", "canary-gone", "canary-kept"]) await writeFile(at(`${path}/canary-file`), "content");
  await symlink("../ab", at("a/link"));
  for (const name of ["a", "ab"]) await admin.call("tenantCreate", { name, path: `/${name}` });
  for (const [path, line] of Object.entries({
    "/a": "quota.bytes=1G",
    "/ab/canary": "quota.bytes=1G trash=1d dedupe=on snapshots.every=1h snapshots.keep=2",
    "/canary-cache": "cache.ttl=1d",
    "/canary-kept": "retention=1d",
    "/canary-full": "quota.inodes=1",
  }))
    await admin.call("policySet", setting(path, line));
  await admin.call("snapshotCreate", { name: "canary-locked", path: "/ab/canary" });
  await admin.call("snapshotCreate", { name: "other", path: "/ab/canary" });
  await admin.call("snapshotCreate", { name: "whole", path: "/" });
  await admin.call("retentionHold", { snapshot: "canary-locked" });
  // The discard waits for this file, and the verdict says so.
  await admin.call("retentionHold", { path: "/canary-gone/canary-file" });
  await admin.call("treeDiscard", { path: "/canary-gone" });
  await admin.call("siteToken", { path: "/canary-site", listen: `127.0.0.1:${await freePort()}` });
  await rm(at("ab/canary/canary-file"));
  foreignKey = (await admin.call<KeyCreateReply>("keyCreate", { name: "canary", tenant: "ab" })).key.accessKey;
}

async function expectNoCanary(holder: RoleHolder, calls: readonly string[]): Promise<void> {
  const inBrowser = await holder.signIn();
  for (const name of calls) {
    const reply = JSON.stringify(await holder.call(name));
    expect.soft(reply + (await inBrowser(name)), name).not.toContain("canary");
  }
}

const listsOfTenants = ["tenantList", "rateList", "quotaList", "keyList", "policyList", "trashShow", "snapshotList", "scheduleList"];

beforeAll(async () => {
  if (whyNot !== null) return;
  site = new Site();
  await buildDashboard();
  first = await startServer("one", "init", "--shards", "2");
  second = await startServer("two", "join", "--token", await tokenFor("--node"));
  await site.cfs("mount", "--server", first, site.directory("mount"));
  admin = await enrolled("admin");
  await plantNames();
  [viewer, operator, tenant] = await Promise.all([enrolled("viewer"), enrolled("operator"), enrolled("tenant-admin:a")]);
  const { nodes } = await admin.call<NodeListReply>("nodeList");
  if (nodes.find(({ role }) => role === "ROLE_COORDINATES")?.address !== first) throw new Error("the first server does not coordinate");
}, 300_000);
afterAll(() => (whyNot === null ? site[Symbol.asyncDispose]() : undefined));

describe.skipIf(whyNot !== null)("the roles of a cluster", () => {
  test("a viewer learns no name, and not whether a path exists", async () => {
    for (const name of ["events", "health", "status", "quotaList", "retentionList", "reduceList", "cacheList", "siteStatus"])
      await expect.poll(() => operator.hear(name), { ...patiently, interval: 1_000, message: name }).toContain("canary");
    await expectNoCanary(viewer, ofViewers);
    for (const name of ofViewers) {
      const ask = (path: string): Promise<string> => viewer.hear(name, { path, target: { kind: "directory", path } });
      expect.soft(await ask("/missing"), name).toMatch(/^[[{]|need the role operator/);
    }
    await expect(cfs(viewer, "policy export")).rejects.toThrow("a viewer sees no paths");
    for (const line of ["admin status", "admin events", "admin client list", "admin snapshot list", "policy list"])
      expect.soft(await cfs(viewer, line).catch(String), line).not.toMatch(/canary|ended with [^3]/);
  });

  test("no search and no cursor tells a hidden name", async () => {
    for (const name of ["snapshotList", "quotaList", "policyList", "events"]) {
      const request = { page: { search: "CANARY" } };
      expect.soft(await operator.hear(name, request), name).toMatch(/"matchCount":[1-9]/);
      for (const holder of name === "events" ? [viewer] : [viewer, tenant])
        expect.soft(await holder.hear(name, request), name).toContain('"matchCount":0');
    }
    for (const [name, order] of Object.entries({ snapshotList: "name", quotaList: "-name", policyList: "-path" })) {
      const request = { page: { order, limit: 1 } };
      expect.soft(await operator.hear(name, request), name).toMatch(/"next":"\[[^\]]*canary/);
      expect.soft(await viewer.hear(name, request), name).toMatch(/^(?!.*canary).*"next":"\[/);
    }
    expect(await tenant.hear("keyList", { page: { search: "canary" } })).toContain('"matchCount":0');
  });

  test("an operator destroys nothing", async () => {
    await operator.call("policySet", setting("/shop", "trash=2d snapshots.every=1d snapshots.keep=5"));
    await operator.call("trashSet", { path: "/shop", keepMs: 3 * dayMs });
    await operator.call("cacheSet", { path: "/canary-cache", ttlMs: 2 * dayMs });
    for (const [name, request] of [
      ["driveRemove", { force: true }],
      ["driveAdd", { device: { path: "/nowhere", wipe: false } }],
      ["driveReplace", { device: { path: "/nowhere", wipe: false } }],
      ["maintenanceStart", { force: true }],
      ["fsck", { repair: true }],
      ["snapshotRestoreSettings", { name: "whole" }],
      ["trashSet", { path: "/shop", keepMs: 0 }],
      ["trashSet", { path: "/shop/inner", keepMs: dayMs }],
      ["scheduleSet", { path: "/shop", everyMs: dayMs, keepCount: 4 }],
      ["cacheSet", { path: "/canary-cache", sizeBytes: 1 << 30 }],
      ["policySet", { path: "/canary-kept", unset: ["retention"], mayShorten: true }],
      ["policySet", setting("/empty", "cache.ttl=1d")],
      ...["trash=1d", "snapshots.every=1m", "retention=1d", "redundancy=copies:2"].map(
        (line) => ["policySet", setting("/shop", line)] as const,
      ),
    ] as const)
      expect.soft(await operator.hear(name, request), JSON.stringify(request)).toMatch(/need the role admin.*--grant admin/);
    const path = site.directory("foreign");
    await writeFile(join(path, "data"), "mine");
    const oldDriveId = (await operator.call<DriveListReply>("driveList")).drives[0]?.driveId;
    expect(await operator.hear("driveAdd", { node: 1, path })).toMatch(/^NOT_EMPTY/);
    expect(await operator.hear("driveReplace", { oldDriveId, newPath: path })).toMatch(/^NOT_EMPTY/);
    expect(await readdir(path)).toEqual(["data"]);
    await expect.poll(() => readFile(join(site.base, "two/audit.log"), "utf8")).toMatch(/role admin to repair[^]*role admin to shorten/);
  });

  test("a role stands alone, and reaches no file", async () => {
    for (const grants of [
      ["viewer", "root"],
      ["operator", "admin"],
      ["viewer", "operator"],
    ])
      expect(await admin.hear("tokenCreate", { role: "ROLE_CLIENT", grants })).toContain("must be the only grant");
    expect(await cfs(admin, "admin token list")).toContain("tenant-admin:a ");
    await expect(cfs(admin, `enrol --token ${await tokenFor("--client", "--grant", "viewer")}`)).rejects.toThrow("--replace");
    await expect(cfs(operator, `mount ${site.directory("refused")}`)).rejects.toThrow("gives no access to files");
    for (const path of [...accessByMethod.keys()].filter((one) => one.endsWith("/Stream")))
      for (const holder of [viewer, operator, tenant])
        expect(await holder.hear({ ...adminService.status, path })).toMatch(/^NOT_PERMITTED/);
  });
});

describe.skipIf(whyNot !== null)("the administrator of a tenant", () => {
  test("manages it, and nothing else", async () => {
    await cfs(tenant, "admin snapshot create /a --name mine");
    await cfs(tenant, "policy set /a trash=7d snapshots.every=1d snapshots.keep=7");
    await tenant.call("policySet", setting("/a/own", "quota.bytes=1M"));
    expect(await cfs(tenant, "policy list")).toContain("/a/own");
    await tenant.call("snapshotDiff", { from: "mine" });
    expect(await tenant.hear("trashSet", { path: "/a", keepMs: dayMs })).not.toMatch(/canary|^[A-Z]/);
    expect((await tenant.call<KeyCreateReply>("keyCreate", { name: "backup" })).key.tenant).toBe("a");
    await expectNoCanary(tenant, listsOfTenants);
    await expectNoCanary(new RoleHolder(tenant.home, first), listsOfTenants);
    for (const path of [
      "/",
      "/ab",
      "/missing",
      "/a/../ab",
      String.raw`/a/\x2e\x2e/ab`,
      "/a/.snapshots/whole",
      "/a/link",
      "/a/link/canary",
    ]) {
      const request = {
        ...setting(path, "trash=1d"),
        name: "more",
        keepMs: dayMs,
        everyMs: dayMs,
        keepCount: 1,
        wishes: [{ path }],
        target: { kind: "directory", path },
      };
      for (const name of [
        "policySet",
        "policyShow",
        "policyPlan",
        "trashSet",
        "snapshotCreate",
        "scheduleSet",
        "scheduleRemove",
        "quotaList",
      ])
        expect
          .soft(await tenant.hear(name, request), `${name} ${path}`)
          .toMatch(path.includes("link") ? "/a/link is not a directory" : "only the tenant a");
    }
    for (const name of ["whole", "other"]) {
      expect(await tenant.hear("snapshotDelete", { name })).toContain("only the tenant a");
      expect(await tenant.hear("snapshotDiff", { from: "mine", to: name })).toContain("only the tenant a");
    }
    expect(await tenant.hear("snapshotCreate", { name: "other", path: "/a" })).toMatch(/^EXISTS(?!.*canary)/);
    expect(await tenant.hear("keyCreate", { tenant: "ab" })).toContain("need the role admin");
    expect(await tenant.hear("keyRevoke", { accessKey: foreignKey })).toMatch(/^NOT_FOUND/);
    for (const line of ["quota.bytes=2G", "quota.bytes=none", "redundancy=copies:2", "retention=1d"])
      expect.soft(await tenant.hear("policySet", setting("/a/.", line)), line).toContain("need the role");
  });

  test("keeps to its directory when two tenants swap their paths", async () => {
    for (const [from, to] of [
      ["a", "moved"],
      ["ab", "a"],
      ["moved", "ab"],
    ] as const)
      await rename(at(from), at(to));
    await tenant.call("snapshotCreate", { name: "after", path: "/ab/own" });
    await expectNoCanary(tenant, listsOfTenants);
    expect(await tenant.hear("snapshotList")).toContain('"name":"mine","path":"/ab"');
    expect(await tenant.hear("policyShow", { path: "/a" })).toContain("only the tenant a");
    expect(await tenant.hear("snapshotDelete", { name: "other" })).toContain("only the tenant a");
    for (const path of ["/", "/a", "/ab", "/ab/link", "/ab/../a"])
      for (const name of ["browseDirectory", "browseVersions", "browseTrash", "restorePlan"])
        for (const snapshot of ["", "whole", "other"])
          expect.soft(await tenant.hear(name, { path, snapshot }), `${name} ${path} ${snapshot}`).not.toContain("canary");
    // The trash of the other tenant is still stored under this path.
    expect(await tenant.hear("trashSet", { path: "/ab/canary", keepMs: 0 })).toContain("only the tenant a");
    await tenant.call("snapshotDelete", { name: "after" });
  });

  test("has a dashboard of its own, as each role has", async () => {
    const browser = await openBrowser();
    for (const [holder, title] of [
      [tenant, "Administrator of a"],
      [viewer, "Viewer"],
      [operator, "Operator"],
    ] as const) {
      const { page, troubles } = await openTab(browser, await holder.link());
      await page.getByRole("banner").getByText(title, { exact: true }).waitFor();
      for (const link of await page.getByRole("navigation", { name: "Pages" }).getByRole("link").filter({ hasNotText: "Manual" }).all()) {
        await link.click();
        await expect.poll(() => page.getByRole("status", { name: "Loading" }).count(), patiently).toBe(0);
        expect
          .soft(await page.getByRole("main").innerText(), `${title} at ${page.url()}`)
          .not.toMatch(/need the role|manage only|has a defect/);
        expect.soft(await page.locator(".failure").allInnerTexts(), page.url()).toEqual([]);
        if (holder === tenant && page.url().endsWith("/")) await expectAccessible(page);
      }
      expect(troubles).toEqual([]);
      await page.close();
    }
  });

  test("gets only a share of the tables of the cluster", async () => {
    expect(await tenant.hear("policySet", setting("/ab", "snapshots.keep=200"))).toContain("200 snapshots");
    await tenant.call("policySet", setting("/ab", "snapshots.keep=198"));
    const made = await Promise.all(["x", "y"].map((name) => tenant.hear("snapshotCreate", { name, path: "/ab" })));
    expect(made.filter((text) => text.includes("200 snapshots"))).toHaveLength(1);
    for (let count = 1; count < 100; count++) await tenant.call("keyCreate");
    expect(await tenant.hear("keyCreate")).toContain("100 access keys");
    for (let count = 1; count <= 16; count++) await mkdir(at(`ab/${count}`));
    const plan = (wishes: object[]) => tenant.hear("policyPlan", { wishes });
    const trashes = Array.from({ length: 16 }, (_, index) => setting(`/ab/${index + 1}`, "trash=1d"));
    expect(await plan(trashes)).toMatch(/\/ab\/16: .*16 directories with a trash/);
    expect(await plan([...trashes, { path: "/ab", unset: ["trash"] }])).toContain('"steps"');
    const schedules = ["/ab", "/ab/1", "/ab/2"].map((path) => setting(path, "snapshots.every=1d snapshots.keep=90"));
    expect(await plan(schedules)).toMatch(/\/ab\/2: .*200 snapshots/);
    for (let count = 1; count < 16; count++) await tenant.call("trashSet", { path: `/ab/${count}`, keepMs: dayMs });
    expect(await tenant.hear("trashSet", { path: "/ab/16", keepMs: dayMs })).toContain("16 directories with a trash");
  });
});

async function newTenant(name: string, path: string): Promise<RoleHolder> {
  await mkdir(at(path));
  await admin.call("tenantCreate", { name, path });
  return enrolled(`tenant-admin:${name}`);
}

describe.skipIf(whyNot !== null)("the bounds of a tenant's administrator", () => {
  test("tell its directory from one whose name is its escape", async () => {
    const [path, escaped] = ["/odd\n", String.raw`/odd\x0a`];
    const odd = await newTenant("odd", path);
    await mkdir(at(`${escaped}/canary`), { recursive: true });
    await admin.call("scheduleSet", { path: `${escaped}/canary`, everyMs: dayMs, keepCount: 1 });
    await expectNoCanary(odd, listsOfTenants);
    expect.soft(await odd.hear("snapshotCreate", { name: "odd", path: `${escaped}/missing` })).toContain("only the tenant odd");
    await odd.call("snapshotCreate", { name: "odd", path });
    await odd.call("policySet", setting(escaped, "snapshots.every=1d snapshots.keep=1"));
    for (const name of ["policyList", "scheduleList"]) expect(await odd.hear(name)).toContain("/odd");
    await odd.call("scheduleRemove", { path });
  });

  test("count what its snapshots hold together against its quota", async () => {
    const path = "/small";
    const small = await newTenant("small", path);
    await admin.call("policySet", setting(path, "quota.bytes=3M"));
    await writeFile(at("small/file"), randomBytes(2 << 20));
    for (const name of ["one", "two"]) await small.call("snapshotCreate", { name, path });
    await operator.call("snapshotCreate", { name: "above", path: "/" });
    await writeFile(at("small/file"), randomBytes(2 << 20), { flag: "r+", flush: true });
    await operator.call("snapshotCreate", { name: "of-operator", path });
    await admin.call("snapshotList", { waitMs: 30_000 });
    expect(await small.hear("snapshotCreate", { name: "three", path })).toContain("more than its quota");
    expect(await small.hear("scheduleSet", { path, everyMs: dayMs, keepCount: 1 })).toContain("more than its quota");
    for (const name of ["one", "two"]) await small.call("snapshotDelete", { name });
    await admin.call("snapshotList", { waitMs: 30_000 });
    await small.call("snapshotCreate", { name: "three", path });
  });

  test("leave room for the snapshots of the cluster", async () => {
    const late = await newTenant("late", "/late");
    const paths = ["/", "/empty"];
    for (const path of paths) await admin.call("scheduleSet", { path, everyMs: dayMs, keepCount: 850 });
    expect(await late.hear("scheduleSet", { path: "/late", everyMs: dayMs, keepCount: 1 })).toContain("are reserved");
    expect(await late.hear("snapshotCreate", { name: "late", path: "/late" })).toContain("are reserved");
    for (const path of paths) await admin.call("scheduleRemove", { path });
    await late.call("snapshotCreate", { name: "late", path: "/late" });
  });
});

test.skipIf(whyNot !== null)("a panel with a defect says so", async () => {
  const { page } = await openTab(await openBrowser(), await viewer.link());
  await page.route("**/scheduleList", (route) => route.fulfill({ json: { schedules: [null] } }));
  await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Snapshots" }).click();
  await expect(page.getByText("This panel has a defect").first().innerText()).resolves.toContain("defect");
});

// These change the cluster, so they come last.
describe.skipIf(whyNot !== null)("all calls", () => {
  test("are open to the roles of the table alone, over gRPC and in the dashboard", async () => {
    expect.soft(Object.values(callsByRole).flat().toSorted()).toEqual([...methods.keys()].toSorted());
    const refused = /need the role \w+ to do this|may not do this/;
    for (const [holder, allowed] of [
      [viewer, [...all, ...ofViewers]],
      [tenant, [...all, ...callsOfTenantAdmins]],
      [operator, [...all, ...ofViewers, ...ofOperators]],
      [admin, [...all, ...ofViewers, ...ofOperators, ...ofAdmins]],
    ] as const) {
      const inBrowser = await holder.signIn();
      for (const [name, { path }] of methods) {
        if (holder === admin && name === "shutdown") continue;
        const where = `${name} as ${holder.home}`;
        expect.soft(refused.test((await holder.hear(name)).slice(0, 200)), where).toBe(!allowed.includes(name));
        const answer = await inBrowser(name);
        if ("isInDashboard" in (accessByMethod.get(path) ?? {}))
          expect.soft(refused.test(answer), `${where}: ${answer.slice(0, 200)}`).toBe(!allowed.includes(name));
        else expect.soft(answer, where).toContain("no such call");
      }
    }
  });

  test("end for an administrator whose tenant is removed", async () => {
    const [token, inBrowser] = [await tokenFor("--client", "--grant", "tenant-admin:a"), await tenant.signIn()];
    await admin.call("tenantRemove", { name: "a" });
    await expect.poll(() => tenant.hear("nodeList")).toContain("revoked");
    expect(await inBrowser("nodeList")).toContain("KEY_REVOKED");
    await expect(cfs(tenant, `enrol --token ${token}`)).rejects.toThrow("does not know this token");
  });
});
