#!/bin/bash
# arm64-machine.sh ROOT SCRIPT: boots Debian's kernel for arm64 with a copy of ROOT as its disk, and
# runs a script of ROOT. The machine has no network. Its last words are "ended with" and the code.
set -euo pipefail
[ -d kernel ] || mmdebstrap --quiet --mode=chrootless --skip=check/chrootless --variant=extract --architectures=arm64 \
  --include=linux-image-cloud-arm64,busybox-static bookworm kernel
cp kernel/bin/busybox kernel/lib/modules/*/kernel/fs/fuse/fuse.ko "$1"
cat >"$1/init" <<END
#!/bin/bash
export HOME=/root PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir -m 1777 /dev/shm
mount -t tmpfs tmpfs /dev/shm
ln -s /proc/self/fd /dev/fd
/busybox insmod /fuse.ko
/busybox ip link set lo up
bash $2
echo "ended with \$?"
/busybox poweroff -nf
END
chmod 755 "$1/init"
mkfs.ext4 -qF -d "$1" disk 16G
trap 'rm disk' EXIT
qemu-system-aarch64 -machine virt -cpu neoverse-n1 -smp 2 -m 3G -nodefaults -display none -serial stdio -no-reboot \
  -drive file=disk,format=raw,if=none,id=disk,cache=unsafe -device nvme,drive=disk,serial=disk \
  -kernel kernel/boot/vmlinuz-* -append 'root=/dev/nvme0n1 rootwait rw rootflags=noinit_itable init=/init quiet panic=-1 mitigations=off' </dev/null
