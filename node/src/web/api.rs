//! The public API as its descriptors tell it: what JSON is read and written by, and what the documents are made of.

use std::sync::LazyLock;

use meridian_proto::FILE_DESCRIPTOR_SET;
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor, MethodDescriptor};

/// The one package that is for clients.
pub(super) const PACKAGE: &str = "livechat.v1";

/// Read when first asked for: many a node is never spoken to but in gRPC.
static DESCRIPTORS: LazyLock<Result<DescriptorPool, DescriptorError>> = LazyLock::new(|| {
    let mut all = DescriptorPool::decode(FILE_DESCRIPTOR_SET)?;
    // What errors hold.
    all.decode_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)?;
    Ok(all)
});

/// All that is described; `None` if this program was built wrong.
pub(super) fn descriptors() -> Option<&'static DescriptorPool> {
    let described = DESCRIPTORS.as_ref();
    described
        .inspect_err(|e| tracing::error!(error = %e, "the descriptors in this program are broken"))
        .ok()
}

/// The method that a path names, as `/livechat.v1.VisitorService/StartChat`.
pub(super) fn method(path: &str) -> Option<MethodDescriptor> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let service = descriptors()?.get_service_by_name(service)?;
    service.methods().find(|m| m.name() == method)
}

/// Whether a method only watches, which its name tells: a mere link may ask for that, since nothing is done.
pub(super) fn watches(method: &MethodDescriptor) -> bool {
    method.is_server_streaming() && method.name().starts_with("Watch")
}

/// The path of a method.
pub(super) fn path(method: &MethodDescriptor) -> String {
    let service = method.parent_service().full_name();
    format!("/{service}/{}", method.name())
}

/// What the protos say of the thing at that place (see `SourceCodeInfo` in descriptor.proto): its lines, without marks.
pub(super) fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let told = file.file_descriptor_proto().source_code_info.as_ref();
    let places = told
        .map(|told| told.location.as_slice())
        .unwrap_or_default();
    let place = places.iter().find(|place| place.path == path);
    let lines = place.map(|place| place.leading_comments().lines());
    let bare = |line: &str| line.strip_prefix(' ').unwrap_or(line).to_owned();
    let lines: Vec<_> = lines.into_iter().flatten().map(bare).collect();
    lines.join("\n").trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_are_found_by_their_paths_and_say_what_they_do() {
        let found = method("/livechat.v1.VisitorService/WatchChat").expect("a method");
        assert_eq!(path(&found), "/livechat.v1.VisitorService/WatchChat");
        assert!(comment(&found.parent_file(), found.path()).starts_with("Streams the chat's current state"));
        for wrong in [
            "",
            "/",
            "/livechat.v1.VisitorService",
            "/livechat.v1.VisitorService/",
            "/x/WatchChat",
        ] {
            assert!(method(wrong).is_none(), "{wrong}");
        }
    }
}
