#!/bin/bash
# Prints where six servers and a mount spend CPU time, and their peak memory. Needs root.
#
#     test/bench/cpu-shares.sh [CHECKOUT]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
DIR=$(mktemp -d)
export DIR NETNS=${NETNS:-cfsbench} CFS=${1:-$here/../..}
system=$here/systems/cfs.sh
trap '"$system" stop; rm -rf "$DIR"' EXIT
cc -O2 -pthread -o "$DIR/workload" "$here/src/workload.c"
"$system" start >/dev/null 2>&1

kind_of() { if grep -qzx server "/proc/$1/cmdline"; then echo server; else echo mount; fi; }

# A line for each thread: its kind, and its CPU time in nanoseconds.
cpu_times() {
  for pid in $(ip netns pids "$NETNS"); do
    kind=$(kind_of "$pid")
    awk -v kind="$kind" -v loop="/proc/$pid/task/$pid/schedstat" \
      '{ print (kind == "server" && FILENAME == loop ? "loop" : kind), $1 }' "/proc/$pid"/task/*/schedstat
  done
}

step() {
  local name=$1 out
  shift
  cpu_times >"$DIR/before"
  out=$("$@")
  cpu_times | awk -v name="$name" -v out="$out" '
    { s[$1] += (NR == FNR ? -$2 : $2) / 1e9 }
    END { servers = s["loop"] + s["server"]
          printf "%s: servers %.2f s, %.0f %% on their loops; mount %.2f s %s\n", name, servers, 100 * s["loop"] / servers, s["mount"], out }
  ' "$DIR/before" -
}

file=$DIR/mnt/large
"$DIR/workload" write "$DIR/mnt/warm-up" 512 >/dev/null
step "write 1 GiB" "$DIR/workload" write "$file" 1024
"$system" remount
step "read it" "$DIR/workload" read-back "$file"
step "random reads for 4 s" "$DIR/workload" random-reads "$file" 4 16
sleep 10
step "10 s idle" sleep 10
for pid in $(ip netns pids "$NETNS"); do echo "$(kind_of "$pid") $(grep VmHWM "/proc/$pid/status")"; done |
  awk '{ kib[$1] += $3 } END { printf "peak memory: servers %d MiB, mount %d MiB\n", kib["server"] / 1024, kib["mount"] / 1024 }'
