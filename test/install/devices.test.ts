/**
 * Needs root, FUSE, systemd and loop devices. `cfs setup` with raw devices. These machines have no
 * udev, so the test makes the nodes and their names, and applies the rules.
 */
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Janitor, TestDevice, whyNoDrives } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { shell } from "../rescue/reports.ts";
import { type Machine, newSite, whyNoMachines } from "./machines.ts";

const isSkipped = (whyNoMachines() ?? (await whyNoDrives("loop"))) !== null;
const patiently = { timeout: 90_000, interval: 1_000 };
const rules = "/etc/udev/rules.d/99-cfs-devices.rules";
const folders = (count: number): string[] => Array.from({ length: count }, (_, at) => `/srv/cfs/d${at}`);
const nameOf = (at: number): string => `/dev/disk/by-id/wwn-0x${at}`;

async function newDevices(count: number): Promise<TestDevice[]> {
  const base = mkdtempSync(join(tmpdir(), "cfs-devices-"));
  const [janitor, devices] = [new Janitor(base), [] as TestDevice[]];
  onTestFinished(async () => void (await janitor.clean()));
  for (let at = 0; at < count; at++) devices.push(await TestDevice.make(join(base, `${at}.img`), 1 << 30));
  return devices;
}

/** As udev does it. Device `at` becomes /dev/LETTERS`at`; null is one that has died. */
async function plugIn(machine: Machine, devices: readonly (TestDevice | null)[], letters = "sd"): Promise<void> {
  for (const [at, device] of devices.entries()) {
    if (device === null) continue;
    const [node, number] = [`/dev/${letters}${at}`, (await shell('stat -c "%Hr %Lr" "$1"', device.path)).trim()];
    await machine.must(`set -e; mkdir -p /dev/disk/by-id; mknod -m 660 ${node} b ${number}; chgrp disk ${node}; ln -s ${node} ${nameOf(at)}
      if grep -qsF 'SYMLINK=="${nameOf(at).slice("/dev/".length)}", OWNER="cfs"' ${rules}; then chown cfs ${node}; fi`);
  }
}

async function drivesOf(machine: Machine): Promise<string[]> {
  const { out } = await machine.sh("cfs admin drive list --json");
  const { drives = [] } = JSON.parse(out || "{}") as { drives?: { node: number; path: string; device?: { path: string } }[] };
  return drives.map(({ node, path, device }) => `${node} ${path} ${device?.path ?? "-"}`).toSorted();
}

const pairs = (...devices: number[]): string => devices.map((device, at) => `--data /srv/cfs/d${at} --device /dev/sd${device}`).join(" ");

