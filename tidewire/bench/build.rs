//! Passes the optimization level to the benchmarks, which warn if the build is not optimized.

fn main() {
    let level = std::env::var("OPT_LEVEL").expect("Cargo sets OPT_LEVEL for build scripts");
    println!("cargo::rustc-env=TIDEWIRE_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
}
