#!/bin/bash
# in-root.sh ROOT SCRIPT: runs a script of ROOT as if ROOT were a machine, with its own processes,
# network and mounts. They all end with it. It lets go of the mounts of other tests at once.
exec unshare --mount --net --pid --fork --kill-child bash -ec '
  ip link set lo up
  mount --bind "$0" "$0"
  cd "$0"
  mount -t proc proc proc
  mount -t sysfs sysfs sys
  mount -t tmpfs tmpfs dev
  cp -a /dev/{null,zero,urandom,fuse} dev
  mkdir -m 1777 dev/shm
  ln -s /proc/self/fd dev/fd
  pivot_root . media
  umount -l /media
  exec env -i HOME=/tmp PATH=/usr/local/bin:/usr/sbin:/usr/bin bash "$1"' "$@"