test.skipIf(isSkipped)("a server gets only its devices, and keeps them after a reboot", { timeout: 400_000 }, async () => {
  const devices = await newDevices(4);
  const machine = await (await newSite())("n1", folders(4));
  await plugIn(machine, devices);
  await machine.must("mkfs.ext4 -q -L photos /dev/sd1");
  const init = `cfs setup init --shards 1 ${pairs(0, 1, 2)}`;
  const refusal = async (line: string): Promise<string> => await machine.sh(`! ${line}`).then(({ code, all }) => (code === 0 ? all : ""));
  expect(await refusal(init)).toContain('/dev/sd1 has a file system (ext4) with the label "photos"');
  expect(await refusal(`${init} --wipe`)).toContain("add --yes");
  expect(await refusal(`cfs setup init ${pairs(1, 0, 0)} --wipe --yes`)).toContain("share their space");
  expect(await refusal(`cfs setup init ${pairs(1, 9)} --wipe --yes`)).toContain("no block device /dev/sd9");
  expect((await machine.sh(`getent passwd cfs; ls /etc/cfs ${rules}; blkid -p -o value -s LABEL /dev/sd1`)).out).toBe("photos\n");

  expect(await machine.must(`${init} --wipe --yes`)).toContain("--data /srv/cfs/d2 --device DEVICE --device DEVICE --device DEVICE\n");
  expect(await machine.must("stat -c %U /dev/sd?; id -Gn cfs")).toBe("cfs\ncfs\ncfs\nroot\ncfs\n");
  const config = await machine.must("cat /etc/cfs/server.yaml");
  expect([config.match(/\/dev\/.*/g), config.includes("wipe")]).toEqual([[0, 1, 2].map(nameOf), false]);
  const write = "head -c 9M /dev/urandom >/mnt/cfs/file && sync /mnt/cfs/file && sha256sum /mnt/cfs/file";
  const sum = await machine.must(`cfs setup mount /mnt/cfs >&2 && ${write}`);

  await machine.must(`${init} --wipe --yes && systemctl stop cfs-mount@mnt-cfs cfs-server && ${init} --wipe --yes`);
  expect(await refusal(`cfs setup init ${pairs(1, 0, 2)} --wipe --yes`)).toContain("has devices:");
  expect(await refusal(`cfs setup init ${pairs(0, 1, 3)} --wipe --yes --force`)).toContain("/dev/sd3 is not the device of this one");
  // With another directory and without the files, only the device shows that it is in service.
  await machine.must("systemctl stop cfs-server && mv /etc/cfs /etc/cfs.away");
  expect(await refusal("cfs setup init --data /srv/cfs/d3 --device /dev/sd0 --wipe --yes")).toContain(
    "belongs to the servers of this host",
  );
  await machine.must("mv /etc/cfs.away /etc/cfs");

  // The unit is to start only after the stand-in for udev.
  await machine.must(String.raw`printf '[Unit]\nConditionPathExists=/dev/disk\n' >/etc/systemd/system/cfs-server.service.d/test.conf`);
  await machine.switchOff();
  await machine.boot();
  await plugIn(machine, [null, ...devices.slice(1)], "renamed");
  await machine.must("systemctl start cfs-server");
  expect(await machine.must("cfs setup mount /mnt/cfs >&2 && sha256sum /mnt/cfs/file")).toBe(sum);
  await machine.must("cfs setup init");
  await machine.must(`cfs setup device /dev/renamed3 && chown cfs: /srv/cfs/d3
    cfs admin drive replace /srv/cfs/d0 /srv/cfs/d3 --device ${nameOf(3)}; cfs setup device --remove ${nameOf(0)}`);
  await expect.poll(() => drivesOf(machine), patiently).toEqual([1, 2, 3].map((at) => `1 /srv/cfs/d${at} /dev/renamed${at}`));
  expect((await machine.must(`cat ${rules}`)).match(/wwn-\w+/g)).toEqual(["wwn-0x1", "wwn-0x2", "wwn-0x3"]);
});

test.skipIf(isSkipped)("each server of a host gets the devices of its directories", { timeout: 400_000 }, async () => {
  const devices = await newDevices(3);
  const machine = await (await newSite())("n1", folders(3));
  await plugIn(machine, devices);
  await machine.must("mkswap /dev/sd0");
  await machine.must(`cfs setup init --shards 1 --nodes 2 ${pairs(2, 0, 1)} --wipe --yes`);
  await expect
    .poll(() => drivesOf(machine), patiently)
    .toEqual(["1 /srv/cfs/d0 /dev/sd2", "1 /srv/cfs/d2 /dev/sd1", "2 /srv/cfs/d1 /dev/sd0"]);
  expect(await machine.must(`cfs setup init ${pairs(2, 0, 1)} --wipe --yes`)).toContain("the cluster has 2 servers");
});

test.skipIf(isSkipped)("a server with directories gets its first device later, and gives it back", { timeout: 400_000 }, async () => {
  const devices = await newDevices(1);
  const machine = await (await newSite())("n1", folders(2));
  await plugIn(machine, devices);
  await machine.must("cfs setup init --shards 1 --data /srv/cfs/d0 && chown cfs: /srv/cfs/d1");
  const sandbox = "systemctl show --value -p PrivateDevices cfs-server; stat -c %U /dev/sd0";
  expect((await machine.sh(`cfs setup init ${pairs(0)} --force`)).all).toContain("is a drive already, without a device");
  expect(await machine.must(sandbox)).toBe("yes\nroot\n");
  expect(await machine.must("cfs setup device /dev/sd0")).toContain("systemctl restart cfs-server");
  await machine.must("systemctl restart cfs-server");
  await expect
    .poll(async () => (await machine.sh("cfs admin drive add /srv/cfs/d1 --device /dev/sd0")).all, patiently)
    .toContain("new data");
  expect(await drivesOf(machine)).toEqual(["1 /srv/cfs/d0 -", "1 /srv/cfs/d1 /dev/sd0"]);
  await machine.must("cfs setup device --remove /dev/sd0");
  expect(await machine.must(sandbox)).toBe("yes\nroot\n");
});
