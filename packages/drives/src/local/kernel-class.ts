/**
 * The class that the kernel gives the disks under a drive.
 *
 * It is hdd if one of them rotates. All else is ssd: memory, network file systems, ZFS, and virtual
 * disks, which claim to rotate whatever stores them. A wrong hdd would slow a fast drive down.
 */
import { basename } from "node:path";
import { leavesOf, mountOfDrive, textOf } from "@cfs/disks";
import type { DrivePlace } from "@cfs/disks";

const virtualName = /^(?:x?vd[a-z]|rbd|nbd|loop)/;
const virtualMaker = /^(?:QEMU|VMware|Msft|Google|VBOX)/;

/** Never rejects. `root` has the directories proc, sys and dev. */
export async function kernelClassOf(drive: Omit<DrivePlace, "driveId">, root = ""): Promise<"ssd" | "hdd"> {
  const disks = await leavesOf(await mountOfDrive(drive, root), root);
  return (await Promise.all(disks.map(rotates))).includes(true) ? "hdd" : "ssd";
}

async function rotates(disk: string): Promise<boolean> {
  const makers = await Promise.all([textOf(`${disk}/device/vendor`), textOf(`${disk}/device/model`)]);
  if (virtualName.test(basename(disk)) || makers.some((maker) => virtualMaker.test(maker))) return false;
  return (await textOf(`${disk}/queue/rotational`)).trim() === "1";
}
