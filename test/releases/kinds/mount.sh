# A mount that was killed with changes that no server has seen. They are in its file in /dev/shm.
ends_in_flight=yes
# All mounts of the machine look at that file. No other test names this server.
address=127.0.0.1:9477 shm=/dev/shm/cfs-0
# The suffix says which format the file has. 0.1.0 wrote left.changes.
suffix=$([ -e "$place/left.changes" ] && echo changes || echo kept)
left=$shm/fixture.$suffix
start() {
  [ -e d1-untouched ] || [ "$action" = make ] || cp -a d1 d1-untouched
  serve server server start --shards 1 --data d1 --listen $address
}
write() {
  mkdir d1
  start
  pids[mount]=$(cfs mount --server $address --no-supervisor --json mnt | field pid)
  mkdir mnt/tree
  # Afterwards the mount has the leases and the inode numbers, and needs no server for a moment.
  touch mnt/tree/durable
  sync mnt/tree
  timeout 20 python3 - "${pids[server]}" <<'PYTHON'
import os, signal, sys
os.chdir("mnt/tree")
os.kill(int(sys.argv[1]), signal.SIGSTOP)
os.mkdir("a")
for name, lines in (("small", 9), ("medium", 900), ("large", 9000)):
    with open(f"a/{name}", "wb", buffering=0) as file:
        for first in range(0, lines, 300):
            file.write(b"".join(b"%d\n" % line for line in range(first, min(lines, first + 300))))
os.rename("a/medium", "renamed")
os.link("a/large", "link")
os.symlink("a/small", "symlink")
os.truncate("a/large", 40_000)
os.chmod("a/small", 0o604)
os.setxattr("renamed", "user.bytes", b"\0\xff")
os.mkdir("removed")
os.rmdir("removed")
PYTHON
}
crash() {
  local file
  file=$(find "/proc/${pids[mount]}/fd" -lname "$shm/*.$suffix" -printf %l)
  kill -KILL "${pids[mount]}"
  unset "pids[mount]"
  cp "$file" left.$suffix
  rm -f "$file"
  fallocate --dig-holes left.$suffix
  end KILL server
  umount -l mnt
}
# Changes that are redone late get new times.
show() {
  mkdir -p -m 700 $shm
  cp left.$suffix $left.new
  mv $left.new $left
  cfs mount --server $address mnt >&2
  show_tree mnt/tree | sed -E 's/ [0-9]+\.[0-9]{9}$//' | tee run/shown
  cfs umount mnt >&2
  [ ! -e $left ]
}
# The same again, but another mount comes first. The server suspends the old session for it.
check() {
  end TERM server
  rm -r d1
  cp -a d1-untouched d1
  start
  cfs mount --server $address mnt
  cfs admin client list --server $address | grep suspended
  [ "$(ls mnt/tree)" = durable ]
  cfs umount mnt
  mv run/shown run/at-once
  show | diff run/at-once -
}
