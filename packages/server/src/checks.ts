/**
 * What `cfs doctor` and `cfs setup` ask before a server runs, answered by the code that the server
 * itself uses. Nothing here writes anything.
 */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { mustBeOutsideCfs, silentLogger, SteadyClock, systemClock, systemRandom } from "@cfs/core";
import { directoryError, mustBeFit, mustBePrivate } from "@cfs/drives";
import { checkNew, DeviceIo, isDeviceMissing, readIdentity, RingIo } from "@cfs/storage";
import type { DeviceWish, DriveIdentity } from "@cfs/storage";
import type { BucketAddress } from "@cfs/tier";

export async function diskAccess(): Promise<Pick<RingIo, "kind" | "description">> {
  await using io = await RingIo.open();
  return { kind: io.kind, description: io.description };
}

/** Throws why a server of a cluster would refuse the directory. Null if it is empty. */
export async function checkDrive(path: string): Promise<DriveIdentity | null> {
  mustBeOutsideCfs([path]);
  await readdir(path).catch((reason: unknown) => {
    throw directoryError(path, reason);
  });
  await mustBePrivate([path]);
  await mustBeFit([path]);
  await using io = await RingIo.open();
  return await (existsSync(`${path}/identity.json`) ? readIdentity(io, path) : checkNew(io, path).then(() => null));
}

/** Where the raw device of this drive was, if it has one that cannot be found. Else null. */
export async function missingDeviceOf(path: string): Promise<string | null> {
  const device = (await checkDrive(path))?.device;
  return device !== undefined && (await isDeviceMissing(device, path)) ? device.path : null;
}

/**
 * Throws why a server would refuse the device for the new drive in this directory. Returns
 * MAJOR:MINOR.
 */
export async function checkDevice(folder: string, wish: DeviceWish): Promise<string> {
  await using io = new DeviceIo({ io: await RingIo.open(), clock: systemClock(), logger: silentLogger });
  return await io.devices.check(folder, wish);
}

/** Throws unless the bucket answers to the credentials of this process. */
export async function greetBucket(address: BucketAddress): Promise<void> {
  const { openBucket } = await import("@cfs/tier/recovery");
  using clock = new SteadyClock(systemClock());
  using bucket = await openBucket({ clock, random: systemRandom() }, address);
  await bucket.greet();
}
