#!/bin/sh
# Process 1 of a machine for tests, in new namespaces: boot.sh FOLDER CHECKOUT CACHE NAME INIT
#
# The root is an overlay on that of the real machine, and its changes go to FOLDER. So users, units
# and configuration stay there, also over a restart. systemd sees no unit of the real machine, and
# cannot change the settings of the kernel. The old root is detached, so that this namespace keeps
# no mount of another test alive.
set -eu
folder=$1 checkout=$2 cache=$3 name=$4 init=$5
root=$folder/root
hostname "$name"
mount -t overlay overlay -o "lowerdir=/,upperdir=$folder/memory/upper,workdir=$folder/memory/work,index=off" "$root"
cd "$root"
if [ ! -e etc/booted ]; then
  touch etc/booted
  rm -f etc/hostname
  rm -rf etc/cfs var/lib/cfs root/.cfs etc/systemd/system etc/machine-id
  mkdir -p etc/systemd/system opt/cfs var/cache/compiled
  ln -sf /opt/cfs/cfs usr/local/bin/cfs
  for target in sysinit basic multi-user sockets; do
    echo '[Unit]' >etc/systemd/system/$target.target
  done
  cp lib/systemd/system/systemd-journald.socket lib/systemd/system/systemd-journald.service etc/systemd/system
  echo 'Wants=systemd-journald.socket systemd-journald.service' >>etc/systemd/system/multi-user.target
fi
for empty in run tmp var/tmp lib/systemd/system lib/systemd/system-generators dev; do
  mkdir -p $empty
  mount -t tmpfs -o mode=755 tmpfs $empty
done
chmod 1777 tmp var/tmp
for device in null zero full random urandom tty fuse; do
  cp -a /dev/$device dev/
done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
[ "$init" = systemd ] && mount -t cgroup2 cgroup2 sys/fs/cgroup
mount --bind -o ro "$checkout" opt/cfs
mount --bind "$cache" var/cache/compiled
while read -r disk; do
  mkdir -p "./$disk" "$folder/disks/$disk"
  mount --bind "$folder/disks/$disk" "./$disk"
done <"$folder/disks.txt"
mkdir -p old
pivot_root . old
umount -l /old
# All machines and users share the compiled code, which is most of the cost of a start. Services do
# not: systemd changes the owner of their cache, and fails if another machine renames a file there.
place=/opt/cfs/.toolchain/compile-cache
if [ -d $place ]; then mount --bind /var/cache/compiled $place; fi
mount --make-rshared /
echo ready
exec >/dev/null 2>&1
[ "$init" = systemd ] || exec sleep infinity
exec env -i container=other setpriv --bounding-set=-sys_time,-sys_module,-sys_boot /lib/systemd/systemd --unit=multi-user.target
