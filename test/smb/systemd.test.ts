/** Needs root, FUSE, Samba and systemd. The steps of docs/operating/smb.md. */
import { expect, test } from "vitest";
import { newSite, whyNoMachines } from "../install/machines.ts";
import { patiently } from "../nfs/site.ts";
import { whyNoSamba } from "./site.ts";

test.skipIf((whyNoSamba() ?? whyNoMachines()) !== null)("the unit serves a new user", { timeout: 400_000 }, async () => {
  const machine = await (await newSite())("n1", ["/srv/cfs/d1"]);
  await machine.must("cfs setup init --data /srv/cfs/d1 && cfs setup mount /mnt/cfs");
  await machine.must(`useradd ada && install -d -o ada /mnt/cfs/team && echo only-for-tests | cfs gateway smb user add ada &&
    cp /opt/cfs/deploy/cfs-smb.service /etc/systemd/system &&
    echo 'CFS_SMB_OPTIONS=/team --listen 0.0.0.0' >/etc/cfs/smb.env && systemctl enable --now cfs-smb`);
  const script = "smbclient -s /dev/null //127.0.0.1/team -U ada%only-for-tests -c 'mkdir made'; stat -c 'by %U' /mnt/cfs/team/made";
  await expect.poll(async () => (await machine.sh(script)).all, { ...patiently, interval: 1000 }).toContain("by ada");
  expect(await machine.must("systemctl stop cfs-smb && systemctl show --value -p Result cfs-smb")).toBe("success\n");
  expect(await machine.must("cat /proc/mounts")).not.toContain("/run/cfs-smb");
  await machine.must("userdel ada && cfs gateway smb user remove ada");
});
