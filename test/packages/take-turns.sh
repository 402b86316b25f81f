#!/bin/bash
# take-turns.sh CFS...: the programs serve and mount the same encrypted drives, one after another.
# Each compares all that the others wrote with a local copy, and adds a tree. The last one scrubs.
set -euxo pipefail
mkdir turns
cd turns
mkdir d1 d2 d3 mnt copy
export HOME=$PWD XDG_STATE_HOME=
openssl rand -hex 32 >key
trap '[ $? = 0 ] || tail -n 20 server.log >&2; umount -l mnt 2>/dev/null || true' EXIT
first=$1
of_drives() { "$first" admin status --json | grep -oP "\"$1\": \K\d+" | head -n 3 | sort -n; }
listing() { (cd "$1" && find . -mindepth 1 ! -type d -printf '%p %y %m %U %n %s %T@ %l\n' | sort && getfattr -Rhd . | sort); }

turn=0
for cfs; do
  tree=tree-$((++turn))
  : >server.out
  "$cfs" server start --shards 2 --no-index --data d1 --data d2 --data d3 --drive-key-file key >server.out 2>server.log &
  server=$!
  until [ -s server.out ]; do kill -0 $server; sleep 0.5; done
  "$cfs" mount mnt
  diff -r --no-dereference copy mnt
  diff <(listing copy) <(listing mnt)

  mkdir -p copy/$tree/folder
  head -c 9M /dev/urandom >copy/$tree/random
  seq 200000 >copy/$tree/text
  echo small >copy/$tree/$'latin-\xe9'
  ln copy/$tree/text copy/$tree/folder/link
  ln -s ../random copy/$tree/folder/symlink
  setfattr -n user.bytes -v 0x00ff80 copy/$tree/text
  chown 4000000000 copy/$tree/text
  cp -a copy/$tree mnt
  # The flags O_DIRECT and O_NOFOLLOW have other numbers on arm64.
  dd if=copy/$tree/random of=mnt/$tree/random bs=1M count=1 oflag=direct,nofollow conv=notrunc,fsync
  touch -r copy/$tree/random mnt/$tree/random
  umount mnt
  # With the code 2+1, each drive gets half of the data. Then this program has computed the parity.
  until (($(of_drives fragmentBytes | head -n 1) > turn * 4700000)); do kill -0 $server; sleep 2; done
  if ((turn == $#)); then
    "$cfs" fsck
    "$cfs" admin scrub
  fi
  # Parity would hide a fragment that this program takes for damaged.
  [ "$(of_drives checksumErrors | xargs)" = "0 0 0" ]
  kill $server
  wait $server
done
echo "$turn turns"
