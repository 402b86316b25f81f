/** Drives with raw devices, in Chromium. Needs root, /dev/fuse and loop devices. */
import { mkdir, symlink } from "node:fs/promises";
import { join } from "node:path";
import type { DriveListReply } from "@cfs/api";
import { TestDevice, whyNoDrives } from "@cfs/testkit";
import { expect, test } from "vitest";
import { expectText } from "../insight/browser.ts";
import { shell } from "../rescue/reports.ts";
import { whySkipped } from "../settings.ts";
import { inspect, visit, withDesk } from "./desk.ts";
import { Dialog } from "./dialog.ts";

const reason = whySkipped("raw devices in the dashboard") ?? (await whyNoDrives("loop"));
const [directoryLabel, deviceLabel] = ["Directory of the new drive", "Raw device (optional)"];

test.skipIf(reason !== null)("an admin adds and replaces drives with devices, and wipes none", { timeout: 300_000 }, () =>
  withDesk(async ({ cluster, page, troubles, cfs }) => {
    const [added = "", next = "", link = ""] = ["added", "next", "it's <b>"].map((name) => join(cluster.base, name));
    await Promise.all([added, next].map((path) => mkdir(path)));
    const [used, empty] = [await TestDevice.make(`${added}.img`, 1 << 30), await TestDevice.make(`${next}.img`, 1 << 30)];
    await shell('mkfs.ext4 -q -L "<i>photos</i>" "$1"', used.path);
    await symlink(used.path, link);
    await visit(page, "Servers");

    let dialog = await Dialog.open(page, "Add a drive to server 1", { [directoryLabel]: added, [deviceLabel]: "nvme1n1" });
    await dialog.refuses("a path begins with /");
    await dialog.fill({ [deviceLabel]: link });
    await dialog.says(`File data goes to ${link}`);
    await dialog.submit('a file system (ext4) with the label "<i>photos</i>"');
    const command = (await dialog.command()).replace(" --server", " --wipe --server");
    await dialog.says(`run "${command}" in a terminal`);
    expect(troubles).toEqual([]);
    await inspect(page, "device");
    await dialog.close();
    expect(await shell('blkid -p -o value -s TYPE "$1"', used.path)).toBe("ext4\n");
    await cfs(`${command.replace(/^cfs | --server.*/g, "")} --yes`);
    await expectText(page, "All servers", new RegExp(`Raw device ${used.path}[^]*No NVMe passthrough: \\S[^]*No write streams: \\S`));

    dialog = await Dialog.open(page, /^Replace the drive .*added/, { [directoryLabel]: next, [deviceLabel]: empty.path });
    await dialog.finish("The drive is replaced");
    const { drives } = await cfs<DriveListReply>("admin drive list");
    expect(drives.flatMap(({ path, device }) => (device ? [path, device.path] : []))).toEqual([next, empty.path]);
  }),
);
