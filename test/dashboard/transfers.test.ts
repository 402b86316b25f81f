/** Needs root, FUSE and Chromium. Uploads and downloads, on a real server with certificates. */
import { randomBytes } from "node:crypto";
import { chmod, chown, mkdir, readdir, readFile, stat, symlink, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { expectText, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { holderOf, inspect, withDesk } from "./desk.ts";
import type { Desk } from "./desk.ts";
import { TransferPanel } from "./transfer-panel.ts";

const large = randomBytes((9 << 20) + 17);
const script = "<script>alert(localStorage.getItem('cfs-proof'))</script>";
const odd = 'é "50%" \\x41.html';

/** A call that the page offers no button for. The result is its answer, as text. */
function ask(page: Page, name: string, request: object): Promise<string> {
  const send = async ([call, body]: readonly [string, string]): Promise<string> => {
    const headers = { "content-type": "application/json", "x-cfs-proof": localStorage.getItem("cfs-proof") ?? "" };
    return (await fetch(`/dashboard/api/${call}`, { method: "POST", headers, body, referrerPolicy: "strict-origin" })).text();
  };
  return page.evaluate(send, [name, JSON.stringify(request)] as const);
}

async function moveBothWays({ page, cfs }: Desk, data: string): Promise<void> {
  const panel = new TransferPanel(page);
  await panel.goTo("/data");
  await panel.choose({ large, empty: "", [odd]: script });
  await panel.says("3 files: 3 done");
  await expectText(page, "Present files", /large\s+9.00 MiB/);
  await inspect(page, "uploads");
  await panel.press("Clear the list");
  expect((await readdir(data)).toSorted()).toEqual(["empty", "large", odd]);
  expect(large.equals(await readFile(join(data, "large")))).toBe(true);
  expect(await stat(join(data, "large"))).toMatchObject({ uid: 1000, gid: 100 });
  expect(large.equals((await panel.download("/data/large")).bytes)).toBe(true);
  expect((await panel.download("/data/empty")).bytes).toHaveLength(0);

  await cfs("admin snapshot create /data --name monday");
  await chmod(join(data, "large"), 0o600);
  await panel.choose({ large: "short" });
  await panel.says("A file with this name exists");
  await panel.says("1 file: 1 waiting for your answer");
  await panel.press("Replace large");
  await panel.finish();
  expect([await readFile(join(data, "large"), "utf8"), (await stat(join(data, "large"))).mode & 0o777]).toEqual(["short", 0o600]);
  await panel.goTo("/data", "monday");
  expect(large.equals((await panel.download("/data/large from monday")).bytes)).toBe(true);
  await panel.goTo("/data/.snapshots/monday");
  await expectText(page, "In the snapshot monday", /large\s+9.00 MiB/);
}

async function neverRunPages({ page }: Desk, data: string): Promise<void> {
  await writeFile(join(data, "page.html"), script);
  const { id } = JSON.parse(await ask(page, "download-begin", { path: "/data/page.html" })) as { id: string };
  const url = new URL(`/dashboard/api/download/${id}`, page.url()).href;
  expect((await fetch(url)).status).toBe(404);
  // Somebody opens the link in a tab.
  const tab = await page.context().newPage();
  const [download, response] = await Promise.all([
    tab.waitForEvent("download"),
    tab.waitForEvent("response"),
    expect(tab.goto(url)).rejects.toThrow("Download is starting"),
  ]);
  expect([download.suggestedFilename(), await readFile(await download.path(), "utf8")]).toEqual(["page.html", script]);
  expect(response.headers()).toMatchObject({
    "content-type": "application/octet-stream",
    "x-content-type-options": "nosniff",
    "content-security-policy": expect.stringMatching(/^sandbox;/) as unknown,
  });
  expect((await tab.goto(url))?.status()).toBe(404);
  await tab.close();
}

async function storeWholeOrNothing({ page, cfs }: Desk, data: string): Promise<void> {
  const panel = new TransferPanel(page);
  await panel.goTo("/data");
  const before = await readdir(data);
  let pieces = await panel.holdPieces();
  await panel.choose({ half: large });
  await pieces.whenHeld;
  await panel.says(/ of 9.00 MiB/);
  await inspect(page, "upload-runs");
  expect(await readdir(data)).toEqual(before);
  await panel.press("Stop half");
  await pieces.release();
  await panel.finish("Nothing is stored");
  expect(await readdir(data)).toEqual(before);

  pieces = await panel.holdPieces();
  await panel.choose({ race: large });
  await pieces.whenHeld;
  await writeFile(join(data, "race"), "from a mount", { flush: true });
  await pieces.release();
  await panel.finish("has changed this name during the upload");

  await cfs("admin retention hold /data/race");
  await panel.choose({ race: "new" });
  await panel.press("Replace race");
  await panel.finish("is locked");
  expect(await readFile(join(data, "race"), "utf8")).toBe("from a mount");

  await cfs("policy set /data quota.bytes=1M");
  await panel.choose({ over: large });
  await panel.finish("A quota has no space");
  expect((await readdir(data)).toSorted()).toEqual([...before, "race"].toSorted());

  // The server has the piece, but its answer is lost.
  await panel.goTo("/");
  await page.route("**/api/upload-piece", (route) => route.fetch().then(() => route.abort()), { times: 2 });
  await panel.choose({ again: large });
  await panel.finish();
  expect(large.equals(await readFile(join(data, "../again")))).toBe(true);
}

async function freeSpaceOfLeftUploads({ page: firstTab, cfs, paste, first }: Desk, mount: string): Promise<void> {
  // The first tab counts the question before a reload as a trouble.
  await using page = await firstTab.context().newPage();
  await page.goto(firstTab.url());
  await mkdir(join(mount, "tight"));
  await cfs("policy set /tight quota.bytes=12M");
  const panel = new TransferPanel(page);
  await panel.goTo("/tight");
  const pieces = await panel.holdPieces();
  await panel.choose({ left: large });
  await pieces.whenHeld;
  page.once("dialog", (dialog) => void dialog.accept());
  await page.reload();
  await pieces.release();
  const audit = (): Promise<string> => paste(`cfs admin audit --server ${first.address}`);
  await expect.poll(audit, { timeout: 60_000 }).toMatch(/upload file.*\/tight\/left.*it was stopped/);

  // A browser that has crashed says nothing.
  const { id } = JSON.parse(await ask(page, "upload-begin", { directory: "/tight", name: "left", sizeBytes: large.length })) as {
    id: string;
  };
  await page.evaluate(async (transfer) => {
    for (const offset of [0, 4 << 20]) {
      const own = { "x-cfs-proof": localStorage.getItem("cfs-proof") ?? "", "x-cfs-transfer": transfer, "x-cfs-offset": String(offset) };
      const request = {
        method: "POST",
        headers: { ...own, "content-type": "application/octet-stream" },
        body: new Uint8Array(4 << 20).fill(1),
      };
      await fetch("/dashboard/api/upload-piece", { ...request, referrerPolicy: "strict-origin" });
    }
  }, id);
  expect(await ask(page, "transfer-state", { id })).toContain(`"doneBytes":${8 << 20}`);
  await panel.choose({ left: large });
  await panel.finish();
  expect(await ask(page, "transfer-state", { id })).toContain("another upload to this path");

  await panel.choose({ left: large });
  await panel.press("Replace left");
  await panel.finish("both need space");
  expect(large.equals(await readFile(join(mount, "tight/left")))).toBe(true);
}

async function hideFolderOfGateway({ page }: Desk, mount: string): Promise<void> {
  const versions = join(mount, "bucket/.cfs-s3/versions");
  await mkdir(versions, { recursive: true });
  await writeFile(join(versions, "old"), "kept", { flush: true });
  await writeFile(join(mount, "bucket/object"), "", { flush: true });
  const panel = new TransferPanel(page);
  await panel.goTo("/bucket");
  await expectText(page, "Present files", "object");
  expect(await page.getByRole("region", { name: "Present files", exact: true }).innerText()).not.toContain(".cfs-s3");
  await panel.goTo("/bucket/.cfs-s3/versions");
  await expectText(page, "Present files", "The S3 gateway keeps");
  expect(await page.getByRole("button", { name: "Upload files" }).count()).toBe(0);
  for (const place of [
    { directory: "/bucket/.cfs-s3/versions", name: "old" },
    { directory: "/bucket/\\x2ecfs-s3/versions", name: "old" },
    { directory: "/tight", name: ".cfs-s3" },
  ])
    expect(await ask(page, "upload-begin", { ...place, sizeBytes: 0, mayReplace: true })).toContain("belongs to cfs itself");
  expect(await readFile(join(versions, "old"), "utf8")).toBe("kept");
}

async function refuseChangedFile({ page, cluster }: Desk, mount: string): Promise<void> {
  const [panel, local] = [new TransferPanel(page), join(cluster.base, "changing")];
  await writeFile(local, large);
  await panel.goTo("/");
  const pieces = await panel.holdPieces();
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), panel.press("Upload files")]);
  await chooser.setFiles(local);
  await pieces.whenHeld;
  await writeFile(local, randomBytes(large.length));
  await utimes(local, 1, 1);
  await pieces.release();
  await panel.finish("or it has changed");
  expect(await readdir(mount)).not.toContain("changing");
}

