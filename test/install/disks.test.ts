/** Needs root and systemd. The units for disks in their sandboxes, on a made-up disk. */
import { execFileSync } from "node:child_process";
import { FakeDisks } from "@cfs/testkit";
import { expect, test } from "vitest";
import { newSite, whyNoMachines } from "./machines.ts";

const patiently = { timeout: 90_000, interval: 3_000 };
const root = "/srv/fake";

test.skipIf(whyNoMachines() !== null)("a server without root gets the health of its disk, and a light", { timeout: 400_000 }, async () => {
  using disks = new FakeDisks();
  disks.add("/srv/cfs/d1", { serial: "ZL2K8Q4M", slot: "Slot 04" });
  const archive = execFileSync("tar", ["-czC", disks.root, `--transform=s,${disks.root},${root},`, "."]).toString("base64");
  const machine = await (await newSite())("n1", ["/srv/cfs/d1"]);
  await machine.must(`set -e; mkdir ${root}; cd ${root}; echo ${archive} | base64 -d | tar -xz; chmod -R a+rX .; ln -s /run run
    cd /etc/systemd/system; mkdir cfs-.service.d
    printf '[Service]\\nEnvironment=CFS_DISKS_ROOT=${root}\\nReadWritePaths=${root}/sys\\n' >cfs-.service.d/fake.conf
    cfs setup init --shards 1 --data /srv/cfs/d1`);
  await expect.poll(() => machine.must("cfs admin drive list --long"), patiently).toMatch(/ZL2K8Q4M +ok +35 °C/);
  await machine.must("cfs admin drive locate /srv/cfs/d1 --light on");
  expect(await machine.must(`cat ${root}/sys/class/enclosure/*/*/locate`)).toBe("1");
  expect((await machine.sh(`CFS_DISKS_ROOT=${root} cfs doctor`)).out).toMatch(/ok +smartctl reads.*\nok .*serial ZL2K8Q4M\), 35 °C/);
  expect(await machine.must("systemctl show --value -p SubState cfs-disks.timer")).toBe("waiting\n");
  await machine.must("systemctl stop cfs-server");
  const states = async (): Promise<string> => (await machine.sh("systemctl is-active cfs-disks.timer cfs-disk-lights.path")).out;
  await expect.poll(states, patiently).toBe("inactive\ninactive\n");
});
