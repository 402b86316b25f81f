//! Links the system's RocksDB (Debian: librocksdb-dev).

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rustc-link-lib=dylib=rocksdb");
}
