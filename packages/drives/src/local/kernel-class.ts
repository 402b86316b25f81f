/**
 * The class that the kernel gives the disks under a directory.
 *
 * It is hdd if one of them rotates. All else is ssd: memory, network file systems, ZFS, and virtual
 * disks, which claim to rotate whatever stores them. A wrong hdd would slow a fast drive down.
 */
import { readdir, readFile, realpath } from "node:fs/promises";
import { basename, dirname } from "node:path";

const virtualName = /^(?:x?vd[a-z]|rbd|nbd|loop)/;
const virtualMaker = /^(?:QEMU|VMware|Msft|Google|VBOX)/;
const layersMax = 16;

const textOf = (path: string): Promise<string> => readFile(path, "utf8").catch(() => "");
const namesIn = (path: string): Promise<string[]> => readdir(path).catch(() => []);
const targetOf = (path: string): Promise<string> => realpath(path).catch(() => path);

/** Never rejects. `root` has the directories proc, sys and dev. */
export async function kernelClassOf(path: string, root = ""): Promise<"ssd" | "hdd"> {
  return (await anyRotates(await devicesUnder(await targetOf(path), root), layersMax)) ? "hdd" : "ssd";
}

/** As directories of sysfs. */
async function devicesUnder(path: string, root: string): Promise<string[]> {
  const mounts = (await textOf(`${root}/proc/self/mountinfo`)).split("\n").map((line) => {
    const fields = line
      .split(" ")
      .map((field) => field.replace(/\\(\d{3})/g, (_, code: string) => String.fromCodePoint(parseInt(code, 8))));
    const [type, source = ""] = fields.slice(fields.indexOf("-") + 1);
    return { device: fields[2], point: fields[4], type, source };
  });
  const above = mounts.filter(({ point }) => point === "/" || `${path}/`.startsWith(`${point}/`));
  const mount = above.toSorted((one, other) => (one.point?.length ?? 0) - (other.point?.length ?? 0)).at(-1);
  if (mount === undefined) return [];
  if (mount.type !== "btrfs") return [`${root}/sys/dev/block/${mount.device}`];
  // The device number of btrfs belongs to no disk, and the mount names only one of its disks.
  const named = basename(await targetOf(`${root}${mount.source}`));
  for (const id of await namesIn(`${root}/sys/fs/btrfs`)) {
    const directory = `${root}/sys/fs/btrfs/${id}/devices`;
    const names = await namesIn(directory);
    if (names.includes(named)) return names.map((name) => `${directory}/${name}`);
  }
  return [];
}

async function anyRotates(devices: readonly string[], layersLeft: number): Promise<boolean> {
  return layersLeft > 0 && (await Promise.all(devices.map(async (link) => rotates(await targetOf(link), layersLeft)))).includes(true);
}

async function rotates(device: string, layersLeft: number): Promise<boolean> {
  const disk = (await textOf(`${device}/partition`)) === "" ? device : dirname(device);
  const below = (await namesIn(`${disk}/slaves`)).map((name) => `${disk}/slaves/${name}`);
  if (below.length > 0) return anyRotates(below, layersLeft - 1);
  const makers = await Promise.all([textOf(`${disk}/device/vendor`), textOf(`${disk}/device/model`)]);
  if (virtualName.test(basename(disk)) || makers.some((maker) => virtualMaker.test(maker))) return false;
  return (await textOf(`${disk}/queue/rotational`)).trim() === "1";
}
