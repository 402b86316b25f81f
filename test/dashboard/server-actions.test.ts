/** Servers and drives, changed in Chromium. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { mkdir, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { DriveListReply, NodeListReply } from "@cfs/api";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { expectText } from "../insight/browser.ts";
import { whySkipped } from "../settings.ts";
import { inspect, visit, withDesk } from "./desk.ts";
import type { Desk } from "./desk.ts";
import { Dialog } from "./dialog.ts";

async function drives({ cluster, first, page, cfs, paste }: Desk): Promise<void> {
  const [fresh = "", added = "", last = ""] = ["it's  <b>$new", "added", "la'st"].map((name) => join(cluster.base, name));
  await Promise.all([fresh, added, last].map((path) => mkdir(path)));
  await visit(page, "Servers");
  let dialog = await Dialog.open(page, /^Replace the drive .*n1d2/, { "Directory of the new drive": `${fresh}/` });
  await dialog.says("are moved");
  // An open dialog must learn that its drive has died.
  await rename(first.data[1] ?? "", join(cluster.base, "gone"));
  await dialog.says("MiB are rebuilt");
  await inspect(page, "replace");
  await dialog.finish("The drive is replaced");
  dialog = await Dialog.open(page, /^Remove the drive .*n1d1/);
  await dialog.refuses("only 1 would remain");
  await dialog.close();
  dialog = await Dialog.open(page, "Add a drive to server 1", { "Directory of the new drive": added });
  await dialog.finish("is in service");
  dialog = await Dialog.open(page, /^Replace the drive .*added/, { "Directory of the new drive": last });
  await paste(await dialog.command());
  await dialog.close();
  dialog = await Dialog.open(page, /^Remove the drive .*la'st/);
  await dialog.confirm((await dialog.command()).split(" ")[4] ?? "");
  await dialog.finish("you can take it out");
  expect((await cfs<DriveListReply>("admin drive list")).drives.map(({ path }) => path)).toEqual([first.data[0], fresh]);
}

async function grow({ cluster, page, paste }: Desk): Promise<void> {
  const refused = await Dialog.open(page, "Drain server 1");
  await refused.refuses("cannot be drained");
  await refused.close();
  for (const number of [2, 3, 4]) {
    const paths = ["a", "b"].map((name) => join(cluster.base, `n${number} ${name}`));
    await Promise.all(paths.map((path) => mkdir(path)));
    const dialog = await Dialog.open(page, "Add a server", { Drives: paths.join(", ") });
    await dialog.submit("Run this");
    // The janitor of the testbed ends it.
    await paste(
      `(${await dialog.command()} --listen 127.0.0.1:${await freePort()}) >${cluster.base}/node${number}.log 2>&1 &`,
      `home${number}`,
    );
    await dialog.close();
    await expectText(page, "All servers", `${number} of ${number} up`);
  }
}

async function maintenance({ page, cfs }: Desk): Promise<void> {
  // The new servers get their votes and their share first.
  await expect.poll(() => cfs("admin preview maintenance 4"), { timeout: 90_000, interval: 1_000 }).toMatchObject({ driveCount: 6 });
  expect(await cfs("admin maintenance list")).toMatchObject({ servers: [] });
  const dialog = await Dialog.open(page, "Maintenance of server 4", { Duration: "90 min" });
  await dialog.finish("you can stop it");
  expect(await cfs("admin maintenance list")).toMatchObject({ servers: [{ number: 4, leftSec: expect.closeTo(5_400, -3) as unknown }] });
  await (await Dialog.open(page, "End maintenance of server 4")).finish("out of maintenance");
  expect(await cfs("admin maintenance list")).toMatchObject({ servers: [] });
}

async function shrink({ page, cfs, paste }: Desk): Promise<void> {
  const draining = async (): Promise<boolean[]> => (await cfs<NodeListReply>("admin node list")).nodes.map(({ isDraining }) => isDraining);
  let dialog = await Dialog.open(page, "Drain server 4");
  await dialog.says("keeps its redundancy");
  expect(await draining()).not.toContain(true);
  const line = await dialog.command();
  await dialog.submit("You can close this dialog");
  await page.reload();
  await expectText(page, "Rebuilds and drains", /Server 4 (drains|is drained)/);
  await inspect(page, "servers");
  await (await Dialog.open(page, "Undo drain of server 4")).finish("takes data again");
  expect(await draining()).not.toContain(true);
  await paste(line);
  dialog = await Dialog.open(page, "Remove server 4");
  await dialog.confirm("server 4");
  await dialog.finish("is removed");
  expect(await draining()).toEqual([false, false, false]);
}

test.skipIf(whySkipped("the actions of the dashboard") !== null)(
  "a browser replaces a drive, and adds and removes servers",
  async () => {
    await withDesk(async (desk) => {
      await writeFile(join((await desk.cluster.mount()).path, "file"), randomBytes(8 << 20), { flush: true });
      for (const step of [drives, grow, maintenance, shrink]) await step(desk);
      expect(desk.troubles).toEqual([]);
    });
  },
  400_000,
);
