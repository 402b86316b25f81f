/** The flags that give new drives raw devices, and the question before one is wiped. */
import { resolve } from "node:path";
import { CfsError, withoutCallNames } from "@cfs/core";
import { type Command, Option } from "commander";
import type { Ui } from "../output/output.ts";
import { confirm } from "./confirm.ts";
import { flag, parsePath, repeatedFlag, UsageError } from "./parse.ts";

export interface WipeFlags {
  readonly wipe?: true;
  readonly yes?: true;
}

export interface DeviceWish {
  readonly path: string;
  readonly wipe: boolean;
}

export function parseDevice(text: string): string {
  if (text.trim() === "") throw new UsageError("--device needs a block device, not an empty text");
  return resolve(parsePath(text));
}

export function wipeOption(): Option {
  return new Option("--wipe", "destroy a file system or whatever else is on the device; it names that, and asks");
}

export function devicesOption(): Option {
  const purpose = "store the file data of a new drive on this raw device; give one for each --data, in the same order";
  return new Option("--device <path>", purpose).argParser(repeatedFlag(parseDevice));
}

function withWipeFlags(command: Command): Command {
  return command.addOption(wipeOption()).option("--yes", "do not ask before --wipe");
}

export function withDeviceFlag(command: Command): Command {
  const purpose = "store file data on this raw device; the directory keeps identity, journal and state";
  return withWipeFlags(command.option("--device <path>", purpose, flag(parseDevice)));
}

export function withDevicesFlag(command: Command): Command {
  return withWipeFlags(command.addOption(devicesOption()));
}

/** By the directory of each drive. */
export function pairDevices(data: readonly string[], devices: readonly string[] = []): Map<string, DeviceWish> {
  if (devices.length > 0 && devices.length !== data.length)
    throw new UsageError(
      `the numbers of directories (${data.length}) and devices (${devices.length}) differ`,
      "give one --device for each --data; add other drives later: cfs admin drive add",
    );
  return new Map(devices.map((path, at) => [data[at] as string, { path, wipe: false }]));
}

export function mustHaveDevice({ wipe }: WipeFlags, hasDevice: boolean): void {
  if (wipe && !hasDevice) throw new UsageError("--wipe needs --device");
}

/** Tries without wiping first, because the refusal says what the device has. */
export async function wipingIfAllowed<T>({ wipe, yes }: WipeFlags, ui: Ui, attempt: (wipe: boolean) => Promise<T>): Promise<T> {
  try {
    return await attempt(false);
  } catch (reason) {
    const isFilled = reason instanceof CfsError && reason.code === "NOT_EMPTY" && String(reason.details["next"]).includes("--wipe");
    if (!wipe || !isFilled) throw reason;
    const content = withoutCallNames(reason.text);
    if (!yes && !process.stdin.isTTY) throw new UsageError(`--wipe would destroy data: ${content}`, "add --yes");
    ui.note(`${content}; --wipe destroys that for good`);
    if (!yes) await confirm("Destroy all data on this device?", ui);
    return attempt(true);
  }
}
