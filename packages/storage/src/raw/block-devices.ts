/**
 * The block devices of this machine: their sizes, who uses them, and the signatures on them.
 * libblkid knows those, so wipefs(8) of util-linux is asked. Only `wipe` writes.
 */
import { execFile } from "node:child_process";
import { open, readdir, readFile, realpath, stat } from "node:fs/promises";
import { promisify } from "node:util";
import { CfsError, unescapeOctal } from "@cfs/core";
import { blockBytes } from "../device/io.ts";
import { fromNodeError } from "../device/node-error.ts";
import { signatureType } from "./signature-format.ts";

export interface BlockDevice {
  /** Without links. */
  readonly path: string;
  /** MAJOR:MINOR. */
  readonly number: string;
  readonly sizeBytes: number;
  /** For people: the mounts and holders of the device and of its partitions. */
  readonly users: readonly string[];
  /** For people: why it can never be a drive. */
  readonly flaw: string | null;
}

export interface BlockDevices {
  at(path: string): Promise<BlockDevice>;
  ofSizeOrMore(sizeBytes: number): Promise<BlockDevice[]>;
  readBlock(device: BlockDevice, block: number): Promise<Buffer>;
  /**
   * For people: file systems, partition tables and the like, except the signature of that drive.
   */
  signaturesOn(device: BlockDevice, deviceId: string | undefined): Promise<string[]>;
  wipe(device: BlockDevice): Promise<void>;
}

interface Signature {
  readonly type: string;
  readonly label: string | null;
  readonly uuid: string | null;
  readonly usage: string | null;
}

const sectorBytes = 512;
const wipefsMs = 20_000;

const textOf = (path: string): Promise<string> =>
  readFile(path, "utf8").then(
    (text) => text.trim(),
    () => "",
  );
const namesIn = (path: string): Promise<string[]> => readdir(path).catch(() => []);

async function usersOf(directory: string): Promise<string[]> {
  const [mounts, swaps] = await Promise.all([textOf("/proc/self/mountinfo"), textOf("/proc/swaps")]);
  const users: string[] = [];
  for (const part of [".", ...(await namesIn(directory)).filter((name) => /\d$/.test(name))]) {
    const number = await textOf(`${directory}/${part}/dev`);
    if (number === "") continue;
    const name = /^DEVNAME=(.*)$/m.exec(await textOf(`${directory}/${part}/uevent`))?.[1];
    const subject = part === "." ? "it" : `its partition ${name}`;
    // The number of btrfs belongs to no device, so the source counts too.
    const mount = mounts.split("\n").find((line) => line.split(" ")[2] === number || line.includes(` /dev/${name} `));
    if (mount !== undefined) users.push(`${subject} is mounted at ${unescapeOctal(mount.split(" ")[4] ?? "")}`);
    if (swaps.includes(`\n/dev/${name} `)) users.push(`${subject} is swap space`);
    for (const holder of await namesIn(`${directory}/${part}/holders`))
      users.push(`${subject} is a part of ${(await textOf(`/sys/class/block/${holder}/dm/name`)) || holder}`);
  }
  return users;
}

async function flawOf(directory: string): Promise<string | null> {
  const queue = (await textOf(`${directory}/partition`)) === "" ? `${directory}/queue` : `${directory}/../queue`;
  if ((await textOf(`${directory}/ro`)) === "1") return "it is read-only";
  if ((await textOf(`${queue}/zoned`)).startsWith("host")) return "it is a zoned device";
  const sectorSize = Number(await textOf(`${queue}/logical_block_size`));
  return sectorSize > blockBytes ? `its sectors have ${sectorSize} bytes, and cfs needs at most ${blockBytes}` : null;
}

async function deviceAt(typed: string): Promise<BlockDevice> {
  const failed = (reason: unknown): never => {
    throw fromNodeError(reason, `find the device ${typed}`);
  };
  const path = await realpath(typed).catch(failed);
  const info = await stat(path, { bigint: true }).catch(failed);
  if (!info.isBlockDevice())
    throw new CfsError("INVALID", `${typed} is no block device`, { details: { next: "name a disk or a partition; see: lsblk" } });
  // Source: makedev(3).
  const number = `${(info.rdev >> 8n) & 0xfffn}:${(info.rdev & 0xffn) | ((info.rdev >> 12n) & 0xffffff00n)}`;
  const directory = await realpath(`/sys/dev/block/${number}`).catch(failed);
  const sizeBytes = Number(await textOf(`${directory}/size`)) * sectorBytes;
  return { path, number, sizeBytes, users: await usersOf(directory), flaw: await flawOf(directory) };
}

async function wipefs(words: readonly string[], { path }: BlockDevice): Promise<string> {
  const env = { PATH: `${process.env["PATH"] ?? "/usr/bin:/bin"}:/usr/sbin:/sbin`, LC_ALL: "C" };
  try {
    return (await promisify(execFile)("wipefs", [...words, path], { env, timeout: wipefsMs })).stdout;
  } catch (cause) {
    const { code, stderr = "" } = cause as { code?: unknown; stderr?: string };
    if (code === "ENOENT")
      throw new CfsError("NO_DEVICE", `cfs needs the program wipefs to see what is on ${path}`, {
        details: { next: "install the package util-linux" },
      });
    throw new CfsError("IO", `wipefs has failed on ${path}: ${stderr.trim() || "the device does not answer"}`, { cause });
  }
}

function described({ type, label, usage }: Signature): string {
  const name = label ? ` with the label ${JSON.stringify(label)}` : "";
  if (usage === "partition-table") return `a partition table (${type})`;
  return usage === "filesystem" ? `a file system (${type})${name}` : `a signature (${type})${name}`;
}

export const machineDevices: BlockDevices = {
  at: deviceAt,

  async ofSizeOrMore(sizeBytes) {
    const found: BlockDevice[] = [];
    for (const name of await namesIn("/sys/class/block")) {
      if (Number(await textOf(`/sys/class/block/${name}/size`)) * sectorBytes < sizeBytes) continue;
      // A container has nodes for only a few devices.
      const device = await deviceAt(`/dev/${name.replaceAll("!", "/")}`).catch(() => null);
      if (device !== null && device.sizeBytes >= sizeBytes) found.push(device);
    }
    return found;
  },

  async readBlock({ path }, block) {
    try {
      await using file = await open(path, "r");
      return (await file.read(Buffer.alloc(blockBytes), 0, blockBytes, block * blockBytes)).buffer;
    } catch (reason) {
      throw fromNodeError(reason, `read ${path}`);
    }
  },

  async signaturesOn(device, deviceId) {
    const text = await wipefs(["--no-act", "--json", "--output", "TYPE,LABEL,UUID,USAGE"], device);
    const { signatures = [] } = JSON.parse(text.trim() || "{}") as { signatures?: Signature[] };
    const isOwn = ({ type, uuid }: Signature): boolean => type === signatureType && uuid?.replaceAll("-", "") === (deviceId ?? null);
    return [...new Set(signatures.filter((one) => !isOwn(one)).map(described))];
  },

  /** Without --force, wipefs refuses a device in use, and has the kernel forget the partitions. */
  async wipe(device) {
    await wipefs(["--all", "--quiet"], device);
  },
};
