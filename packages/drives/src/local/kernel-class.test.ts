import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { afterAll, expect, test } from "vitest";
import { kernelClassOf } from "./kernel-class.ts";

const root = mkdtempSync(`${tmpdir()}/cfs-kernel-`);
afterAll(() => rmSync(root, { recursive: true }));

function placeOf(path: string) {
  mkdirSync(dirname(`${root}/${path}`), { recursive: true });
  return `${root}/${path}`;
}
const put = (path: string, text: string | number) => writeFileSync(placeOf(`sys/block/${path}`), `${text}\n`);
const link = (path: string, device: string) => symlinkSync(`${root}/sys/block/${device}`, placeOf(path));

for (const disk of ["sda", "sdq", "vda", "dm-1"]) put(`${disk}/queue/rotational`, 1);
for (const disk of ["nvme0n1", "dm-0", "md0"]) put(`${disk}/queue/rotational`, 0);
put("sda/sda1/partition", 1);
put("sdq/device/vendor", "QEMU    ");
link("sys/block/dm-0/slaves/md0", "md0");
link("sys/block/dm-1/slaves/vda", "vda");
for (const directory of ["sys/block/md0/slaves", "sys/fs/btrfs/f00d/devices"]) {
  link(`${directory}/nvme0n1`, "nvme0n1");
  link(`${directory}/sda1`, "sda/sda1");
}
const disks = { "/": "sda/sda1", "/t/my\\040flash": "nvme0n1", "/t/raid": "dm-0", "/t/guest": "dm-1", "/t/scsi": "sdq" };
const mounts = Object.entries(disks).map(([point, device], minor) => {
  link(`sys/dev/block/8:${minor}`, device);
  return `1 1 8:${minor} / ${point} rw shared:1 - ext4 /dev/root rw\n`;
});
mounts.push("1 1 0:30 / /t/memory rw - tmpfs none rw\n", "1 1 0:31 / /t/btrfs rw - btrfs /dev/nvme0n1 rw\n");
writeFileSync(placeOf("proc/self/mountinfo"), mounts.join(""));

test.each(["/t/d1", "/t/memory2", "/t/raid/d1", "/t/btrfs"])("a disk under %s rotates", async (path) => {
  expect(await kernelClassOf({ path }, root)).toBe("hdd");
});

test.each(["/t/my flash/d1", "/t/guest", "/t/scsi", "/t/memory"])("%s counts as flash", async (path) => {
  expect(await kernelClassOf({ path }, root)).toBe("ssd");
});

test("a machine without /proc has flash", async () => {
  expect(await kernelClassOf({ path: "/t/d1" }, `${root}/none`)).toBe("ssd");
});
