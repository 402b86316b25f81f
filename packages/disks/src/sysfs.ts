/**
 * The disks under a directory, through partitions, LVM, LUKS, md and btrfs, and what the kernel
 * knows of them. `root` has the directories proc, sys, run and dev.
 *
 * Invariants: nothing here rejects or needs a privilege. The kernel has these answers in memory, so
 * no disk wakes up. Only virtio asks its host for the serial number.
 */
import { readdir, readFile, realpath, stat } from "node:fs/promises";
import { basename, dirname } from "node:path";
import type { Disk } from "@cfs/api";
import { diskOf, disksPerDriveMax, plainText } from "./disk-records.ts";

export interface Mount {
  /** MAJOR:MINOR. */
  readonly device: string;
  readonly type: string;
  readonly source: string;
}

export interface KernelDisk {
  readonly directory: string;
  /** It changes when another disk gets the same name. */
  readonly key: string;
  readonly disk: Disk;
}

const layersMax = 16;
const loopsMax = 2;
const sectorBytes = 512;
const vpdHeaderBytes = 4;
const pciAddress = /^[\da-f]{4,}:[\da-f]{2}:[\da-f]{2}\.\d$/;

export const textOf = (path: string, encoding: BufferEncoding = "utf8"): Promise<string> => readFile(path, encoding).catch(() => "");
export const lineOf = async (path: string): Promise<string> => plainText(await textOf(path));
export const namesIn = (path: string): Promise<string[]> => readdir(path).catch(() => []);
const targetOf = (path: string): Promise<string> => realpath(path).catch(() => path);

/** Tests give a server other disks than those of the machine (testing/fake-disks.ts). */
export const disksRoot = (): string => process.env["CFS_DISKS_ROOT"] ?? "";

export const hasSmart = ({ device }: Disk): boolean => /^\/dev\/(?:sd[a-z]+|nvme\d+n\d+)$/.test(device);

export async function mountOf(directory: string, root: string): Promise<Mount | null> {
  const path = await targetOf(directory);
  const mounts = (await textOf(`${root}/proc/self/mountinfo`))
    .split("\n")
    .filter(Boolean)
    .map((line) => {
      const fields = line
        .split(" ")
        .map((field) => field.replace(/\\(\d{3})/g, (_, code: string) => String.fromCodePoint(parseInt(code, 8))));
      const [type = "", source = ""] = fields.slice(fields.indexOf("-") + 1);
      return { device: fields[2] ?? "", point: fields[4], type, source };
    });
  const above = mounts.filter(({ point }) => point === "/" || `${path}/`.startsWith(`${point}/`));
  return above.toSorted((one, other) => (one.point?.length ?? 0) - (other.point?.length ?? 0)).at(-1) ?? null;
}

async function devicesOf({ device, type, source }: Mount, root: string): Promise<string[]> {
  if (type !== "btrfs") return [`${root}/sys/dev/block/${device}`];
  // The device number of btrfs belongs to no disk, and the mount names only one of its disks.
  const named = basename(await targetOf(`${root}${source}`));
  for (const id of await namesIn(`${root}/sys/fs/btrfs`)) {
    const directory = `${root}/sys/fs/btrfs/${id}/devices`;
    const names = await namesIn(directory);
    // The unit of a server hides the links in /dev/mapper.
    const mapped = await Promise.all(names.map((name) => lineOf(`${directory}/${name}/dm/name`)));
    if ([...names, ...mapped].includes(named)) return names.map((name) => `${directory}/${name}`);
  }
  return [];
}

/** The lowest block devices, each once, as directories of sysfs. */
export async function leavesOf(mount: Mount | null, root: string): Promise<string[]> {
  const [seen, leaves] = [new Set<string>(), new Array<string>()];
  const descend = async (link: string, layersLeft: number): Promise<void> => {
    const device = await targetOf(link);
    const whole = (await textOf(`${device}/partition`)) === "" ? device : dirname(device);
    if (layersLeft === 0 || seen.has(whole)) return;
    seen.add(whole);
    const below = await namesIn(`${whole}/slaves`);
    if (below.length === 0) return void leaves.push(whole);
    const isOneDisk = (await textOf(`${whole}/dm/uuid`)).startsWith("mpath-");
    for (const name of isOneDisk ? below.slice(0, 1) : below) await descend(`${whole}/slaves/${name}`, layersLeft - 1);
  };
  for (const device of mount === null ? [] : await devicesOf(mount, root)) await descend(device, layersMax);
  return leaves;
}

