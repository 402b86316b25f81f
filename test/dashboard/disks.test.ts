/** A failing disk, from its warning to its replacement, in Chromium. Needs root. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { FakeDisks } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { inspect, visit, withDesk } from "./desk.ts";
import { Dialog } from "./dialog.ts";

test.skipIf(whySkipped("disks in the dashboard") !== null)(
  "a warning leads to the disk, and to its replacement",
  { timeout: 300_000 },
  async () => {
    using disks = new FakeDisks();
    vi.stubEnv("CFS_DISKS_ROOT", disks.root);
    await withDesk(async ({ cluster, page, troubles, cfs }) => {
      const [old, fresh] = [join(cluster.base, "old"), join(cluster.base, "fresh")];
      await Promise.all([mkdir(old), mkdir(fresh)]);
      disks.add(old, { serial: "ZL2K8Q4M", model: "<b>ACME</b>", slot: "Slot 04" });
      await cfs(`admin drive add ${old}`);
      await disks.announceFailure("ZL2K8Q4M");
      let dialog = await Dialog.open(page, /^Locate the drive .*old/);
      await dialog.says(/ZL2K8Q4M[^]*<b>ACME<\/b>[^]*Slot 04/);
      const metrics = await (await fetch(new URL("/metrics", page.url()))).text();
      expect(metrics).toMatch(/cfs_disk_failing.*serial="ZL2K8Q4M"} 1\n[^]*cfs_disk_temperature_celsius.*} 35\n/);
      await dialog.box.getByRole("button", { name: "Light on" }).press("Enter");
      await dialog.says("The light is on");
      expect(disks.read("sys/class/enclosure/0:0:9:0/Slot 04/locate")).toBe("1");
      await inspect(page, "locate");
      await dialog.close();
      await visit(page, "Servers");
      await page.getByText("<b>ACME</b>, serial ZL2K8Q4M · 35 °C").waitFor();
      await inspect(page, "disks");
      dialog = await Dialog.open(page, /^Replace the drive .*old/, { "Directory of the new drive": fresh });
      await dialog.says("serial ZL2K8Q4M, in Slot 04");
      await dialog.finish("is replaced");
      expect(await cfs("admin status")).toMatchObject({ warnings: [] });
      expect(troubles).toEqual([]);
    });
  },
);
