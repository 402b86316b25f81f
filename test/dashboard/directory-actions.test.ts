/** Snapshots, settings, tenants and keys, changed in Chromium. Needs root and /dev/fuse. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { expectText, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { inspect, visit, withDesk } from "./desk.ts";
import type { Desk } from "./desk.ts";
import { Dialog } from "./dialog.ts";

const hostile = `/<b>it's  "$(false)" --server é\n`;
const path = hostile.replace("\n", String.raw`\x0a`);

async function snapshots({ cluster, page, cfs, paste }: Desk): Promise<void> {
  await mkdir(Buffer.from(join(cluster.base, "mnt/café"), "latin1"));
  await visit(page, "Files");
  await page.getByRole("link", { name: String.raw`caf\xe9` }).press("Enter");
  const refused = await Dialog.open(page, /^Create a snapshot of .caf/);
  await refused.refuses("choose the one above it");
  await refused.close();
  await visit(page, "Snapshots");
  let dialog = await Dialog.open(page, "Create a snapshot", { Directory: "/missing", Name: "pasted" });
  await dialog.refuses("has no /missing");
  await dialog.fill({ Directory: `${path}//x/../` });
  await paste(await dialog.command());
  await dialog.fill({ Name: "monday" });
  await dialog.finish(".snapshots/monday");
  expect(await page.locator(":focus").innerText()).toBe("Create a snapshot");
  await cfs("admin retention hold --snapshot pasted");
  dialog = await Dialog.open(page, "Delete the snapshot pasted");
  await dialog.confirm("pasted");
  await dialog.refuses("legal hold");
  await dialog.close();
  const button = await page.getByRole("button", { name: "Delete the snapshot pasted" }).elementHandle();
  dialog = await Dialog.open(page, "Delete the snapshot monday");
  await dialog.says("This frees");
  await dialog.confirm("monday");
  await inspect(page, "delete");
  await dialog.finish("is deleted");
  await page.locator("h1:focus").waitFor();
  expect(await button.evaluate((one) => one.isConnected && one.ariaLabel)).toBe("Delete the snapshot pasted");
  expect(await cfs("admin snapshot list")).toMatchObject({ snapshots: [{ name: "pasted", path }] });
}

async function schedules({ page, cfs, paste }: Desk): Promise<void> {
  let dialog = await Dialog.open(page, "Add a schedule", { Directory: path, Every: "5s", Keep: "1k" });
  await dialog.refuses("out of range");
  await dialog.fill({ Every: "2 days" });
  await dialog.says("every 2 d, and");
  await dialog.finish("is set");
  expect(await cfs("admin snapshot schedule --list")).toMatchObject({ schedules: [{ path, everyMs: 172_800_000, keepCount: 1000 }] });
  dialog = await Dialog.open(page, /^Change the schedule/, { Keep: "3" });
  await dialog.refuses("snapshots will be deleted");
  await paste(await dialog.command());
  await dialog.close();
  await inspect(page, "snapshots");
  dialog = await Dialog.open(page, /^Remove the schedule/);
  // The change arrives, and its answer does not.
  await page.route("**/scheduleRemove", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await dialog.finish("It is not known whether the change was made");
  expect(await cfs("admin snapshot schedule --list")).toEqual({ schedules: [] });
}

async function settings({ page, cfs, paste }: Desk): Promise<void> {
  const unfold = async (): Promise<void> => {
    for (const hasText of ["Quota", "Trash"]) await page.locator("dialog summary", { hasText }).press("Enter");
  };
  await visit(page, "Policies");
  let dialog = await Dialog.open(page, "Change settings of a directory", { Directory: path });
  await unfold();
  await dialog.fill({ "quota.bytes": "10 GiB", "quota.soft-bytes": "20G", trash: "1 week" });
  await dialog.refuses("is not below");
  await dialog.fill({ "quota.soft-bytes": "" });
  await dialog.says("trash: not set → 7d");
  await inspect(page, "settings");
  const line = await dialog.command();
  await dialog.finish("are saved");
  expect(await paste(line)).toContain("nothing to change");
  dialog = await Dialog.open(page, /^Settings of/);
  await unfold();
  await dialog.fill({ "quota.bytes": "", "quota.inodes": "500", trash: "" });
  await dialog.refuses("gone at once");
  await paste(await dialog.command());
  await dialog.confirm(path);
  await dialog.finish("has these settings already");
  expect(await cfs("policy list")).toMatchObject({ directories: [{ path, settings: [{ value: "500" }, { name: "quota.grace" }] }] });
}

async function tenants({ page, cfs, paste }: Desk): Promise<void> {
  await visit(page, "Access");
  let dialog = await Dialog.open(page, "Create a tenant", { Name: "a", Directory: "/", "Rate limit": "123456789", Weight: "7" });
  await dialog.refuses("below the root");
  await dialog.fill({ Directory: path });
  await dialog.finish("Tenant a has");
  dialog = await Dialog.open(page, "Limits of the tenant a", { Weight: "", "Operations limit": "5" });
  await dialog.refuses("from 10 to");
  await dialog.fill({ "Operations limit": "20k" });
  const line = await dialog.command();
  await dialog.fill({ "Operations limit": "30" });
  await inspect(page, "limits");
  // Enter can follow the last key before the browser has painted.
  await dialog.box.getByLabel("Operations limit").evaluate(async (field: HTMLInputElement) => {
    const rendered = new Promise((resolve) =>
      new MutationObserver(resolve).observe(field.form as Node, { subtree: true, characterData: true }),
    );
    field.value = "20k";
    field.dispatchEvent(new Event("input"));
    await rendered;
    field.form?.requestSubmit();
  });
  await dialog.says("are saved");
  await dialog.close();
  const tenant = { path, limits: { bytesPerSec: 123_456_789, opsPerSec: 20_000, weight: 0 } };
  expect(await cfs("admin tenant list")).toMatchObject({ tenants: [tenant] });
  expect(JSON.parse(await paste(`${line} --json`))).toMatchObject({ tenant });
}

