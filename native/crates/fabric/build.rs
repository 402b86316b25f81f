//! Compiles the calls of libfabric against its headers (Debian: libfabric-dev). It links nothing.

fn main() {
    println!("cargo:rerun-if-changed=src/calls.c");
    cc::Build::new().file("src/calls.c").compile("cfs_fabric_calls");
}
