/** Damaged files, writers and new rows in Chromium, on a real server. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { open, readdir, writeFile } from "node:fs/promises";
import { userInfo } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { expectText } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { inspect, visit, withDesk } from "./desk.ts";
import type { Desk } from "./desk.ts";
import { Dialog } from "./dialog.ts";

/** False while the drive does not have these bytes in a fragment. */
async function spoil(drive: string, bytes: Buffer): Promise<boolean> {
  for (const name of await readdir(join(drive, "segments"))) {
    await using file = await open(join(drive, "segments", name), "r+");
    const at = (await file.readFile()).indexOf(bytes);
    if (at < 0) continue;
    await file.write(Buffer.alloc(bytes.length), 0, bytes.length, at);
    await file.sync();
    return true;
  }
  return false;
}

async function findDamagedFile({ page, cluster, first }: Desk): Promise<void> {
  const content = randomBytes(24 << 20);
  await writeFile(join((await cluster.mount("mount", first)).path, "<b>thesis"), content, { flush: true });
  for (const drive of first.data)
    await expect.poll(() => spoil(drive, content.subarray(100, 132)), { timeout: 60_000, interval: 500 }).toBe(true);
  await visit(page, "Servers");
  await (await Dialog.open(page, "Start a scrub")).finish("has begun");
  await expectText(page, "Scrub", /not repaired.*\/<b>thesis/);
  await inspect(page, "scrub-findings");
}

async function showOwners({ page, cfs }: Desk): Promise<void> {
  await cfs("volume create db --size 4M");
  await cfs("volume attach db --client vm7");
  await cfs(`admin bucket create photos --user ${userInfo().username}`);
  await visit(page, "Volumes");
  await expectText(page, "Volumes", /db\s+in-use[^]*vm7/);
  await inspect(page, "volume-writer");
  await visit(page, "Buckets");
  await expectText(page, "Buckets", "photos");
}

/** Only a far longer list is kept for long enough, so the reply gets its age here. */
async function readListAgain({ page }: Desk): Promise<void> {
  let isOld = true;
  await page.route("**/api/browseDirectory", async (route) => {
    isOld &&= route.request().postData()?.includes('"readsAgain":true') !== true;
    const response = await route.fetch();
    await route.fulfill({ response, body: (await response.text()).replace('"page":{', isOld ? '$&"ageMs":60000,' : "$&") });
  });
  await visit(page, "Files");
  const button = page.getByRole("button", { name: "Read it again" });
  await button.waitFor();
  await inspect(page, "old-list");
  await button.press("Enter");
  await button.waitFor({ state: "detached" });
  await page.unrouteAll({ behavior: "wait" });
}

test.skipIf(whySkipped("the dashboard") !== null)(
  "the dashboard names damaged files and writers, and reads a list again",
  { timeout: 600_000 },
  () =>
    withDesk(async (desk) => {
      await findDamagedFile(desk);
      await showOwners(desk);
      await readListAgain(desk);
      expect(desk.troubles).toEqual([]);
    }),
);
