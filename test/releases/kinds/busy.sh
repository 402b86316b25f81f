# Six servers with three drives each, killed right after a stream and many synced writes. From 0.4.0
# on, whose journals then have standbys and compressed runs.
use_past_clock
ends_in_flight=yes
numbers=(1 2 3 4 5 6)
servers=(--server 127.0.0.1:9401,127.0.0.1:9402,127.0.0.1:9403)

# launch_node NUMBER VERB FLAGS...
launch_node() {
  launch "n$1" "${program[@]}" server "${@:2}" --no-index --data="n$1"/d{1..3} --listen "127.0.0.1:940$1" --advertise "127.0.0.1:940$1"
}
start() {
  for number in "${numbers[@]}"; do launch_node "$number" start; done
  ready "${numbers[@]/#/n}"
}
may_lose_two() { [ "$(cfs admin status "${servers[@]}" --json | field details.protection.nodes)" = 2 ]; }
# Byte 216 of a header says that the file has standbys.
has_standbys() { for path in n?/d1/journal/0*.log; do od -An -tu1 -j216 -N1 "$path"; done | [ "$(grep -c 1)" -ge 3 ]; }
write() {
  mkdir -p n{1..6}/d{1..3}
  release=$(cfs version)
  launch_node 1 init --shards 6
  ready n1
  for number in "${numbers[@]:1}"; do
    launch_node "$number" join --token "$(cfs admin token create --server 127.0.0.1:9401 --json --node | field token)"
    ready "n$number"
  done
  soon may_lose_two
  cfs mount "${servers[@]}" mnt
  mkdir mnt/tree
  write_tree mnt/tree 200000
  # Parity of such runs is small for gzip too.
  node -e 'for (let run = 0; run < 1600; run++) process.stdout.write(Buffer.alloc(65536, 1 + (run % 251)))' |
    dd of=mnt/tree/stream bs=1M iflag=fullblock conv=fsync status=none
  soon write_synced
  cfs umount mnt
}
write_synced() {
  pattern synced 2048000 | dd of=mnt/tree/synced bs=4k iflag=fullblock oflag=dsync conv=notrunc status=none
  [[ $release != *0.4.0* ]] || has_standbys
}
show() {
  cfs mount "${servers[@]}" mnt >&2
  show_tree mnt/tree
  cfs umount mnt >&2
}
check() {
  if has_standbys; then return 1; fi
  cfs fsck "${servers[@]}"
  cfs admin scrub "${servers[@]}"
}
