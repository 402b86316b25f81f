#!/bin/bash
# Runs the tests of Cargo.toml under ThreadSanitizer. It needs io_uring, libfabric and
# micromamba, on x86-64.
#
# The standard library is built again, because the sanitizer must see its locks. conda-forge has its
# sources, and the nghttp2 that the node binary provides otherwise.
set -euo pipefail
cd "$(dirname "$0")"
version=$(rustc --version | cut -d' ' -f2)
tools=$PWD/target/tools-$version
[ -d "$tools/lib/rustlib/src" ] || micromamba create -q -y -p "$tools" -c conda-forge --no-deps "rust-src=$version" 'libnghttp2>=1.60'
# The versions of the product.
cp ../../native/Cargo.lock .
export RUSTC_BOOTSTRAP=1 __CARGO_TESTS_ONLY_SRC_ROOT=$tools/lib/rustlib/src/rust/library
export RUSTFLAGS="-Zsanitizer=thread -L $tools/lib" LD_LIBRARY_PATH=$tools/lib TSAN_OPTIONS=halt_on_error=1
cargo test -Zbuild-std --target x86_64-unknown-linux-gnu