/** The name of an enclosure in sysfs can change at a boot, and its id cannot. */
export async function enclosureIdOf(directory: string): Promise<string> {
  return (await lineOf(`${directory}/id`)) || basename(directory);
}

async function placeOf(directory: string, names: readonly string[], root: string): Promise<Partial<Disk>> {
  // With native multipath, an NVMe disk belongs to a subsystem, which links to its controllers.
  const controller = names.find((name) => /^nvme\d+$/.test(name)) ?? "";
  const steps = (await targetOf(`${directory}/device/${controller}`)).split("/");
  const pciAt = steps.findLastIndex((step) => pciAddress.test(step));
  const udev = await textOf(`${root}/run/udev/data/b${await lineOf(`${directory}/dev`)}`);
  const port = /^E:ID_PATH=(.*)$/m.exec(udev)?.[1] ?? (pciAt < 0 ? "" : steps.slice(pciAt).join("/"));
  const link = names.find((name) => name.startsWith("enclosure_device:"));
  if (link !== undefined) {
    const slot = await targetOf(`${directory}/device/${link}`);
    return { port, enclosure: await enclosureIdOf(dirname(slot)), slot: basename(slot) };
  }
  // The PCI slot of any other disk is that of its adapter.
  if (!basename(directory).startsWith("nvme")) return { port };
  const slots = await namesIn(`${root}/sys/bus/pci/slots`);
  const addresses = await Promise.all(slots.map((slot) => lineOf(`${root}/sys/bus/pci/slots/${slot}/address`)));
  return { port, slot: slots.find((_, index) => steps[pciAt]?.startsWith(`${addresses[index]}.`)) ?? "" };
}

/** Null for a block device without hardware, such as a loop. */
async function kernelDiskAt(directory: string, root: string): Promise<KernelDisk | null> {
  const line = (name: string): Promise<string> => lineOf(`${directory}/${name}`);
  const names = await namesIn(`${directory}/device`);
  if (names.length === 0 || (await line("hidden")) === "1") return null;
  const page = plainText((await textOf(`${directory}/device/vpd_pg80`, "latin1")).slice(vpdHeaderBytes));
  const serial = page || (await line("device/serial")) || (await line("serial"));
  const [vendor = "", model, sectors, sequence] = await Promise.all(["device/vendor", "device/model", "size", "diskseq"].map(line));
  const disk = diskOf({
    device: `/dev/${basename(directory)}`,
    model: `${vendor.replace(/^(?:ATA|0x.*)$/, "")} ${model}`,
    serial,
    firmware: (await line("device/firmware_rev")) || (await line("device/rev")),
    sizeBytes: Number(sectors) * sectorBytes,
    kernelId: serial || (await line("device/wwid")),
    ...(await placeOf(directory, names, root)),
  });
  return { directory, key: plainText(`${basename(directory)} ${sequence} ${disk.kernelId}`), disk };
}

/** One after the other, because the threads for files also serve the drives. */
async function kernelDisksAt(directories: readonly string[], root: string): Promise<KernelDisk[]> {
  const found: (KernelDisk | null)[] = [];
  for (const directory of directories) found.push(await kernelDiskAt(directory, root));
  return found.filter((one) => one !== null);
}

/** A loop device stands for the disks under its file. */
async function hardwareOf(mount: Mount | null, root: string, layersLeft: number): Promise<string[]> {
  const found: string[] = [];
  for (const leaf of (await leavesOf(mount, root)).slice(0, disksPerDriveMax)) {
    const file = (await textOf(`${leaf}/loop/backing_file`)).trimEnd();
    if (file === "") found.push(leaf);
    // The file can lie in another mount namespace, where the same path means something else.
    else if (layersLeft > 0 && (await stat(file).catch(() => null))?.isFile() === true)
      found.push(...(await hardwareOf(await mountOf(file, root), root, layersLeft - 1)));
  }
  return [...new Set(found)];
}

export async function disksOf(mount: Mount | null, root: string): Promise<KernelDisk[]> {
  return kernelDisksAt((await hardwareOf(mount, root, loopsMax)).slice(0, disksPerDriveMax), root);
}

export async function allDisks(root: string): Promise<KernelDisk[]> {
  const directories = (await namesIn(`${root}/sys/block`)).map((name) => `${root}/sys/block/${name}`);
  return kernelDisksAt(directories, root);
}
