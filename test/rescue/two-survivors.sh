#!/bin/bash
# two-survivors.sh CFS...: repairs two servers of a release's cluster, whose secret is lost.
# Run it as root in a network of its own.
set -euxo pipefail
program=("$@") releases=$(realpath "$(dirname "$0")/../releases") base=$(mktemp -d)
cfs() { "${program[@]}" "$@"; }
clean_up() { set +e; tail -n 8 ./*.log; umount -l mnt; kill -KILL $(jobs -p); wait; rm -rf --one-file-system "$base"; }
patiently() { for _ in $(seq 120); do "$@" && return; sleep 1; done; false; }
# node_does NUMBER ARGS...
node_does() { "${program[@]}" "${@:2}" --data "n$1" --listen "127.0.0.1:940$1" --advertise "127.0.0.1:940$1" &>"n$1.log" & }
cd "$base"
trap clean_up EXIT
ip link set lo up
tar -xf "$releases/e887cd6e/cluster-killed.tar.gz"
mkdir -p mnt n4
rm .cfs/*/authority.secret
export HOME=$base NODE_OPTIONS="--import=\"$releases/past-clock.ts\""
export CFS_FIXTURE_AGE_SEC=$(($(date +%s) - $(date -d "2010-01-01 00:20 UTC" +%s)))

node_does 3 repair --force-quorum --assist
patiently grep -q waits n3.log
{ cfs repair --force-quorum --yes --data n2 2>&1 || true; } | grep "have a majority"
cfs repair --force-quorum --yes --force --data n2
wait $!
for number in 2 3; do node_does $number server start; done
patiently cfs admin token create --node --json --server 127.0.0.1:9402 >tokens
node_does 4 server join --token "$(grep -oP '"token": "\K[^"]+' tokens)"
patiently grep -q "node 4 of" n4.log
cfs mount --server 127.0.0.1:9402 mnt
bash "$releases/manifest.sh" mnt/tree >found
head -n "$(wc -l <found)" "$releases/e887cd6e/cluster.manifest" | diff - found
patiently grep -q '"all shards have their replicas".*"serving":"2,3,4"' n2.log n3.log n4.log
dd if=/dev/urandom of=mnt/new bs=1M count=2 conv=fsync
cfs umount mnt
patiently cfs fsck --server 127.0.0.1:9402
