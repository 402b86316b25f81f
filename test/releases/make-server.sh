#!/bin/bash
# make-server.sh CFS OUT: lets the release CFS write three drives, and packs them into OUT: once
# after a kill, and once after a clean stop. Run it as root under `unshare --net --uts`.
set -euo pipefail
cfs=$(realpath "$1") out=$(realpath "$2") here=$(dirname "$(realpath "$0")") base=/srv/cfs-fixture
hostname fixture
ip link set lo up
mkdir "$base" "$base"/{d1,d2,d3,mnt}
cd "$base"
export HOME=$base
trap 'set +e; cd /; umount -l $base/mnt; kill -9 $server; rm -rf --one-file-system $base' EXIT
start() {
  "$cfs" server start --shards 4 --data d1 --data d2 --data d3 >started 2>log &
  server=$!
  until [ -s started ]; do kill -0 $server; sleep 0.1; done
}
pack() { tar --sparse --exclude=ballast --exclude='LOG*' -c d1 d2 d3 | gzip >"$out/server-$1.tar.gz"; }
start
"$cfs" mount mnt
(
  cd mnt
  mkdir -p a/b
  for lines in 0 9 900 9000; do seq $lines >a/lines-$lines; done
  for _ in {1..200}; do cat a/lines-900 a/lines-900 a/lines-900; done >large
  echo changed | dd of=large bs=1 seek=70000 conv=notrunc status=none
  echo far | dd of=holes bs=1 seek=9000000 status=none
  echo name >$'latin-\xe9'
  ln large a/b/link; ln -s ../large a/symlink; mkfifo fifo; mknod device c 1 3
  chown 4000000000:7 a/lines-9; chmod 4750 a/lines-9
  setfattr -n user.bytes -v 0x00ff01 large; setfacl -d -m u:77:rx a/b
  sync large .
)
bash "$here/manifest.sh" mnt >"$out/server.manifest"
"$cfs" umount mnt
kill -9 $server; wait $server || true
pack killed
rm started; start
kill $server; wait $server
pack stopped
