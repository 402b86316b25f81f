#!/bin/bash
# The life of the Debian package on a minimal system, which has old.deb and new.deb in /tmp.
set -euxo pipefail
cd /tmp
as_cfs() { setpriv --reuid cfs --regid cfs --clear-groups env HOME=/var/lib/cfs "$@"; }
serve() {
  : >server.out
  setpriv --reuid cfs --regid cfs --clear-groups env HOME=/var/lib/cfs cfs server start --config /etc/cfs/server.yaml >server.out &
  server=$!
  until [ -s server.out ]; do kill -0 $server; sleep 0.2; done
}
served_version() { cfs admin status --json | grep -m1 -o '"version": "[^"]*"' | cut -d'"' -f4; }
kept() { find /srv/d? /etc/cfs /var/lib/cfs -type f -exec sha256sum {} + | sort; }

[ -z "$(type -P node cc gcc rustc)" ]
dpkg -i old.deb
old=$(cfs --version)
[ "$(stat -c '%U:%G %a' ~cfs)" = "cfs:cfs 700" ]
[ -z "$(find /etc/systemd -name 'cfs*')" ]
# SELinux takes the domain of a unit from the file behind all links.
[ "$(realpath /usr/bin/cfs)" = /usr/bin/cfs ]
# needrestart reads its files as Perl, and restarts no unit whose pattern has the value 0.
perl -e 'do "/etc/needrestart/conf.d/cfs.conf"; %rules = %{$nrconf{override_rc}};
  for $unit (@ARGV) { grep { $unit =~ $_ && $rules{$_} == 0 } keys %rules or die $unit }' \
  $(cd /usr/lib/systemd/system && echo cfs*) cfs-mount@mnt-cfs.service
for unit in /usr/lib/systemd/system/cfs*; do
  complaints=$(systemd-analyze verify --man=no "${unit/@./@mnt.}" 2>&1)
  [ -z "$complaints" ]
done

install -d -o cfs /srv/d{1,2,3}
echo 'data: [/srv/d1, /srv/d2, /srv/d3]' >/etc/cfs/server.yaml
as_cfs sh -c 'echo key >~/key'
serve
mount -t fuse.cfs 127.0.0.1:9400 /mnt
head -c 5M /dev/urandom >data
cp data /mnt/before
sync /mnt/before
[ "$(cfs admin query "SELECT size FROM files WHERE path = '/before'" --format csv)" = $'size\n5242880' ]
indexer=$(cfs admin index status --json | grep -o '"pid": [0-9]*' | cut -d' ' -f2)
# All libraries but those of glibc are the package's own.
foreign=$(grep -oh '/.*\.so.*' /proc/{$server,$indexer}/maps | grep -Ev '^/usr/lib/cfs/|/(ld-linux.*|lib(c|m|dl|rt|pthread))\.so' || true)
[ -z "$foreign" ]
# The replicator is a program of its own too.
mkdir /mnt/shared
[[ "$(cfs admin site token /shared)" = cfs-site-* ]]
cfs admin site remove
rmdir /mnt/shared

# The server and the mount go on as they are.
dpkg -i new.deb
[ "$(cfs --version)" = 99.0.0 ]
[ "$(served_version)" = "$old" ]
cp data /mnt/after
umount /mnt
kill $server
wait $server

serve
[ "$(served_version)" = 99.0.0 ]
cfs mount /mnt
cmp data /mnt/before
cmp data /mnt/after
cfs umount /mnt
kill $server
wait $server

kept >before
dpkg --purge cfs
kept | cmp - before
[ ! -e /usr/lib/cfs ]
id cfs
