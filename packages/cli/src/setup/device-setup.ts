/**
 * `cfs setup device`: gives the servers of this host a raw device for a later drive, or takes it
 * back.
 */
import { shellWord } from "@cfs/core";
import type { Ui } from "../output/output.ts";
import { configuredInstances } from "./config-files.ts";
import { giveDevices, isSandboxOpen, takeDevice } from "./device-access.ts";
import { checkLaterDevice } from "./device-checks.ts";
import { serviceUser } from "./service-user.ts";
import { hasSystemd } from "./systemd.ts";

export async function setUpDevice(path: string, ui: Ui): Promise<void> {
  const node = await checkLaterDevice(path, ui);
  const units = configuredInstances().map(({ unit }) => unit);
  const needsRestart = hasSystemd() && !isSandboxOpen() && units.length > 0;
  await giveDevices([node], await serviceUser(ui.signal), ui);
  const device = node.lastingName ?? path;
  ui.result({ device, needsRestart }, () => {
    ui.print(`the user cfs owns ${device}`);
    const [unit] = units.length === 1 ? units : ["cfs-server@NUMBER"];
    if (needsRestart) ui.print(`a server that runs now sees no device, so restart it once: systemctl restart ${unit}`);
    ui.print(`to use it: cfs admin drive add DIR --device ${shellWord(device)}`);
  });
}

export async function removeDevice(path: string, ui: Ui): Promise<void> {
  const device = await takeDevice(path, ui);
  ui.result({ device }, () => ui.print(`the servers of this host can no longer open ${device}; its data stays`));
}
