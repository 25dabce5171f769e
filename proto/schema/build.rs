//! Compiles the public API into a descriptor set that keeps comments and custom options.

use std::path::PathBuf;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=../proto/livechat");
    println!("cargo:rerun-if-changed=../proto/buf");
    let mut files = Vec::new();
    for entry in std::fs::read_dir("../proto/livechat/v1")? {
        files.push(entry?.path());
    }
    files.retain(|path| path.extension().is_some_and(|e| e == "proto"));
    files.sort();
    let descriptors = protox::Compiler::new(["../proto"])?
        .include_imports(true)
        .include_source_info(true)
        .open_files(files)?
        .encode_file_descriptor_set();
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    Ok(std::fs::write(out.join("livechat.fds"), descriptors)?)
}
