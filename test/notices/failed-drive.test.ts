/** From the mail about a failed drive to its replacement, in Chromium. Needs root and /dev/fuse. */
import { mkdir, readFile, rename } from "node:fs/promises";
import { join } from "node:path";
import { MailServer } from "@cfs/notices/testing";
import { expect, test } from "vitest";
import { inspect, visit, withDesk } from "../dashboard/desk.ts";
import type { Desk } from "../dashboard/desk.ts";
import { Dialog } from "../dashboard/dialog.ts";
import { expectText } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { patiently } from "./mail-flags.ts";

async function addTarget({ page }: Desk, { url, user, password, ca }: MailServer): Promise<void> {
  await visit(page, "Notices");
  const fields = { Name: "ops", Recipients: "ops@example.org", "Mail server": url, User: user, Password: `not the ${password}` };
  const dialog = await Dialog.open(page, "Add a target of notices", fields);
  await dialog.box.getByText("More settings").press("Enter");
  await dialog.fill({ "Certificate of a private authority": ca });
  await dialog.submit("refuses the user or the password");
  await inspect(page, "notice-add");
  await dialog.fill({ Password: password });
  expect(await dialog.command()).not.toContain(password);
  await dialog.finish("is added");
}

async function breakTarget({ cluster, first, page }: Desk, mail: MailServer): Promise<void> {
  mail.password = "another";
  await visit(page, "Notices");
  await (await Dialog.open(page, "Test the target ops")).finish("refuses the user or the password");
  await expectText(page, "Notices", "fails");
  await inspect(page, "notices");
  for (const words of [["notify", "list"], ["status"]]) {
    const { code, stdout } = await cluster.cfs(["admin", ...words, "--server", first.address]);
    expect([code, stdout]).toEqual([3, expect.stringMatching(/! .*ops: .* refuses the user/)]);
  }
  expect(await (await fetch(new URL("/metrics", page.url()))).text()).toMatch(/^cfs_notice_target_failing\{target="hidden-\w+"\} 1$/m);
}

test.skipIf(whySkipped("notices") !== null)(
  "a drive fails, its mail leads to the replacement, and all is well",
  { timeout: 600_000 },
  async () => {
    await using mail = await MailServer.listen();
    await withDesk(async (desk) => {
      const [{ cluster, first, page, cfs }, { password }] = [desk, mail];
      const [[kept = "", lost = ""], fresh] = [first.data, join(cluster.base, "fresh")];
      await addTarget(desk, mail);
      await Promise.all([rename(lost, join(cluster.base, "gone")), mkdir(fresh)]);
      await expect.poll(() => mail.subjects, patiently).toEqual(["test of ops", expect.stringMatching(/^warning: drive .*n1d2/)]);
      const text = mail.mails[1]?.text ?? "";
      expect(text).toMatch(/next: cfs admin drive replace \w{8} NEWDIR/);

      // A mail seldom comes within the hours of a sign-in.
      await page.context().clearCookies();
      await page.goto(/dashboard: (\S+)/.exec(text)?.[1] ?? "");
      await page.getByText("open the link that it prints").waitFor();
      await page.goto((await cfs<{ url: string }>("admin dashboard")).url);
      await expectText(page, "The drive of your notice", "Replace the drive");
      await inspect(page, "noticed-drive");
      await (await Dialog.open(page, /^Replace the drive/, { "Directory of the new drive": fresh })).finish("The drive is replaced");
      await expect.poll(() => mail.subjects.slice(2), patiently).toEqual(["all is well"]);

      await breakTarget(desk, mail);
      for (const file of [first.logPath, join(kept, "audit.log"), join(kept, "history.log"), join(fresh, "notices.json")]) {
        expect(await readFile(file, "utf8")).toContain("ops");
        expect(await readFile(file, "utf8")).not.toContain(password);
      }
      const dialog = await Dialog.open(page, "Remove the target ops");
      await dialog.confirm("ops");
      await dialog.finish("is removed");
      expect(await cfs("admin notify list")).toEqual({ targets: [] });
    });
  },
);
