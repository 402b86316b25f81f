#!/bin/bash
# A server with its index and two mounts, on a system that has only cfs, bash and the simplest
# tools. The mounts do what depends on the size of a page.
set -euxo pipefail
cd /tmp
mkdir d1 d2 d3 one two
trap '[ $? = 0 ] || tail -n 20 ./*.log' EXIT
same() { [ "$(md5sum <"$1")" = "$(md5sum <"$2")" ]; }

cfs server start --shards 2 --data d1 --data d2 --data d3 >server.out 2>server.log &
server=$!
until [ -s server.out ]; do kill -0 $server; sleep 0.5; done
cfs mount --log one.log one
cfs mount --log two.log two

# Requests as large as the kernel makes them: with the page cache, and without.
head -c 9437185 /dev/urandom >data
cp data one/cached
same data two/cached
dd if=data of=one/direct bs=8M count=1 oflag=direct conv=fsync
same <(head -c 8388608 data) <(dd if=two/direct bs=8M iflag=direct)
# A part of a page that the other mount has cached.
for file in data one/cached; do printf changed | dd of=$file bs=1 seek=20477 conv=notrunc; done
same data two/cached
# Appends that end inside a page.
for turn in one two one two one two; do head -c 6000 /dev/urandom | tee -a appended >>$turn/appended; done
same appended one/appended
# The kernel maps a program.
cp "$(type -P bash)" one/bash
[ "$(two/bash -c 'echo mapped')" = mapped ]

# The next worker maps what the last one has left.
exec 3>>one/appended
kill -9 "$(cfs status --json | grep -m1 -o '"workerPid": [0-9]*' | cut -d' ' -f2)"
echo later | tee -a appended >&3
exec 3>&-
same appended two/appended

cfs admin query "SELECT size FROM files WHERE path = '/direct'" --format csv | grep -x 8388608
cfs umount one
cfs umount two
kill $server
wait $server
echo served and mounted
