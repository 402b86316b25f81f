/**
 * smartctl, LVM, LUKS and md for a guest. Their packages are only unpacked: installed, they would
 * start services that look at the disks of this machine.
 */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";

const folder = join(import.meta.dirname, "../../.toolchain/disk-tools");
const packages = "smartmontools lvm2 cryptsetup-bin mdadm libcryptsetup12 libdevmapper1.02.1 libdevmapper-event1.02.1";

/** Returns the folder that is their root. */
export function unpackDiskTools(): string {
  const script = `rm -rf "$0.new"; mkdir -p "$0.new"; cd "$0.new"
    apt-get -qq -o APT::Sandbox::User=root download ${packages}
    for package in *.deb; do dpkg-deb --extract "$package" .; rm "$package"; done
    mv "$0.new" "$0"`;
  if (!existsSync(folder)) execFileSync("sh", ["-ec", script, folder]);
  return folder;
}
