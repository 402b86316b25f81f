#!/bin/bash
# In the image, its user runs a server and root mounts it.
set -euxo pipefail
export HOME=/var/lib/cfs
mkfifo /tmp/ready
setpriv --reuid cfs --regid cfs --clear-groups cfs server start --shards 2 --no-index --data /srv/cfs >/tmp/ready &
server=$!
exec 3</tmp/ready
read -r _ <&3
mount -t fuse.cfs 127.0.0.1:9400 /mnt
cp /usr/bin/bash /mnt/file
umount /mnt
cfs mount /mnt
sha256sum </usr/bin/bash | sed 's|-|/mnt/file|' | sha256sum --check
cfs umount /mnt
kill $server
wait $server
