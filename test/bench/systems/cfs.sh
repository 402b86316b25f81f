#!/bin/bash
# cfs from this checkout, or from $CFS. NODES=N: N servers (default 6) with a drive each, and TLS on every
# connection. NODES=1: one server with six drives. Both store 4+2.
# SNAPSHOTS=N: N snapshots at the start, and one more at each remount, so that files have versions.
# FEED=1: the feed is on, and a watcher of an unused path has the servers read all of it.
# ENCRYPTED=1: all drives are encrypted. UNSUPERVISED=1: mounts have no supervisor.
# CONTAINED=1: each mount has a process namespace, and so cannot see its callers.
# MEMORY_MIB=N: the kernel limits each server to that. The verb `lose` destroys the third drive.
# LOOPS=1: each drive is ext4, with a journal, on a loop device. DEVICES=1: it also has a raw loop device.
# METRICS=1: each of six servers has its metrics on port 9480.
. "$(dirname "$0")/common.sh"
cfs=${CFS:-$(cd "$(dirname "$0")/../../.." && pwd)}/cfs
NODES=${NODES:-6}
export HOME=$DIR/home
mkdir -p "$HOME"
address=10.77.0.1:9400; [ "$NODES" = 1 ] && address=127.0.0.1:9400
admin() { inside "$cfs" admin "$@" --server "$address"; }
# Below the memory group of the caller, in version 1 or 2 of the control groups.
groups=/sys/fs/cgroup/memory$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup)/$NETNS limit=memory.limit_in_bytes
[ -d /sys/fs/cgroup/memory ] || groups=/sys/fs/cgroup/$NETNS limit=memory.max
limit_memory() { mkdir -p "$groups.$1" && echo $((MEMORY_MIB << 20)) >"$groups.$1/$limit" && echo $BASHPID >"$groups.$1/cgroup.procs"; }
serve() {
  local number=$1; shift
  (
    [ -z "${MEMORY_MIB:-}" ] || limit_memory "$number" || exit 1
    echo $BASHPID >"$DIR/$number.pid"
    exec nsenter --net="/run/netns/$NETNS" setsid "$cfs" server "$@" ${ENCRYPTED:+--drive-key-file "$HOME/drive.key"}
  ) >>"$DIR/$number.log" 2>&1 </dev/null &
}
kill_server() { local pid; pid=$(cat "$DIR/$1.pid"); kill -9 "$pid"; while [ -e "/proc/$pid/fd/0" ]; do sleep 0.1; done; }
wait_for() { for _ in $(seq 240); do admin status 2>/dev/null | grep -q "$1" && return; sleep 0.5; done; echo "cfs: no '$1'" >&2; exit 1; }
mount_it() {
  local words=("$cfs" mount ${UNSUPERVISED:+--no-supervisor} --server "$address" "$MNT")
  [ -n "${CONTAINED:-}" ] || { inside "${words[@]}" >/dev/null; return; }
  inside setsid unshare --pid --fork --kill-child "${words[@]}" --foreground >>"$DIR/mounts.log" 2>&1 </dev/null &
  for _ in $(seq 240); do mountpoint -q "$MNT" && return; sleep 0.5; done
  return 1
}
snapshot() { admin snapshot create / --name "$1" >/dev/null || exit 1; }
# The flags for these drives, which are new.
new_drives() {
  for n; do
    echo --data "$DIR/d$n"
    [ -n "${LOOPS:-}${DEVICES:-}" ] || continue
    truncate -s 16G "$DIR/folder$n.img" "$DIR/device$n.img"
    mkfs.ext4 -q -O has_journal -E lazy_itable_init=0,lazy_journal_init=0 "$DIR/folder$n.img" >&2
    mount "$(losetup --find --show --direct-io=on "$DIR/folder$n.img")" "$DIR/d$n"
    [ -z "${DEVICES:-}" ] || echo --device "$(losetup --find --show --direct-io=on "$DIR/device$n.img")"
  done
}
drop_loops() {
  for image in "$DIR"/{folder,device}*.img; do
    for loop in $(losetup --noheadings --output NAME --associated "$image"); do umount -q "$loop"; losetup -d "$loop"; done
  done
}
case $1 in
start)
  for n in $(seq $((NODES > 6 ? NODES : 6))); do mkdir -p "$DIR/d$n"; done
  [ -z "${ENCRYPTED:-}" ] || head -c 32 /dev/urandom | base64 >"$HOME/drive.key"
  if [ "$NODES" = 1 ]; then
    serve 1 start $(new_drives 1 2 3 4 5 6) --listen "$address"; wait_for '4+2'
  else
    serve 1 init $(new_drives 1) --listen "$address" --advertise "$address" ${METRICS:+--http 10.77.0.1:9480}; wait_for '^cluster'
    for n in $(seq 2 "$NODES"); do
      token=$(admin token create --node | grep -o 'cfs-node-[A-Za-z0-9_-]*' | head -1)
      serve "$n" join --token "$token" $(new_drives "$n") --listen "10.77.0.$n:9400" --advertise "10.77.0.$n:9400" ${METRICS:+--http "10.77.0.$n:9480"}
    done
    wait_for 'may fail now.*2 servers'; sleep 5
  fi
  for n in $(seq "${SNAPSHOTS:-0}"); do snapshot "s$n"; done
  [ -z "${FEED:-}" ] || inside setsid "$cfs" watch /unused --since 1s --server "$address" >"$DIR/watch.log" 2>&1 </dev/null &
  mount_it ;;
mount) mount_it ;;
remount) inside "$cfs" umount "$MNT" >/dev/null; [ -z "${SNAPSHOTS:-}" ] || snapshot "at$(date +%s%N)"; mount_it ;;
lose)
  kill_server $((NODES == 1 ? 1 : 3)); rm -r "$DIR/d3"
  [ "$NODES" != 1 ] || { serve 1 start --degraded $(printf -- "--data $DIR/d%s " 1 2 4 5 6) --listen "$address"; wait_for '3+2'; } ;;
stop) stop_all; drop_loops; [ -z "${MEMORY_MIB:-}" ] || rmdir "$groups".* ;;
esac
