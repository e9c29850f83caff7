//! Lets the programs of `tests/` and `benches/` find the prebuilt librdkafka of `make tools`.
//!
//! `LD_LIBRARY_PATH` would also reach every client and server that they start.

fn main() {
    println!("cargo::rerun-if-changed=../tests/build.rs");
    let package = env!("CARGO_MANIFEST_DIR");
    println!("cargo::rustc-link-arg=-Wl,-rpath,{package}/../.tools/librdkafka/lib");
}
