#!/bin/bash
# arm64-native.sh ROOT: compiles the Rust tests for arm64, and runs them. Those that need a real
# kernel, for example for io_uring, run in a virtual machine with the image in ROOT as its disk.
set -euo pipefail
root=$(realpath "$1") here=$(dirname "$(realpath "$0")")
checkout=$(realpath "$here/../..") target=aarch64-unknown-linux-gnu
lib=$checkout/.toolchain/libraries-arm64/lib
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
export CARGO_ENCODED_RUSTFLAGS=-L$lib$'\x1f'-Clink-arg=-Wl,-rpath,$lib,-rpath-link,$lib,--disable-new-dtags
programs=$(env -C "$checkout/native" cargo test --no-run --config profile.test.debug=false --workspace --exclude cfs-addon \
  --locked --target $target --message-format json | grep -F '"test":true},"features"' | grep -oP '"executable":"\K[^"]+')

mkdir -p "$root/tests" "$root/$checkout/native/target/$target/tmp"
others=()
for program in $programs; do
  case ${program##*/} in
    reads-*) ;; # It needs libfabric, which the image lacks.
    cfs_drive-* | cfs_files-* | cfs_fuse-* | cfs_local-* | cfs_uring-* | driver-*) cp "$program" "$root/tests" ;;
    *) others+=("$program") ;;
  esac
done
echo 'set -e; for program in /tests/*; do LD_LIBRARY_PATH=/usr/lib/cfs/lib $program; done' >"$root/tests.sh"
bash "$here/arm64-machine.sh" "$root" /tests.sh | tee machine.log
grep -q '^ended with 0' machine.log
for program in "${others[@]}"; do qemu-aarch64 -L /usr/aarch64-linux-gnu -cpu neoverse-n1 "$program"; done
