# Sourced by every system. Each one takes a verb (start, mount, remount, stop), keeps its files
# below $DIR and mounts at $MNT. All run in a network namespace, on 10.77.0.1 to 10.77.0.24.
set -u
DIR=${DIR:?set DIR to an empty scratch folder}; MNT=${MNT:-$DIR/mnt}; NETNS=${NETNS:-cfsbench}
mkdir -p "$MNT"
inside() { nsenter --net="/run/netns/$NETNS" "$@"; }
if [ ! -e "/run/netns/$NETNS" ]; then
  ip netns add "$NETNS"; inside ip link set lo up
  for n in $(seq 24); do inside ip addr add "10.77.0.$n/24" dev lo; done
fi
# The namespace holds only what these scripts have started.
own_pids() { ip netns pids "$NETNS"; }
stop_all() {
  umount "$MNT" 2>/dev/null || umount -l "$MNT" 2>/dev/null
  for pid in $(own_pids); do kill -9 "$pid" 2>/dev/null; done
  sleep 1
}