async function keepRolesApart(desk: Desk, mount: string): Promise<void> {
  await mkdir(join(mount, "a"));
  await desk.cfs("admin tenant create a --path /a");
  await symlink("../data", join(mount, "a/link"));
  const upload = { directory: "/data", name: "new", sizeBytes: 0 };
  const operator = await openTab(desk.browser, await (await holderOf(desk, "operator")).link());
  await operator.page.getByRole("link", { name: "Files", exact: true }).click();
  await expectText(operator.page, "Present files", "again");
  expect(await operator.page.getByRole("button", { name: /^(Upload|Download)/ }).count()).toBe(0);
  expect(await ask(operator.page, "upload-begin", upload)).toContain("the role admin");
  expect(await ask(operator.page, "download-begin", { path: "/again" })).toContain("the role admin");
  await operator.page.close();

  const { page, troubles } = await openTab(desk.browser, await (await holderOf(desk, "tenant-admin:a")).link());
  await page.getByRole("link", { name: "Files", exact: true }).click();
  const panel = new TransferPanel(page);
  await panel.choose({ own: "of the tenant" });
  await panel.finish();
  expect(String((await panel.download("/a/own")).bytes)).toBe("of the tenant");
  for (const directory of ["/data", "/a/../data", "/a/link"]) {
    expect(await ask(page, "upload-begin", { ...upload, directory }), directory).toContain('"code"');
    expect(await ask(page, "download-begin", { path: `${directory}/race` }), directory).toContain('"code"');
  }
  expect(await ask(page, "download-begin", { path: "/data/large", snapshot: "monday" })).toContain('"code"');
  for (const wrong of [{ name: ".." }, { name: "a/b" }, { name: "n".repeat(256) }, { name: ".snapshots" }, { name: 7 }, { sizeBytes: -1 }])
    expect(await ask(page, "upload-begin", { ...upload, directory: "/a", ...wrong }), JSON.stringify(wrong)).toMatch(
      /INVALID|NOT_PERMITTED|TOO_LONG/,
    );
  expect([(await readdir(join(mount, "a"))).toSorted(), troubles]).toEqual([["link", "own"], []]);
}

test.skipIf(whySkipped("the dashboard") !== null)("files go up and down in a browser", { timeout: 600_000 }, () =>
  withDesk(async (desk) => {
    const { path } = await desk.cluster.mount("mount", desk.first);
    const data = join(path, "data");
    await mkdir(data);
    await chown(data, 1000, 100);
    await desk.page.getByRole("navigation", { name: "Pages" }).waitFor();
    await moveBothWays(desk, data);
    await neverRunPages(desk, data);
    await storeWholeOrNothing(desk, data);
    await freeSpaceOfLeftUploads(desk, path);
    await hideFolderOfGateway(desk, path);
    await refuseChangedFile(desk, path);
    await keepRolesApart(desk, path);
    const audit = await desk.paste(`cfs admin audit --server ${desk.first.address}`);
    for (const line of [/upload file.*\/data\/large.*ok/, /download file.*monday.*ok/, /upload file.*\/data\/over.*QUOTA/])
      expect(audit).toMatch(line);
    expect(desk.troubles).toEqual([]);
  }),
);
