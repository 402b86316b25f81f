#!/bin/bash
# cfs from this checkout, or from $CFS. NODES=6: six servers with a drive each, and TLS on every
# connection. NODES=1: one server with six drives. Both store 4+2.
# SNAPSHOTS=N: N snapshots at the start, and one more at each remount, so that files have versions.
# FEED=1: the feed is on, and a watcher of an unused path has the servers read all of it.
# ENCRYPTED=1: all drives are encrypted. UNSUPERVISED=1: mounts have no supervisor.
# CONTAINED=1: each mount has a process namespace, and so cannot see its callers.
# METRICS=1: each of six servers has its metrics on port 9480.
. "$(dirname "$0")/common.sh"
cfs=${CFS:-$(cd "$(dirname "$0")/../../.." && pwd)}/cfs
NODES=${NODES:-6}
export HOME=$DIR/home
mkdir -p "$HOME"
address=10.77.0.1:9400; [ "$NODES" = 1 ] && address=127.0.0.1:9400
admin() { inside "$cfs" admin "$@" --server "$address"; }
serve() { local log=$1; shift; inside setsid "$cfs" server "$@" ${ENCRYPTED:+--drive-key-file "$HOME/drive.key"} >"$DIR/$log.log" 2>&1 </dev/null & }
wait_for() { for _ in $(seq 240); do admin status 2>/dev/null | grep -q "$1" && return; sleep 0.5; done; echo "cfs: no '$1'" >&2; exit 1; }
mount_it() {
  local words=("$cfs" mount ${UNSUPERVISED:+--no-supervisor} --server "$address" "$MNT")
  [ -n "${CONTAINED:-}" ] || { inside "${words[@]}" >/dev/null; return; }
  inside setsid unshare --pid --fork --kill-child "${words[@]}" --foreground >>"$DIR/mounts.log" 2>&1 </dev/null &
  for _ in $(seq 240); do mountpoint -q "$MNT" && return; sleep 0.5; done
  return 1
}
snapshot() { admin snapshot create / --name "$1" >/dev/null || exit 1; }
case $1 in
start)
  mkdir -p "$DIR"/d{1..6}
  [ -z "${ENCRYPTED:-}" ] || head -c 32 /dev/urandom | base64 >"$HOME/drive.key"
  if [ "$NODES" = 1 ]; then
    serve 1 start $(printf -- "--data $DIR/d%s " 1 2 3 4 5 6) --listen "$address"; wait_for '4+2'
  else
    serve 1 init --data "$DIR/d1" --listen "$address" --advertise "$address" ${METRICS:+--http 10.77.0.1:9480}; wait_for '^cluster'
    for n in $(seq 2 "$NODES"); do
      token=$(admin token create --node | grep -o 'cfs-node-[A-Za-z0-9_-]*' | head -1)
      serve "$n" join --token "$token" --data "$DIR/d$n" --listen "10.77.0.$n:9400" --advertise "10.77.0.$n:9400" ${METRICS:+--http "10.77.0.$n:9480"}
    done
    wait_for 'may fail now.*2 servers'; sleep 5
  fi
  for n in $(seq "${SNAPSHOTS:-0}"); do snapshot "s$n"; done
  [ -z "${FEED:-}" ] || inside setsid "$cfs" watch /unused --since 1s --server "$address" >"$DIR/watch.log" 2>&1 </dev/null &
  mount_it ;;
mount) mount_it ;;
remount) inside "$cfs" umount "$MNT" >/dev/null; [ -z "${SNAPSHOTS:-}" ] || snapshot "at$(date +%s%N)"; mount_it ;;
stop) stop_all ;;
esac
