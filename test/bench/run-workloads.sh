#!/bin/bash
# Runs the steps of one mount, and prints one JSON object for each. It needs root.
#
#     run-workloads.sh MOUNTPOINT [A|B|C|D ...]
#
# README.md explains the steps and the variables. WORK keeps the program and the archive for
# further runs.
set -u
here=$(cd "$(dirname "$0")" && pwd)
mount=${1:?name a mount point}
shift
chunks=${*:-A B C D}
mib=${MB:-1024}
files=${FILES:-5000}
seconds=${SECONDS_B:-10}
work=${WORK:-$(mktemp -d)}
[ -n "${WORK:-}" ] || trap 'rm -rf "$work"' EXIT
workload=$work/workload
[ -x "$workload" ] || cc -O2 -pthread -o "$workload" "$here/src/workload.c" || exit 1

# step NAME COMMAND...: adds the name to the JSON object that the command prints.
step() {
  local name=$1 out
  shift
  out=$("$@" | tail -1)
  [ -n "$out" ] || out='{"failed":true}'
  echo "{\"step\":\"$name\",${out:1}"
}

timed() {
  local began ended status
  began=$(date +%s.%N)
  "$@" >/dev/null
  status=$?
  ended=$(date +%s.%N)
  awk -v began="$began" -v ended="$ended" -v status=$status \
    'BEGIN { printf "{\"secs\":%.3f,\"rc\":%d}\n", ended - began, status }'
}

drop_caches() {
  sync
  [ -z "${REMOUNT:-}" ] || bash -c "$REMOUNT" >/dev/null 2>&1
  echo 3 >/proc/sys/vm/drop_caches
}

# A virtual machine may have returned its free memory to the host. Without this, the large steps
# would measure page faults.
touch_memory() {
  python3 -c "memory = bytearray($1 << 20)
for offset in range(0, len(memory), 4096): memory[offset] = 1" 2>/dev/null
}

# An archive of real files of this machine.
make_archive() {
  [ -f "$work/tree.tar" ] && return
  find /usr/include /usr/share/doc /usr/lib/python3 -type f -size -256k 2>/dev/null |
    head -"${TREE_FILES:-10000}" | tar cf "$work/tree.tar" -T - 2>/dev/null
}

large_file() {
  touch_memory $((mib * 5 / 2))
  rm -f "$mount/w1.dat"
  step W1 "$workload" write "$mount/w1.dat" "$mib"
  drop_caches
  touch_memory $((mib * 3 / 2))
  step W2cold "$workload" read-back "$mount/w1.dat"
  step W2warm "$workload" read-back "$mount/w1.dat"
}

random_blocks() {
  [ -f "$mount/w1.dat" ] || "$workload" write "$mount/w1.dat" "$mib" >/dev/null
  drop_caches
  step W3direct "$workload" random-reads "$mount/w1.dat" "$seconds" 16
  step W4 "$workload" synced-writes "$mount/w1.dat" "$seconds" 1
  step W4j8 "$workload" synced-writes "$mount/w1.dat" $((seconds / 2)) 8
  step W4f8 "$workload" synced-files "$mount/w4" $((seconds / 2)) 8
}

small_files() {
  local one=$mount/w5/a eight=$mount/w5/b renames=$((files < 2000 ? files : 2000))
  rm -rf "$mount/w5" "$mount/w6"
  mkdir -p "$mount/w5"
  step W5create1 "$workload" create "$one" "$files" 1
  step W5create8 "$workload" create "$eight" "$files" 8
  drop_caches
  step W5stat1cold "$workload" stat "$one" "$files" 1
  step W5stat8cold "$workload" stat "$eight" "$files" 8
  step W5stat1warm "$workload" stat "$one" "$files" 1
  drop_caches
  step W6lscold timed ls -lR "$mount/w5"
  step W6lswarm timed ls -lR "$mount/w5"
  drop_caches
  step W5read1cold "$workload" read "$one" "$files" 1
  step W5read8cold "$workload" read "$eight" "$files" 8
  step W6rename "$workload" rename "$one" $renames 1
  step W6renback "$workload" rename-back "$one" $renames 1
  step W6mkdirs "$workload" mkdirs "$mount/w6"
  step W5unlink1 "$workload" unlink "$one" "$files" 1
  step W5unlink8 "$workload" unlink "$eight" "$files" 8
  rm -rf "$mount/w5" "$mount/w6"
}

source_tree() {
  make_archive
  rm -rf "$mount/w7"
  mkdir -p "$mount/w7"
  cat "$work/tree.tar" >/dev/null
  step W7untar timed tar xf "$work/tree.tar" -C "$mount/w7"
  sync -f "$mount"
  drop_caches
  step W7ducold timed du -s "$mount/w7"
  step W7duwarm timed du -s "$mount/w7"
  step W7rm timed rm -rf "$mount/w7"
}

for chunk in $chunks; do
  case $chunk in
  A) large_file ;;
  B) random_blocks ;;
  C) small_files ;;
  D) source_tree ;;
  M | R) ;; # several-mounts.py and shared-work.py have these steps
  *) echo "unknown chunk $chunk" >&2; exit 2 ;;
  esac
done
