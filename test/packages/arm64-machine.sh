#!/bin/bash
# arm64-machine.sh ROOT SCRIPT: boots Debian 13's kernel for arm64 with pages of 16 KiB. A copy of
# ROOT is its disk, and it runs a script of ROOT. The machine has no network. Its last words are
# "ended with" and the code.
set -euo pipefail
[ -d kernel ] || mmdebstrap --quiet --mode=chrootless --skip=check/chrootless --variant=extract --architectures=arm64 \
  --include=linux-image-arm64-16k,busybox-static trixie kernel
trap 'rm -rf disk first first.cpio' EXIT
mkdir -p first/{dev,root}
cp kernel/usr/bin/busybox first
cp kernel/usr/bin/busybox "$1"
modules="virtio_blk crc16 crc32c_generic mbcache jbd2 ext4"
for module in $modules; do xz -dc "$(find kernel/usr/lib/modules -name "$module.ko.xz")" >"first/$module.ko"; done
cat >first/init <<END
#!/busybox sh
for module in $modules; do /busybox insmod /\$module.ko; done
/busybox mount -t devtmpfs devtmpfs /dev
/busybox mount -t ext4 -o noinit_itable /dev/vda /root
exec /busybox switch_root /root /init
END
cat >"$1/init" <<END
#!/bin/bash
export HOME=/root PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir -m 1777 /dev/shm
mount -t tmpfs tmpfs /dev/shm
ln -s /proc/self/fd /dev/fd
/busybox ip link set lo up
bash $2
echo "ended with \$?"
/busybox poweroff -nf
END
chmod 755 first/init "$1/init"
(cd first && find . | qemu-aarch64 busybox cpio -o -H newc) >first.cpio
mkfs.ext4 -qF -d "$1" disk 16G
qemu-system-aarch64 -machine virt -cpu neoverse-n1 -smp 2 -m 3G -nodefaults -display none -serial stdio -no-reboot \
  -drive file=disk,format=raw,if=none,id=disk,cache=unsafe -device virtio-blk-pci,drive=disk,romfile= \
  -kernel kernel/boot/vmlinuz-* -initrd first.cpio -append 'quiet panic=-1 mitigations=off' </dev/null
