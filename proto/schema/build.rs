//! Compiles the public API into a descriptor set that keeps comments and custom options.

use std::path::PathBuf;

use protox::prost::Message as _;
use protox::prost_reflect::{DynamicMessage, ReflectMessage as _, Value};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=../proto/livechat");
    println!("cargo:rerun-if-changed=../proto/buf");
    let mut files = Vec::new();
    for entry in std::fs::read_dir("../proto/livechat/v1")? {
        files.push(entry?.path());
    }
    files.retain(|path| path.extension().is_some_and(|e| e == "proto"));
    files.sort();

    let mut compiler = protox::Compiler::new(["../proto"])?;
    compiler
        .include_imports(true)
        .include_source_info(true)
        .open_files(files)?;

    // Only a dynamic message keeps the custom options.
    let set_type = compiler.file_descriptor_set().descriptor();
    let mut set = DynamicMessage::decode(set_type, &*compiler.encode_file_descriptor_set())?;
    remove_bare_locations(&mut set).ok_or("descriptor.proto lacks a field")?;

    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    Ok(std::fs::write(
        out.join("livechat.fds"),
        set.encode_to_vec(),
    )?)
}

/// Removes the source locations that have no comment. There is one for nearly every token, and each
/// start of a program would decode them all.
fn remove_bare_locations(set: &mut DynamicMessage) -> Option<()> {
    for file in set.get_field_by_name_mut("file")?.as_list_mut()? {
        let info = find_field(file, "source_code_info")?;
        let locations = find_field(info, "location")?.as_list_mut()?;
        locations.retain(|location| location.as_message().is_some_and(has_comment));
    }
    Some(())
}

fn find_field<'a>(message: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    message.as_message_mut()?.get_field_by_name_mut(name)
}

fn has_comment(location: &DynamicMessage) -> bool {
    let mut fields = location.fields();
    fields.any(|(field, _)| field.name().ends_with("_comments"))
}
