# A pool of two data drives and one parity drive.

# tar does not keep hard links of special files, and each file of a pool has one in .cfs-pool.
if [ "$action" = show ]; then
  ln -f "$(find "$place/a/.cfs-pool" -type p)" "$place/a/fifo"
  ln -f "$(find "$place/b/.cfs-pool" -type c)" "$place/b/device"
fi

start() { cfs pool mount -c pool.conf mnt; }
write() {
  mkdir a b p
  printf '%s\n' 'data a a' 'data b b' 'parity p/parity' 'content content' 'placement roundrobin' >pool.conf
  start
  write_tree
}
show() { show_tree; }
crash() {
  kill -KILL "$(cfs pool status -c pool.conf --json | field pid)"
  umount -l mnt
}
stop() { cfs pool umount -c pool.conf; }
# The old parity must bring a lost drive back.
check() {
  cfs pool scrub -c pool.conf
  show >run/before
  stop
  mv a lost
  start
  show | diff run/before -
  stop
}
