# One server whose drive has its file data on a raw device, which is a loop device here.
device=""
attach() {
  [ -z "$device" ] || return 0
  device=$(losetup --find --show device.img)
  # The device goes away with its last user, however this script ends.
  exec {held}<"$device"
  losetup --detach "$device"
}
start() {
  attach
  serve server server start --shards 2 --data d1 "$@"
}
write() {
  mkdir d1
  truncate -s 256M device.img
  attach
  start --device "$device"
  cfs mount mnt
  write_tree
  cfs umount mnt
  soon grep -qa "large 1 2 3" "$device"
}
show() {
  cfs mount mnt >&2
  show_tree
  cfs umount mnt >&2
}
check() {
  cfs fsck
  cfs admin scrub
}
