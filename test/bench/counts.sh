#!/bin/bash
# counts.sh [CHECKOUT]: log entries of tar, and requests of a cold du, on six servers. Needs root.
set -eu
here=$(dirname "$(realpath "$0")")
export DIR=$(mktemp -d) NETNS=cfscounts METRICS=1 CFS=${1:-$here/../..}
system() { "$here/systems/cfs.sh" "$1"; }
inside() { HOME=$DIR/home nsenter --net=/run/netns/$NETNS "$@"; }
trap 'system stop; ip netns delete $NETNS; rm -rf --one-file-system "$DIR"' EXIT

entries() {
  inside "$CFS/cfs" admin status --json --server 10.77.0.1:9400 | grep -o '"appliedIndex": *[0-9]*' | grep -om1 '[0-9]*$'
}
# Access times are commands, and no program waits for them.
requests() {
  inside curl -fsS --noproxy '*' 'http://10.77.0.[1-6]:9480/metrics' |
    awk '/^cfs_operations_total/ && !/setAttributes/ { sum += $2 } END { print sum + 0 }'
}

find /usr/include /usr/share/doc /usr/lib/python3 -type f -size -256k 2>/dev/null | head -3000 | tar cf "$DIR/tree.tar" -T - 2>/dev/null
system start
tree=$DIR/mnt/tree
mkdir "$tree"
before=$(entries)
tar xf "$DIR/tree.tar" -C "$tree"
sync "$tree"
# The status is a few seconds old.
sleep 5
echo "tar: $(($(entries) - before)) entries for $(find "$tree" -type f | wc -l) files"
system remount
before=$(requests)
du -s "$tree" >/dev/null
echo "du: $(($(requests) - before)) requests for $(find "$tree" -type d | wc -l) directories"
