/** Looks at the raw devices of new drives before a server starts, and asks before any is wiped. */
import { existsSync } from "node:fs";
import type { ServerOptions } from "@cfs/server";
import { mustHaveDevice, wipingIfAllowed } from "../input/device-flags.ts";
import type { DeviceWish, WipeFlags } from "../input/device-flags.ts";
import type { Ui } from "../output/output.ts";

/** It writes nothing. The result says which devices the server may wipe. */
export async function confirmDevices(
  { devices = new Map() }: Pick<ServerOptions, "devices">,
  flags: WipeFlags,
  ui: Ui,
): Promise<ReadonlyMap<string, DeviceWish>> {
  mustHaveDevice(flags, devices.size > 0);
  // Only a start on empty directories formats anything.
  if (!flags.wipe || [...devices.keys()].some((folder) => existsSync(`${folder}/identity.json`))) return devices;
  const [{ checkDevice }, confirmed] = [await import("@cfs/server"), new Map<string, DeviceWish>()];
  // Nobody is asked about one device while another one cannot be used at all.
  for (const [folder, { path }] of devices) await checkDevice(folder, { path, wipe: true });
  for (const [folder, { path }] of devices) {
    await wipingIfAllowed(flags, ui, async (wipe) => {
      await checkDevice(folder, { path, wipe });
      confirmed.set(folder, { path, wipe });
    });
  }
  return confirmed;
}
