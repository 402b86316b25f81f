#!/usr/bin/env bash
# Runs a command beside Ceph with six OSDs and the image rbd/disk, which is erasure coded 4+2.
# It is the peer of volumes on six nodes (docs/benchmarks.md).
#
#     apt-get install ceph-mon ceph-mgr ceph-osd ceph-common
#     test/volumes/src/ceph.sh node test/volumes/speed.bench.ts rbd:rbd/disk
set -euo pipefail
home=$(mktemp -d)
trap 'kill -9 $(jobs -p); wait 2>/dev/null; rm -rf "$home"' EXIT
export CEPH_CONF=$home/ceph.conf
id=$(cat /proc/sys/kernel/random/uuid)
cat >"$CEPH_CONF" <<END
[global]
fsid = $id
mon_host = v2:127.0.0.1:3399
public_addr = 127.0.0.1
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
ms_mon_client_mode = crc
run_dir = $home
log_file = $home/\$name.log
mon_cluster_log_file = $home/cluster.log
mon_data = $home/mon
mgr_data = $home/mgr
mgr_initial_modules = iostat
osd_data = $home/osd\$id
osd_crush_chooseleaf_type = 0
osd_pool_default_pg_autoscale_mode = off
bluestore_block_size = 5G
END

monmaptool --create --fsid "$id" --addv a "[v2:127.0.0.1:3399]" "$home/map" >/dev/null
ceph-mon --mkfs -i a --monmap "$home/map"
ceph-mon -f -i a &
mkdir "$home/mgr"
ceph-mgr -f -i a 2>/dev/null &
for _ in 1 2 3 4 5 6; do
  uuid=$(cat /proc/sys/kernel/random/uuid)
  number=$(ceph osd new "$uuid")
  mkdir "$home/osd$number"
  ceph-osd -i "$number" --mkfs --osd-uuid "$uuid" 2>/dev/null
  ceph-osd -f -i "$number" 2>/dev/null &
done
until ceph osd stat | grep -q "6 up"; do sleep 1; done
ceph osd erasure-code-profile set wide k=4 m=2 crush-failure-domain=osd
ceph osd pool create data 32 32 erasure wide
ceph osd pool set data allow_ec_overwrites true
ceph osd pool create rbd 8
rbd pool init rbd
rbd create rbd/disk --size 2G --data-pool data
until ceph pg stat | grep -qE "^([0-9]+) pgs: \1 active\+clean;"; do sleep 1; done
"$@"
