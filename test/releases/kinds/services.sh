# One server on an encrypted drive, with the records of each service that a directory can have.
use_past_clock
# serve_as VERB FLAGS...
serve_as() {
  serve server server "$@" --data d1 --drive-key-file throw-away.key --index-dir run/index --advertise 127.0.0.1:9400
}
start() { serve_as start; }
admin() { cfs admin "$@" >&2; }
write() {
  mkdir d1
  (umask 077; node -p 'crypto.randomBytes(32).toString("hex")' >throw-away.key)
  serve_as init --shards 2
  cfs mount mnt
  mkdir mnt/{tree,records,cache,team}
  admin feed set --keep 7d
  admin quota set --path /tree --bytes 1G --inodes 5000
  admin quota set --user 77 --bytes 10M
  admin trash set /tree --keep 30d
  admin reduce set /tree --dedupe on --compress zstd --after 0
  admin snapshot schedule /tree --every 1d --keep 7
  admin cache set /cache --ttl 1d --size 1G
  admin retention set /records --for 7y --after 1s
  admin tenant create team --path /team
  admin tenant set team --rate 500M
  # gzip cannot make encrypted bytes smaller.
  write_tree mnt/tree 200000
  for name in records/locked team/held cache/kept tree/deleted; do pattern $name 9000 >mnt/$name; done
  pattern large 200000 >mnt/tree/copy
  admin retention hold /team/held
  admin snapshot create /tree --name first
  cfs clone mnt/tree/a mnt/tree/clone
  echo later | dd of=mnt/tree/large bs=1 seek=90000 conv=notrunc,fsync status=none
  rm mnt/tree/deleted
  soon is_locked records/locked
  admin reduce status /tree --wait
  cfs umount mnt
}
is_locked() { lsattr "mnt/$1" | cut -d ' ' -f 1 | grep -q i; }
# listed FIELDS COMMAND...: these fields of a command's JSON, at any depth.
listed() {
  cfs "${@:2}" --json | node -e '
    const wanted = process.argv[1].split(" ");
    JSON.parse(fs.readFileSync(0, "utf8"), (key, value) => (wanted.includes(key) && console.log(key, value), value))' "$1" | sort
}
show() {
  cfs mount mnt >&2
  for directory in tree tree/.snapshots/first records team; do show_tree mnt/$directory; done
  sha256sum mnt/cache/kept
  listed 'hard' admin quota list
  listed 'path' trash list mnt/tree
  listed 'path ttlSec sizeBytes' admin cache list
  listed 'name path bytesPerSec' admin tenant list
  cfs umount mnt >&2
}
# Each service goes on with its old records.
check() {
  cfs mount mnt
  for name in records/locked team/held; do if rm mnt/$name; then return 1; fi; done
  cfs trash restore mnt/tree/deleted
  cmp mnt/tree/deleted mnt/tree/.snapshots/first/deleted
  if fallocate -l 2G mnt/tree/beyond; then return 1; fi
  admin snapshot restore first --yes
  cmp mnt/tree/large mnt/tree/.snapshots/first/large
  echo new >mnt/records/new
  soon is_locked records/new
  cfs umount mnt
  cfs admin snapshot schedule --list | grep /tree
  cfs admin reduce status /tree | grep zstd
  if grep -q -r "tree/deleted 1 2 3" d1; then return 1; fi
  cfs fsck
  admin scrub
}
