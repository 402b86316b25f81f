/**
 * Makes a block device the device of a drive.
 *
 * Invariant: nothing is written to a device that is in use, and nothing without `wipe` to one that
 * has a signature, a partition table or the label of another drive.
 */
import { isAbsolute } from "node:path";
import { CfsError, formatBytes, inParallel } from "@cfs/core";
import { crc32c } from "@cfs/native";
import type { DeviceWish } from "../device/devices.ts";
import type { DeviceName } from "../device/identity.ts";
import { blockBytes, openPlain } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import { nullIfMissing } from "../segment/container-files.ts";
import type { BlockDevice, BlockDevices } from "./block-devices.ts";
import { claimIn, claimName, labelBlocksOf, labelsOn } from "./device-search.ts";
import { encodeLabel, guardBlocks, Layout, shareBlocksMax, areaCountMax } from "./label-format.ts";
import type { Label } from "./label-format.ts";
import { Medium } from "./medium.ts";
import { encodeTable } from "./area-format.ts";

export interface NewDeviceParts {
  readonly io: Io;
  readonly host: BlockDevices;
  /** For tests with many small areas. */
  readonly shareBlocks?: number | undefined;
}

export const deviceBytesMin: number = 256 << 20;
const deviceBytesMax = shareBlocksMax * areaCountMax * blockBytes;
const areasPerWrite = 256;
const otherDrive = "the data of a drive of cfs";

/** The kernel refuses that while a mount, a holder or another server has the device. */
export async function claim(io: Io, { path, users }: BlockDevice): Promise<IoFile> {
  const busy = (why: string, cause?: unknown): CfsError =>
    new CfsError("BUSY", `${path} is in use: ${why}`, { cause, details: { next: "name another device; cfs never takes one in use" } });
  if (users.length > 0) throw busy(users.join(", "));
  try {
    return await io.open(path, { ...openPlain, direct: true, exclusive: true });
  } catch (cause) {
    const { code } = CfsError.from(cause);
    if (code === "BUSY") throw busy("a program has it, such as a server of cfs", cause);
    if (code !== "ACCESS_DENIED" && code !== "NOT_PERMITTED") throw cause;
    throw new CfsError("ACCESS_DENIED", `the user of the server may not write to ${path}`, {
      cause,
      details: { next: 'see "Give the server its devices" in docs/operating/raw-devices.md' },
    });
  }
}

/** For people. A format of this folder that was interrupted has left nothing of value. */
async function contentOf({ io, host }: NewDeviceParts, folder: string, device: BlockDevice): Promise<string[]> {
  // Whoever checks may make the folder later.
  const ownIds = ((await io.list(folder).catch(nullIfMissing)) ?? []).map((name) => claimIn(name)?.id);
  const labels = await labelsOn(host, device, device.sizeBytes);
  const foreign = labels.filter(({ deviceId }) => !ownIds.includes(deviceId));
  const drives = foreign.map(({ deviceId, clusterId }) => `${otherDrive}: drive ${deviceId.slice(0, 8)} of cluster ${clusterId}`);
  return [...(await host.signaturesOn(device, labels[0]?.deviceId)), ...new Set(drives)];
}

function notEmpty(path: string, content: readonly string[]): CfsError {
  const check = content.some((one) => one.startsWith(otherDrive)) ? "see if its cluster still has that drive: cfs admin drive list; " : "";
  const next = `${check}if you are sure that nobody needs that, add --wipe; it destroys all data on the device`;
  return new CfsError("NOT_EMPTY", `${path} has ${content.join(", and ")}`, { details: { next } });
}

/** Throws why the device cannot become that of this folder. It writes nothing. */
export async function checkDevice(parts: NewDeviceParts, folder: string, { path, wipe }: DeviceWish): Promise<BlockDevice> {
  if (!isAbsolute(path) || path.includes("\0")) throw new CfsError("INVALID", "a device is named by its whole path, such as /dev/nvme0n1");
  const device = await parts.host.at(path);
  if (device.flaw !== null) throw new CfsError("INVALID", `${path} cannot be the device of a drive: ${device.flaw}`);
  await parts.io.close(await claim(parts.io, device));
  if (device.sizeBytes < deviceBytesMin || device.sizeBytes > deviceBytesMax) {
    const [has, least, most] = [device.sizeBytes, deviceBytesMin, deviceBytesMax].map((bytes) => formatBytes(bytes));
    throw new CfsError("INVALID", `${path} has ${has}; the device of a drive needs ${least} to ${most}`);
  }
  const content = await contentOf(parts, folder, device);
  if (content.length > 0 && !wipe) throw notEmpty(path, content);
  return device;
}

/** Of the stretches from `firstArea` on. They are on stable storage when it resolves. */
export async function writeEmptyTables(medium: Medium, layout: Layout, firstArea = 0): Promise<void> {
  await inParallel(layout.groups(areasPerWrite, firstArea), 2, async ({ begin, count: length }) => {
    const bytes = Buffer.concat(Array.from({ length }, (_, at) => encodeTable(layout, begin + at, { sequence: 0, records: new Map() })));
    for (const copy of [0, 1] as const) await medium.write(layout.firstBlockOf(begin, copy), bytes);
  });
  await medium.flush();
}

/** The labels come last, so a device that has one has all its tables. */
export async function writeEmptyDevice(medium: Medium, label: Label): Promise<void> {
  await medium.probe();
  await medium.zero([0, label.blockCount - guardBlocks].map((block) => ({ block, count: guardBlocks })));
  await writeEmptyTables(medium, new Layout(label, crc32c));
  for (const block of labelBlocksOf(label.blockCount * blockBytes)) await medium.write(block, encodeLabel(label, crc32c));
  await medium.flush();
}

export async function formatDevice(
  parts: NewDeviceParts,
  folder: string,
  wish: DeviceWish,
  ids: Pick<Label, "deviceId" | "clusterId">,
): Promise<DeviceName> {
  const { io, host, shareBlocks = shareBlocksMax } = parts;
  const device = await checkDevice(parts, folder, wish);
  if (wish.wipe) await host.wipe(device);
  const file = await claim(io, device);
  try {
    // Only now can nobody else take it.
    const content = wish.wipe ? [] : await contentOf(parts, folder, device);
    if (content.length > 0) throw notEmpty(wish.path, content);
    const name = { id: ids.deviceId, path: wish.path, sizeBytes: device.sizeBytes };
    await io.close(await io.open(`${folder}/${claimName(name)}`, { ...openPlain, create: true }));
    await io.syncDirectory(folder);
    await writeEmptyDevice(new Medium(io, file), { ...ids, blockCount: Math.floor(device.sizeBytes / blockBytes), shareBlocks });
    return name;
  } finally {
    await io.close(file);
  }
}
