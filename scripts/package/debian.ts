/**
 * Unpacks packages of Debian 12 into a folder. No program of theirs runs, so this needs no root
 * and works for any architecture. apt checks their signatures.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Architecture } from "./architectures.ts";
import { needTool, tool } from "./tools.ts";

/** Images without dpkg list their packages here, and scanners for vulnerabilities read it. */
const statusPath = "var/lib/dpkg/status.d";
/** What mmdebstrap leaves of the machine that builds, and of its mirror. */
const traces = ["dev", "etc/apt", "etc/fstab", "etc/hostname", "etc/resolv.conf", "var/cache", "var/lib/apt", "var/log/apt"];

export function unpackDebian(folder: string, { name }: Architecture, packages: readonly string[]): void {
  needTool("mmdebstrap", "mmdebstrap debian-archive-keyring");
  const list = `set -e; cd "$1"; mkdir ${statusPath}; for deb in var/cache/apt/archives/*.deb; do
    dpkg-deb --field "$deb" >"${statusPath}/$(dpkg-deb --field "$deb" Package)"; done`;
  const how = ["--quiet", "--mode=chrootless", "--skip=check/chrootless", "--variant=extract", "--format=directory"];
  tool("mmdebstrap", [...how, `--architectures=${name}`, `--include=${packages.join()}`, `--extract-hook=${list}`, "bookworm", folder]);
  for (const path of traces) rmSync(join(folder, path), { recursive: true, force: true });
  // Debian has these folders only below /usr. Its installer moves the files.
  for (const top of readdirSync(folder).filter((each) => /^(s?bin|lib(64)?)$/.test(each))) {
    mkdirSync(join(folder, "usr", top), { recursive: true });
    tool("sh", ["-ec", 'cp -al "$0/." "usr/$0"; rm -r "$0"; ln -s "usr/$0" "$0"', top], { cwd: folder });
  }
}

export function debianVersion(folder: string, name: string): string {
  return /^Version: (.*)$/m.exec(readFileSync(join(folder, statusPath, name), "utf8"))?.[1] ?? "";
}
