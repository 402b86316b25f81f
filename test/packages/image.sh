#!/bin/bash
# In the image, its user runs a server with S3, and root mounts it.
set -euxo pipefail
export HOME=/var/lib/cfs CFS_S3_ACCESS_KEY=admin CFS_S3_SECRET_KEY=the-first-secret CFS_S3_BUCKET=box
wipefs --no-act --json --output TYPE,LABEL,USAGE /etc/passwd
mkfifo /tmp/ready
setpriv --reuid cfs --regid cfs --clear-groups cfs server start --shards 2 --no-index --data /srv/cfs --s3 0.0.0.0:9000 >/tmp/ready &
server=$!
exec 3</tmp/ready
read -r _ <&3
mount -t fuse.cfs 127.0.0.1:9400 /mnt
cp /usr/bin/bash /mnt/file
umount /mnt
cfs mount /mnt
sha256sum </usr/bin/bash | sed 's|-|/mnt/file|' | sha256sum --check
# The image has no S3 client, so its Node signs a link in version 2.
/usr/lib/cfs/node -e '
  const Expires = "4000000000";
  const Signature = require("node:crypto").createHmac("sha1", process.env.CFS_S3_SECRET_KEY).update("PUT\n\n\n" + Expires + "\n/box/a").digest("base64");
  const query = new URLSearchParams({ AWSAccessKeyId: "admin", Expires, Signature });
  fetch("http://127.0.0.1:9000/box/a?" + query, { method: "PUT", body: Buffer.from("by S3") }).then((answer) => answer.text()).then(console.log)'
[ "$(stat -c %U /mnt/buckets/box/a) $(cat /mnt/buckets/box/a)" = "cfs by S3" ]
cfs umount /mnt
kill $server
wait $server
