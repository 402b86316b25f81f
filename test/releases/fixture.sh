#!/bin/bash
# What a release stores, and how a later one reads it. Run it as root in a network of its own.
#
#   unshare --net --uts fixture.sh make KIND OUT CFS...   CFS writes, and OUT gets the archives
#   fixture.sh show KIND DIR CFS...                       CFS opens an archive, unpacked in DIR
#
# Each kind has a file in kinds/ with three functions: `start`, `write` and `show`. What `show`
# prints with the release that wrote is the manifest. A later release must print the same.
# All keys and tokens in the archives are throw-away ones. They have never protected anything.
set -euo pipefail
action=$1 kind=$2 place=$(realpath "$3") here=$(dirname "$(realpath "$0")")
program=("${@:4}")
declare -A pids=()

cfs() { "${program[@]}" "$@"; }
script() { node --conditions=cfs-source --disable-warning=ExperimentalWarning "$here/$1" "${@:2}"; }
field() { node -p "const all = fs.readFileSync(0, 'utf8'); JSON.parse(all).$1 ?? assert.fail(all)"; }
# pattern WORD BYTES: text that gzip makes small.
pattern() { head -c "$2" < <(yes "$1 $(seq -s ' ' 40)"); }

# launch NAME COMMAND...: starts a service. ready NAME...: waits for their first output.
launch() {
  : >"run/$1.out"
  "${@:2}" >"run/$1.out" 2>"run/$1.log" &
  pids[$1]=$!
}
ready() { for name; do until [ -s "run/$name.out" ]; do kill -0 "${pids[$name]}"; sleep 0.1; done; done; }
serve() { launch "$1" "${program[@]}" "${@:2}"; ready "$1"; }
# end SIGNAL NAME...: a service that is asked to stop must stop well.
end() {
  for name in "${@:2}"; do kill "-$1" "${pids[$name]}"; done
  for name in "${@:2}"; do wait "${pids[$name]}" || [ "$1" = KILL ]; unset "pids[$name]"; done
}

# The objects are files below s3/. The store outlives the services, so it is none of `pids`.
s3_flags=(--s3-endpoint http://127.0.0.1:9000) s3_pid=""
start_s3() {
  export AWS_ACCESS_KEY_ID=S3RVER AWS_SECRET_ACCESS_KEY=S3RVER AWS_EC2_METADATA_DISABLED=true
  [ -z "$s3_pid" ] || return 0
  launch s3 env -C "$here/../../packages/object-store" node --openssl-legacy-provider -e '
    const options = { directory: process.argv[1], port: 9000, address: "127.0.0.1", silent: true };
    new (require("s3rver"))({ ...options, configureBuckets: [{ name: "bucket" }] }).run().then(console.log)' "$PWD/s3"
  ready s3
  s3_pid=${pids[s3]}
  unset "pids[s3]"
}

# The clock of cfs begins in 2010 for `make`, and 20 minutes later for `show`. So certificates,
# tokens and locks are always valid for cfs, although they have ended in real time.
use_past_clock() {
  local begin
  begin=$(date -d "2010-01-01 00:$([ "$action" = make ] && echo 00 || echo 20) UTC" +%s)
  export CFS_FIXTURE_AGE_SEC=$(($(date +%s) - begin)) NODE_OPTIONS="--import=\"$here/past-clock.ts\""
}
# soon COMMAND...: repeats it until it succeeds, for up to two minutes.
soon() {
  local end=$((SECONDS + 120))
  until "$@" >&2; do ((SECONDS < end)); sleep 0.5; done
}

# write_tree DIRECTORY BYTES_OF_LARGE
write_tree() (
  cd "${1:-mnt}"
  mkdir -p a/b
  for lines in 0 9 900 9000; do seq $lines >a/lines-$lines; done
  pattern large "${2:-3000000}" | dd of=large bs=1M iflag=fullblock conv=fsync status=none
  echo changed | dd of=large bs=1 seek=70000 conv=notrunc status=none
  echo far | dd of=holes bs=1 seek=9000000 status=none
  echo name >$'latin-\xe9'
  ln large a/b/link; ln -s ../large a/symlink; mkfifo fifo; mknod device c 1 3
  chown 4000000000:7 a/lines-9; chmod 4750 a/lines-9
  setfattr -n user.bytes -v 0x00ff01 large; setfacl -d -m u:77:rx a/b
  sync large .
)
show_tree() { bash "$here/manifest.sh" "${1:-mnt}"; }
has_segments() { [ -n "$(find "$1/segments" -type f ! -name term -size +0)" ]; }

# write_volumes PORT FLAGS...
write_volumes() {
  local disk=nbd://127.0.0.1:$1
  cfs volume create disk --size 8M "${@:2}"
  qemu-io -f raw -c 'write -P 1 0 64k' -c 'write -P 2 5M 12k' -c flush "$disk/disk"
  cfs volume snapshot disk@first "${@:2}"
  cfs volume clone disk@first clone "${@:2}"
  qemu-io -f raw -c 'write -P 3 5M 4k' -c flush "$disk/clone"
  qemu-io -f raw -c 'write -P 4 1000 5000' -c 'discard 32k 8k' -c flush "$disk/disk"
}
show_volumes() {
  for name in disk/ro disk@first clone/ro; do
    echo -n "$1 $name "
    nbdcopy --connections=1 "nbd://127.0.0.1:$1/$name" - | sha256sum
  done
}

# How the fixtures end. A kind may have its own.
crash() { end KILL "${!pids[@]}"; }
stop() { end TERM "${!pids[@]}"; }
# A kind sets this if `show` would settle what is on its way. It has no stopped archive.
ends_in_flight=no
# What a later release must do beyond `show`. It prints nothing.
check() { :; }
source "$here/kinds/$kind.sh"

clean_up() {
  local code=$?
  set +e
  [ $code = 0 ] || find run -name "*.log" -exec tail -v -n 8 {} + >&2
  umount -l mnt* 2>/dev/null
  kill -KILL "${pids[@]}" $s3_pid 2>/dev/null
  rm -f "${left:-}"
  [ "$action" = show ] || rm -rf --one-file-system "$base"
}
pack() {
  # Most of a journal file is zeros.
  find . -path '*/journal/*.log' -exec fallocate --dig-holes {} \;
  tar --format=posix --sparse --xattrs --acls --numeric-owner --exclude=./run --exclude='./mnt*' \
    --exclude=ballast --exclude='LOG*' --exclude=./pool.log -c . | gzip -9 >"$place/$kind-$1.tar.gz"
}

base=$place
if [ "$action" = make ]; then
  base=/srv/cfs-fixture-$kind
  hostname fixture
  ip link set lo up
  mkdir "$base"
fi
cd "$base"
mkdir -p run mnt
export HOME=$base XDG_STATE_HOME=
trap clean_up EXIT
if [ "$action" = make ]; then
  echo "The keys and tokens here are throw-away ones, for a test." >THROW-AWAY-KEYS
  write >&2
  [ $ends_in_flight = yes ] || show >"$place/$kind.manifest"
  crash >&2
  pack killed
  start >&2
  [ $ends_in_flight = no ] || show >"$place/$kind.manifest"
  stop >&2
  [ $ends_in_flight = yes ] || pack stopped
else
  start >&2
  show
  check >&2
fi
