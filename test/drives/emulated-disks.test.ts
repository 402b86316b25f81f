/**
 * The real smartctl, and a server without root, on QEMU's NVMe and SATA disks and the SCSI disk of
 * scsi_debug, below partitions, LVM, LUKS and md. Needs root and QEMU.
 */
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Disk, LocatedDrive } from "@cfs/api";
import { Guest, programArguments, whyNoGuests } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { unpackDiskTools } from "./disk-tools.ts";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`emulated disks are not tested: ${whyNot}`);

const longMs = 600_000;
const patiently = { timeout: 180_000, interval: 5_000 };
const devices = [
  "nvme,serial=NVME-1,smart_critical_warning=4",
  "nvme-ns,bus=second",
  "ide-hd,bus=ahci.0,serial=SATA-1,model=A model of more than 16 <b>letters",
  "ide-hd,bus=ahci.1,serial=SATA-2",
  "ide-hd,bus=ahci.2,serial=SATA-IDLE",
];
const named = `named() { dirname "$(grep -la "$1" /sys/block/{sd?,nvme?n?}/device/{serial,vpd_pg80,model} 2>/dev/null)" | cut -d/ -f4; }`;

function hardwareIn(base: string): string[] {
  const disks = devices.flatMap((device, index) => {
    const image = join(base, `disk${index}`);
    writeFileSync(image, "");
    truncateSync(image, 1 << 30);
    return ["-drive", `file=${image},format=raw,if=none,cache=unsafe,id=d${index}`, "-device", `${device},drive=d${index}`];
  });
  return ["-device", "ahci,id=ahci", "-device", "nvme-subsys,id=shared", "-device", "nvme,id=second,serial=NVME-2,subsys=shared", ...disks];
}

const stacks = (tools: string): string => `${named}
  export PATH=$PATH:${tools}/sbin:${tools}/usr/sbin DM_DISABLE_UDEV=1 LVM_SYSTEM_DIR=/tmp/lvm
  export LD_LIBRARY_PATH=${tools}/lib/x86_64-linux-gnu:${tools}/usr/lib/x86_64-linux-gnu
  mount --bind ${tools}/usr/sbin /usr/local/sbin
  until [ "$(ls -d /sys/block/{sd?,nvme?n?} | wc -l)" = 6 ]; do sleep 1; done
  addpart /dev/$(named NVME-1) 1 2048 2000000
  addpart /dev/$(named SATA-1) 1 2048 2000000
  echo secret >key
  cryptsetup luksFormat -q --type luks1 --pbkdf-force-iterations 1000 /dev/$(named SATA-1)1 key
  cryptsetup open --key-file key /dev/$(named SATA-1)1 opened
  lvm vgcreate group /dev/mapper/opened
  lvm lvcreate --zero n --extents 100%FREE --name volume group
  mdadm --create /dev/md0 --run --assume-clean --level 1 --raid-devices 2 /dev/$(named NVME-2) /dev/$(named SATA-2)
  drive() { mkfs.ext4 -q -O ^has_journal -E nodiscard $2; mount --mkdir -o noinit_itable $2 /mnt/$1; chown -R nobody /mnt/$1; }
  drive plain /dev/$(named NVME-1)p1; drive stacked /dev/mapper/group-volume; drive mirror /dev/md0
  cd /sys/block/$(named SATA-IDLE)/device/power
  echo 0 >autosuspend_delay_ms; echo auto >control
  until grep -q suspended runtime_status; do sleep 1; done`;

test.skipIf(whyNot !== null)(
  "a server names the disks below its drives, and one that warns and then dies",
  { timeout: 2 * longMs },
  async () => {
    const [site, tools] = [new Site(), unpackDiskTools()];
    onTestFinished(() => site[Symbol.asyncDispose]());
    await site.isolate();
    const modules = ["nvme", "ahci", "sd_mod", "scsi_debug", "dm_crypt", "raid1"];
    await using guest = await Guest.boot({ modules, memoryMiB: 2048, namespace: basename(site.base), hardware: hardwareIn(site.base) });
    await guest.must(stacks(tools), longMs);
    const cfs = [process.execPath, ...programArguments([])].join(" ");
    const unit = readFileSync(join(import.meta.dirname, "../../deploy/cfs-disks.service"), "utf8");
    const capabilities = Array.from(unit.matchAll(/CAP_(\w+)/g), ([, name]) => `+${name?.toLowerCase()}`).join();
    const collect = () => guest.must(`setpriv --bounding-set=-all,${capabilities} ${cfs} disks collect --json`, longMs);
    const awakeTime = () => guest.must(`${named}; cat /sys/block/$(named SATA-IDLE)/device/power/runtime_active_time`);

    const awakeBefore = await awakeTime();
    const { disks } = JSON.parse(await collect()) as { disks: Disk[] };
    expect(disks.find(({ serial }) => serial === "SATA-IDLE")).toMatchObject({ health: null, whyUnread: "the disk sleeps" });
    expect(await awakeTime()).toBe(awakeBefore);
    expect(disks.find(({ model }) => model.includes("scsi_debug"))?.health).toMatchObject({ failure: "", temperatureCelsius: 38 });

    const flags = "--data /mnt/plain --data /mnt/stacked --data /mnt/mirror --shards 1";
    await guest.must(
      `setpriv --reuid=nobody --regid=nogroup --clear-groups ${cfs} server start ${flags} >started 2>log &
    until [ -s started ]; do kill -0 $! || { cat log; exit 1; }; sleep 5; done`,
      longMs,
    );
    // A command takes long in the guest, so only the last look is one.
    const kept = () => guest.must("cat log /mnt/stacked/disks.json || true");
    await expect.poll(kept, patiently).toMatch(/NVME-1.*SATA-1.*SATA-2/);

    await guest.must(`${named}; echo 1 >/sys/block/$(named SATA-2)/device/delete; echo 1 >/sys/block/$(named NVME-1)/device/device/remove`);
    await expect.poll(kept, patiently).toMatch(/a drive failed[^]*lost the disk.*lost the disk/);
    const { stdout } = await guest.run(`${cfs} admin drive list --server-user nobody --long --json`, longMs);
    const [gone, health] = [
      { whyUnread: "the kernel has lost the disk" },
      { failure: "its reliability is degraded", wearPercent: 0, temperatureCelsius: 50 },
    ];
    expect((JSON.parse(stdout) as { drives: LocatedDrive[] }).drives).toMatchObject([
      { path: "/mnt/plain", state: "DRIVE_FAILED", disks: [{ model: "QEMU NVMe Ctrl", serial: "NVME-1", health, ...gone }] },
      {
        path: "/mnt/stacked",
        disks: [{ model: "A model of more than 16 <b>letters", serial: "SATA-1", health: { failure: "", reallocatedSectors: 0 } }],
      },
      {
        path: "/mnt/mirror",
        state: "DRIVE_ONLINE",
        disks: [
          { serial: "NVME-2", slot: expect.stringMatching(/^\d+$/) as string, whyUnread: "" },
          { serial: "SATA-2", ...gone },
        ],
      },
    ]);
  },
);
