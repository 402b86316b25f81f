/** A bad morning, in Chromium and with a real login provider. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { expectText, openTab } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { inspect, visit, withDesk } from "./desk.ts";
import { Dialog } from "./dialog.ts";
import { signIn, TestProvider } from "./provider.ts";

function statusOf(page: Page, name: string, request: object): Promise<number> {
  return page.evaluate(
    async ({ path, body }) => {
      const headers = { "x-cfs-proof": localStorage.getItem("cfs-proof") ?? "" };
      return (await fetch(path, { method: "POST", headers, body, referrerPolicy: "strict-origin" })).status;
    },
    { path: `/dashboard/api/${name}`, body: JSON.stringify(request) },
  );
}

test.skipIf(whySkipped("an operator in the dashboard") !== null)(
  "an operator replaces a drive and brings a directory back, and a viewer can do neither",
  { timeout: 300_000 },
  () =>
    withDesk(async ({ cluster, first, browser, page: adminPage, cfs, paste }) => {
      const { origin } = new URL(adminPage.url());
      await adminPage.close();
      await using provider = await TestProvider.start({ accounts: { olga: ["storage"], vic: ["staff"] }, dashboards: [origin] });
      await cfs(`admin login-provider set ${provider.flags.join(" ")} --map storage=operator --map staff=viewer`);
      const { path: root } = await cluster.mount();
      const content = randomBytes(2 << 20);
      const newPath = join(cluster.base, "spare");
      await cfs("policy set / trash=1d");
      await mkdir(join(root, "payroll/june"), { recursive: true });
      await writeFile(join(root, "payroll/june/list"), content, { flush: true });
      await rm(join(root, "payroll"), { recursive: true });
      await mkdir(newPath);
      await rename(first.data[1], join(cluster.base, "gone"));

      const viewer = await openTab(browser, origin);
      await signIn(viewer.page, "vic");
      await viewer.page.getByText("cfs admin drive replace").first().waitFor();
      await inspect(viewer.page, "viewer");
      expect(await viewer.page.getByRole("button", { name: /^Replace/ }).count()).toBe(0);
      expect(await viewer.page.getByRole("navigation").innerText()).not.toContain("Files");
      expect(await statusOf(viewer.page, "driveReplace", { newPath })).toBe(403);
      expect(await statusOf(viewer.page, "restoreStart", { path: "/payroll" })).toBe(403);
      expect([await readdir(newPath), await readdir(root)]).toEqual([[], []]);

      const { page, troubles } = await openTab(browser, origin);
      await signIn(page, "olga");
      const dialog = await Dialog.open(page, /^Replace the drive .*n1d2/, { "Directory of the new drive": newPath });
      expect(await dialog.box.innerText(), "only an admin names devices").not.toContain("Raw device");
      await dialog.finish("is replaced");
      await visit(page, "Files");
      await (await Dialog.open(page, "Restore /payroll from the trash")).finish("is restored");
      await inspect(page, "operator");
      expect(content.equals(await readFile(join(root, "payroll/june/list")))).toBe(true);
      expect(await cfs("admin drive list")).toMatchObject({ drives: [{ path: first.data[0] }, { path: newPath }] });
      const audit = await paste(`cfs admin audit --server ${first.address}`);
      expect(audit).toMatch(/olga@example.org.*replace drive[^]*olga@example.org.*start restore/);

      await expectText(viewer.page, "Latest events", /restore/);
      expect(await viewer.page.content()).not.toContain("payroll");
      expect([...troubles, ...viewer.troubles]).toEqual([]);
    }),
);