async function keys({ page, cfs, paste }: Desk): Promise<void> {
  const name = "-it's <i>";
  let dialog = await Dialog.open(page, "Create a key", { Name: name, "User id": "1000", "Group ids": "5, 6" });
  await dialog.box.getByLabel("Tenant").selectOption("a");
  await dialog.box.getByLabel("Read only").press("Space");
  await paste(await dialog.command());
  await inspect(page, "key");
  await dialog.submit("Nothing shows it again");
  const secret = await dialog.command();
  await dialog.close();
  const key = { name, uid: 1000, gid: 5, groups: [6], tenant: "a", isReadOnly: true };
  expect(await cfs("admin key list")).toMatchObject({ keys: [key, key] });
  dialog = await Dialog.open(page, /^Revoke the key/);
  await dialog.confirm(name);
  await dialog.finish("is revoked");
  expect((await page.content()) + JSON.stringify(await cfs("admin audit"))).not.toContain(secret);
}

async function viewer({ browser, page, cfs, paste }: Desk): Promise<void> {
  const dialog = await Dialog.open(page, "Add a client");
  await dialog.box.getByLabel("Role").selectOption("viewer");
  await dialog.submit("Run this");
  await paste(await dialog.command(), "viewer");
  await dialog.close();
  const { page: other } = await openTab(browser, (await cfs<{ url: string }>("admin dashboard", "viewer")).url);
  for (const [name, text] of Object.entries({ Servers: "n1d1", Snapshots: "Deleting", Policies: "quota.inodes", Access: "20,000/s" })) {
    await visit(other, name);
    await other.getByText(text).first().waitFor();
    expect(await other.locator("button.action", { hasNotText: "Locate" }).count(), name).toBe(0);
  }
  const statuses = await other.evaluate(
    (names) => {
      const options = {
        method: "POST",
        body: "{}",
        referrerPolicy: "strict-origin",
        headers: { "x-cfs-proof": localStorage.getItem("cfs-proof") ?? "" },
      } as const;
      return Promise.all(names.map(async (name) => (await fetch(`/dashboard/api/${name}`, options)).status));
    },
    ["nodeList", "driveReplace", "snapshotCreate", "tokenCreate"],
  );
  expect(statuses).toEqual([200, 403, 403, 403]);
  await other.close();
}

async function tenantAdmin({ browser, page, cfs, paste }: Desk): Promise<void> {
  let dialog = await Dialog.open(page, "Add a client");
  await dialog.box.getByLabel("Role").selectOption("Administrator of a tenant");
  await dialog.box.getByLabel("Tenant", { exact: true }).selectOption("a");
  await paste(await dialog.command());
  await dialog.submit("Run this");
  await paste(await dialog.command(), "team");
  await dialog.close();
  // The table is older than this machine.
  dialog = await Dialog.open(page, "Remove the tenant a");
  await dialog.says("the access of 1 machine and");
  await dialog.close();
  const { page: other } = await openTab(browser, (await cfs<{ url: string }>("admin dashboard", "team")).url);
  await visit(other, "Snapshots");
  dialog = await Dialog.open(other, "Create a snapshot", { Directory: "/", Name: "own" });
  await dialog.refuses("not possible");
  await dialog.fill({ Directory: path });
  await dialog.finish(".snapshots/own");
  await other.close();
}

async function tenantEnd({ page, cfs, paste }: Desk): Promise<void> {
  let dialog = await Dialog.open(page, "Add a client");
  await dialog.box.getByLabel("Role").selectOption("Mounts, with root");
  await dialog.box.getByLabel("Tenant").selectOption("a");
  const { grants } = JSON.parse(await paste(`${await dialog.command()} --json`)) as { grants: string[] };
  await dialog.finish("| cfs setup mount --token - /mnt/cfs");
  const { tokens } = await cfs<{ tokens: { grants: string[] }[] }>("admin token list");
  expect(tokens.filter((token) => token.grants.join() === grants.join())).toHaveLength(2);
  dialog = await Dialog.open(page, "Remove the tenant a");
  await dialog.says("1 S3 key.");
  await dialog.confirm("a");
  await dialog.finish("is removed");
  expect(await cfs("admin tenant list")).toEqual({ tenants: [] });
  expect(JSON.stringify(await cfs("admin audit"))).toMatch(/client \w{8} at 127[^}]*remove tenant/);
  await visit(page, "Events");
  await expectText(page, "History", "removed the tenant a");
}

test.skipIf(whySkipped("the actions of the dashboard") !== null)(
  "a form and its command make the same change",
  async () => {
    await withDesk(async (desk) => {
      await mkdir(join((await desk.cluster.mount()).path, hostile));
      for (const step of [snapshots, schedules, settings, tenants, keys, viewer, tenantAdmin, tenantEnd]) await step(desk);
      expect(desk.troubles).toEqual([]);
    });
  },
  400_000,
);
