/**
 * A guest image with the kernel of Debian 13's backports. The usual guest has Linux 6.1 on Debian
 * 12. The package lists are this image's own, so those of the machine do not change.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { run } from "@cfs/testkit";

const toolchain = join(import.meta.dirname, "../../.toolchain");
const folder = join(toolchain, "guest-backports");

/** The initramfs is that of the usual guest, with other modules. */
const script = `PATH=$PATH:/usr/sbin:/sbin
rm -rf "$0.new"; mkdir -p "$0.new"/{work/lists/partial,work/early,lib}; cd "$0.new/work"
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie-backports main" >sources.list
own=(-o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD/lists" -o Dir::Cache="$PWD"
  -o Dir::State::status=/dev/null -o APT::Sandbox::User=root)
apt-get -qq "\${own[@]}" update
version=$(apt-cache "\${own[@]}" depends linux-image-amd64 | sed -n 's/.*Depends: linux-image-\\([0-9].*\\)/\\1/p')
apt-get -qq "\${own[@]}" download linux-{base,binary,modules}-"$version"
apt-get -qq -o APT::Sandbox::User=root download busybox-static
for package in *.deb; do dpkg-deb --extract "$package" all; done
cp -L "$(find all -name 'vmlinuz*' -type f)" ../kernel
mv "$(find all -path '*/lib/modules')" ../lib/
(cd "../lib/modules/$version/kernel" && rm -rf sound drivers/net/*/ &&
  find drivers -mindepth 1 -maxdepth 1 ! -name virtio ! -name net ! -name char -exec rm -r {} +)
depmod --basedir .. "$version"
busybox=$PWD/$(find all -path '*/bin/busybox')
cd early
"$busybox" cpio -i <"$1"
rm ./*.ko*
modprobe --dirname ../.. --set-version "$version" --show-depends --all virtio_pci 9pnet_virtio 9p |
  awk '$1 == "insmod" && !seen[$2]++ { print $2 }' |
  while read -r module; do name=$(basename "$module" .xz); xz -dcf "$module" >"$name"; echo "$name"; done >order
find . | "$busybox" cpio -o -H newc >../../initramfs
cd /; rm -r "$0.new/work"; mv "$0.new" "$0"`;

/** Returns the folder of the image. The first call downloads 120 MB. */
export async function unpackNewerKernel(): Promise<string> {
  if (existsSync(folder)) return folder;
  const args = ["-eo", "pipefail", "-c", script, folder, join(toolchain, "guest/initramfs")];
  const { code, stderr } = await run("bash", args, { timeoutMs: 600_000 });
  if (code !== 0) throw new Error(`cannot unpack the kernel of trixie-backports: ${stderr}`);
  return folder;
}
