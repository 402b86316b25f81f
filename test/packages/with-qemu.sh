#!/bin/bash
# with-qemu.sh COMMAND...: while the command runs, the kernel starts programs for arm64 by QEMU.
# The command has its own network, mounts and processes.
exec unshare --mount --net --uts --pid --fork --kill-child --mount-proc bash -ec '
  # Copies of the mounts of other tests would keep their "cfs umount" waiting.
  umount -alc -t fuse.cfs,fuse.cfs-pool,fuseblk.cfs,fuseblk.cfs-pool || true
  ip link set lo up
  formats=/proc/sys/fs/binfmt_misc name=cfs-test-$SRANDOM
  mount -t binfmt_misc none $formats
  # The bytes of an ELF header up to its machine, and which of them count.
  magic="\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00"
  mask="\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff"
  echo ":$name:M::$magic:$mask:$(type -P qemu-aarch64):" >$formats/register
  trap "echo -1 >$formats/$name" EXIT
  # "max" would sign each return address, which is slow in QEMU.
  QEMU_CPU=neoverse-n1 QEMU_LD_PREFIX=/usr/aarch64-linux-gnu "$0" "$@"' "$@"
