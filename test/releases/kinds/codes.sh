# One server with two classes of drives, codes that directories have chosen, and the disk cache of
# a mount. From 0.3.0 on.
start() { serve server server start --shards 2 --no-index --data=d{1..9}; }
mount_cached() { cfs mount --cache-dir cache --cache-size 64M mnt >&2; }
has_code() { cfs info "$1" | grep -E "^ *codes +$2"; }
write() {
  mkdir d{1..9} cache
  start
  cfs admin drive set "$base"/d{1..2} --class ssd
  cfs admin drive set "$base"/d{3..9} --class hdd
  mount_cached
  mkdir mnt/{wide,copies}
  cfs policy set /wide redundancy=5+2 placement=hdd
  cfs policy set /copies redundancy=copies:3
  for directory in wide copies; do write_tree mnt/$directory; done
  soon has_code /wide/large '5\+2'
  soon has_code /copies/large '(copies:3|1\+2)'
  cfs warmup --local mnt/wide
  cfs umount mnt
}
show() {
  mount_cached
  for directory in wide copies; do show_tree mnt/$directory; done
  cfs umount mnt >&2
}
check() {
  has_code /wide/large '5\+2'
  cfs policy show /wide | grep 'placement.*hdd'
  [ "$(cfs admin drive list | grep -cw hdd)" = 7 ]
  cfs fsck
  cfs admin scrub
}
