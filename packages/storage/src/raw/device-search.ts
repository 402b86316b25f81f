/**
 * Finds the raw device of a drive by its labels, because the kernel can rename it. It only reads.
 *
 *   DRIVE/device-ID-BYTES   empty; made before the device gets its labels
 *
 * By that name a format that was interrupted knows its own device, and so does a salvage without
 * identity.json.
 */
import { CfsError } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { isDeviceName } from "../device/identity.ts";
import type { DeviceName } from "../device/identity.ts";
import { blockBytes } from "../device/io.ts";
import { machineDevices } from "./block-devices.ts";
import type { BlockDevice, BlockDevices } from "./block-devices.ts";
import { decodeLabel, newestOf } from "./label-format.ts";
import type { Label } from "./label-format.ts";

export interface FoundDevice {
  readonly device: BlockDevice;
  readonly label: Label;
}

export function claimName({ id, sizeBytes }: DeviceName): string {
  return `device-${id}-${sizeBytes}`;
}

/** Null for any other name. The claim has no path. */
export function claimIn(name: string): DeviceName | null {
  const [, id, sizeBytes] = /^device-([0-9a-f]{32})-([1-9]\d{0,15})$/.exec(name) ?? [];
  return id === undefined ? null : { id, path: "", sizeBytes: Number(sizeBytes) };
}

/** Of a device that had this size when it was formatted. */
export function labelBlocksOf(sizeBytes: number): [number, number] {
  return [0, Math.floor(sizeBytes / blockBytes) - 1];
}

/** The labels that are whole. It fails only if it finds none, and a read has failed. */
export async function labelsOn(host: BlockDevices, device: BlockDevice, sizeBytes: number): Promise<Label[]> {
  const results = await Promise.allSettled(labelBlocksOf(sizeBytes).map((block) => host.readBlock(device, block)));
  const labels = results.flatMap((result) => (result.status === "fulfilled" ? (decodeLabel(result.value, device.path, crc32c) ?? []) : []));
  for (const result of results) if (result.status === "rejected" && labels.length === 0) throw result.reason;
  return labels;
}

async function ifNamed(host: BlockDevices, device: BlockDevice, name: DeviceName): Promise<FoundDevice | null> {
  const labels = await labelsOn(host, device, name.sizeBytes);
  const label = newestOf(labels);
  // With one label of another drive, a later format has taken the device.
  return label !== undefined && labels.every(({ deviceId }) => deviceId === name.id) ? { device, label } : null;
}

async function namedAmong(host: BlockDevices, devices: readonly BlockDevice[], name: DeviceName): Promise<FoundDevice[]> {
  const results = await Promise.allSettled(devices.map((device) => ifNamed(host, device, name)));
  return results.flatMap((result) => (result.status === "fulfilled" ? (result.value ?? []) : []));
}

export async function findDevice(host: BlockDevices, name: DeviceName, drive: string): Promise<FoundDevice> {
  let [known, reason] = [null as FoundDevice | null, `${name.path} does not have its label`];
  try {
    if (name.path !== "") known = await ifNamed(host, await host.at(name.path), name);
  } catch (cause) {
    const error = CfsError.from(cause);
    if (error.code === "NOT_SUPPORTED") throw error;
    reason = error.text;
  }
  if (known?.device.users.length === 0) return known;
  // Each path of a multipath device shows its labels too, and has a holder.
  const others = (await host.ofSizeOrMore(name.sizeBytes)).filter(({ users }) => users.length === 0);
  const { same = [], larger = [] } = Object.groupBy(others, ({ sizeBytes }) => (sizeBytes === name.sizeBytes ? "same" : "larger"));
  // It may have grown. But any disk can hang, so the others are read only if that is needed.
  const found = await namedAmong(host, same, name);
  if (found.length === 0) found.push(...(await namedAmong(host, larger, name)));
  if (found.length > 1)
    throw new CfsError("NO_DEVICE", `${found.map(({ device }) => device.path).join(" and ")} have the label of ${drive}`, {
      details: { next: "one is a copy; detach it" },
    });
  const one = found[0] ?? known;
  if (one === null) throw new CfsError("NO_DEVICE", `the device of ${drive} is missing${name.path === "" ? "" : `: ${reason}`}`);
  return one;
}

/** `name` is the unchecked field of an identity. An open of the drive reports other faults. */
export async function isDeviceMissing(name: unknown, drive: string): Promise<boolean> {
  if (!isDeviceName(name)) return false;
  return await findDevice(machineDevices, name, drive).then(
    () => false,
    (reason: unknown) => CfsError.from(reason).code === "NO_DEVICE",
  );
}
