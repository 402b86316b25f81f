# One server on three drives, with file data in the state, in the journal and in segments.
start() { serve server server start --shards 4 --data d1 --data d2 --data d3; }
write() {
  mkdir d1 d2 d3
  start
  cfs mount mnt
  write_tree
  cfs umount mnt
  until has_segments d1; do sleep 1; done
}
show() {
  cfs mount mnt >&2
  show_tree
  cfs umount mnt >&2
}
check() {
  has_segments d1
  cfs fsck
  cfs admin scrub
}
