/** Volumes, buckets and the scrub in Chromium, on a real server. Needs root and /dev/fuse. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readdir, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, programArguments, run } from "@cfs/testkit";
import { expect, test } from "vitest";
import { expectText, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { holderOf, inspect, visit, withDesk } from "./desk.ts";
import type { Desk } from "./desk.ts";
import { Dialog } from "./dialog.ts";

async function manageVolumes({ page, cfs, paste }: Desk): Promise<void> {
  let dialog = await Dialog.open(page, "Create a volume", { Name: "d b", Size: "1G" });
  await dialog.submit("not a valid name");
  await dialog.fill({ Name: "db" });
  await dialog.finish("has 1.00 GiB");
  await (await Dialog.open(page, "Snapshot the volume db", { "Name of the snapshot": "monday" })).finish("can read it as db@monday");
  await (await Dialog.open(page, "Resize the volume db", { "New size": "2G" })).finish("Now grow");
  dialog = await Dialog.open(page, "Clone the volume db", { "Name of the new volume": "copy" });
  await dialog.box.getByLabel("From").selectOption("db@monday");
  await dialog.finish("has the data of db@monday");
  await page.getByRole("button", { name: "Size", exact: true }).press("Enter");
  await expectText(page, "Volumes", /db\s+available\s+2.00 GiB[^]*copy\s+available\s+1.00 GiB/);
  dialog = await Dialog.open(page, "Roll back the volume db");
  await dialog.confirm("db");
  await dialog.finish("the size of db@monday");
  await cfs("volume attach copy --client vm7");
  dialog = await Dialog.open(page, "Delete the volume copy");
  await dialog.confirm("copy");
  await dialog.submit("attached to vm7");
  await cfs("volume detach copy");
  await dialog.finish("copy is deleted");
  dialog = await Dialog.open(page, "Snapshot the volume db", { "Name of the snapshot": "friday" });
  await paste(await dialog.command());
  await dialog.close();
  dialog = await Dialog.open(page, "Delete the volume db");
  await dialog.box.getByLabel("What").selectOption("db@monday");
  await dialog.confirm("db@monday");
  await dialog.finish("db@monday is deleted");
  expect(await cfs("volume list")).toMatchObject({ volumes: [{ name: "db", sizeBytes: 2 ** 30, snapshots: [{ name: "friday" }] }] });
}

async function manageBuckets({ page, cfs, paste, cluster, first }: Desk, mount: string): Promise<void> {
  const address = `127.0.0.1:${await freePort()}`;
  const words = ["gateway", "s3", "--listen", address, "--server", first.address, "--json"];
  await using stack = new AsyncDisposableStack();
  const gateway = spawn(process.execPath, programArguments(words), { env: cluster.environment });
  const ended = once(gateway, "exit");
  stack.defer(async () => void (gateway.kill() && (await ended)));
  await once(gateway.stdout, "data");
  const read = async (): Promise<number> => (await fetch(`http://${address}/photos/cat`, { method: "HEAD" })).status;
  await (await Dialog.open(page, "Create a bucket", { Name: "photos", "User id": "1000" })).finish("is ready");
  expect(await stat(join(mount, "buckets/photos"))).toMatchObject({ uid: 1000, gid: 1000 });
  await writeFile(join(mount, "buckets/photos/cat"), "purr");
  expect(await read()).toBe(403);
  let dialog = await Dialog.open(page, "Settings of the bucket photos", { "Days until old versions expire": "30" });
  for (const label of ["Keep versions", "Everybody may read"]) await dialog.box.getByLabel(label).check();
  await dialog.confirm("photos");
  await inspect(page, "bucket-settings");
  await dialog.finish("in force");
  expect(await read()).toBe(200);
  await expectText(page, "Buckets", /uid 1000\s+public\s+enabled\s+versions after 30 days/);
  await inspect(page, "stores");
  dialog = await Dialog.open(page, "Settings of the bucket photos");
  await dialog.box.getByLabel("Everybody may read").uncheck();
  await dialog.says("--access private");
  await paste(await dialog.command());
  await dialog.close();
  expect(await read()).toBe(403);
  dialog = await Dialog.open(page, "Delete the bucket photos");
  await dialog.confirm("photos");
  await dialog.submit('it has "cat"');
  await rm(join(mount, "buckets/photos/cat"));
  await dialog.finish("is deleted");
  await cfs("admin bucket create vault --user 7 --object-lock");
  expect(await cfs("admin bucket list")).toMatchObject({ buckets: [{ name: "vault", uid: 7, settings: { hasObjectLock: true } }] });
}

async function keepRolesApart(desk: Desk, mount: string): Promise<void> {
  await mkdir(join(mount, "a"));
  await desk.cfs("admin tenant create a --path /a");
  const [tenant, operator] = [await holderOf(desk, "tenant-admin:a"), await holderOf(desk, "operator")];
  expect(await operator.hear("volumeChange", { verb: "delete", name: "db" })).toContain("INVALID");
  expect(await operator.hear("bucketCreate", { name: "box", hasObjectLock: true })).toContain("need the role admin");
  expect(await tenant.hear("volumeDelete", { name: "db", withSnapshots: true })).toContain("NOT_FOUND");
  expect(await tenant.hear("bucketDelete", { name: "vault", root: "/../buckets" })).toContain("no S3 gateway serves");
  expect(await tenant.hear("bucketDelete", { name: "vault", tenant: "b" })).toContain("only your own tenant");
  const { page, troubles } = await openTab(desk.browser, await tenant.link());
  await visit(page, "Volumes");
  await expectText(page, "Volumes", "There is no volume");
  const dialog = await Dialog.open(page, "Create a volume", { Name: "db", Size: "4M" });
  expect(await dialog.command()).toMatch(/^# on a machine of the tenant a/);
  await dialog.finish("has 4.00 MiB");
  await visit(page, "Buckets");
  await expectText(page, "Buckets", "There is no bucket");
  await (await Dialog.open(page, "Create a bucket", { Name: "own", "User id": "5" })).finish("is ready");
  expect(await readdir(join(mount, "a/buckets"))).toEqual(["own"]);
  await visit(desk.page, "Volumes");
  await expectText(desk.page, "Volumes", /db \(tenant a\)\s+available\s+4.00 MiB/);
  await page.close();
  expect(troubles).toEqual([]);
  const record = {
    format: 1,
    version: 9,
    name: "db",
    phase: "ready",
    image: "../..",
    garbage: null,
    snapshots: [],
    history: [],
    attachments: [],
  };
  const words = ["-n", "trusted.cfs.record.9", "-v", JSON.stringify(record), join(mount, "a/.volumes/records/db")];
  expect(await run("setfattr", words, { env: desk.cluster.environment, timeoutMs: 60_000 })).toMatchObject({ code: 0 });
  expect(await tenant.hear("volumeDelete", { name: "db" })).toContain("outside of the volumes");
}

async function scrub({ page, cfs, first, cluster }: Desk, mount: string): Promise<void> {
  await writeFile(join(mount, "data"), randomBytes(24 << 20), { flush: true });
  await visit(page, "Servers");
  const start = async (rate: string): Promise<void> =>
    (await Dialog.open(page, "Start a scrub", { "Bytes per second": rate })).finish("has begun");
  await start("64K");
  await page.reload();
  await expectText(page, "Scrub", /has started a scrub\s+\S+ \w+ of \S+ MiB/);
  await inspect(page, "scrub");
  await (await Dialog.open(page, "Stop the scrub")).finish("is stopped");
  await start("20M");
  await visit(page, "Events");
  await expectText(page, "History", "found no damage");
  await page.getByLabel("Search the events").fill("bucket photos public");
  await expectText(page, "History", /^(?![^]*damage)[^]*versioning on, public/);
  expect(await cfs("admin scrub --stop")).toEqual({ isStopped: false });
  expect(JSON.stringify(await cfs("admin audit"))).toMatch(/delete volume.*stop scrub/);
  // A scrub without a terminal must not keep its server from stopping.
  await visit(page, "Servers");
  await start("64K");
  await first.end("SIGTERM");
  await first.start(["start"], cluster.environment);
}

test.skipIf(whySkipped("the dashboard") !== null)("volumes, buckets and the scrub are managed in a browser", { timeout: 600_000 }, () =>
  withDesk(async (desk) => {
    const { path } = await desk.cluster.mount("mount", desk.first);
    await visit(desk.page, "Volumes");
    await manageVolumes(desk);
    await visit(desk.page, "Buckets");
    await manageBuckets(desk, path);
    await keepRolesApart(desk, path);
    await scrub(desk, path);
    expect(desk.troubles).toEqual([]);
  }),
);
