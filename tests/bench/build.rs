//! Compiles the subset of etcd's API that the benchmarks use, with protox.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = "proto/etcd.proto";
    println!("cargo:rerun-if-changed={file}");
    tonic_prost_build::configure()
        .build_server(false)
        .compile_fds(protox::compile([file], ["proto"])?)?;
    Ok(())
}
