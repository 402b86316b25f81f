/**
 * Puts Debian's kernel and an initramfs into .toolchain/guest/, for the virtual machines of the
 * system tests. The packages are only unpacked: installed, a kernel would enter the boot menu.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { contentStamp, isStamped, run, say, toolchain, writeStamp } from "./step.mjs";

/** Mounts the files of the host, and starts the script that the kernel's command line names. */
const init = `#!/busybox sh
set -e
for module in $(/busybox cat /order); do /busybox insmod "/$module"; done
/busybox mount -r -t 9p -o trans=virtio,msize=512000,cache=loose host /host
/busybox mount -t devtmpfs dev /host/dev
exec /busybox switch_root /host "$script"
`;

const build = `
PATH=$PATH:/usr/sbin:/sbin
apt-get -qq -o APT::Sandbox::User=root download "linux-image-$1" busybox-static
for package in *.deb; do dpkg-deb --extract "$package" all; done
mkdir lib
mv all/boot/vmlinuz-* kernel
mv "$(find all -path '*/lib/modules')" lib/
mv "$(find all -path '*/bin/busybox')" early/
(cd "lib/modules/$1/kernel" && rm -rf sound drivers/gpu drivers/media drivers/net/*/)
depmod --basedir . "$1"
modprobe --dirname . --set-version "$1" --show-depends --all virtio_pci 9pnet_virtio 9p |
  awk '$1 == "insmod" && !seen[$2]++ { print $2 }' |
  while read -r module; do cp "$module" early/; basename "$module"; done >early/order
(cd early && find . | ./busybox cpio -o -H newc) >initramfs
rm -r all early ./*.deb
`;

export async function installGuestKernel() {
  const cwd = join(toolchain, "guest");
  const stamp = contentStamp([fileURLToPath(import.meta.url)]);
  if (isStamped("guest-kernel", stamp) && existsSync(join(cwd, "initramfs"))) return;
  const { stdout } = spawnSync("apt-cache", ["depends", "linux-image-amd64"], { encoding: "utf8" });
  const version = stdout?.match(/linux-image-(\d\S+)/)?.[1];
  // Elsewhere the tests say that they are skipped.
  if (process.getuid() !== 0 || process.arch !== "x64" || version === undefined) return;
  say(`unpacking Linux ${version} into .toolchain/ for the tests`);
  rmSync(cwd, { recursive: true, force: true });
  mkdirSync(join(cwd, "early/host"), { recursive: true });
  writeFileSync(join(cwd, "early/init"), init, { mode: 0o755 });
  writeFileSync(join(cwd, "build.sh"), build);
  const cure = "The package lists may be old. Run apt-get update, then the same command again.";
  await run("bash", ["-eo", "pipefail", "build.sh", version], { cwd, cure });
  writeStamp("guest-kernel", stamp);
}
