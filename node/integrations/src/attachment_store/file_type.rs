//! Checks file names, detects media types, and formats the download header.

use meridian_core::limits::FILE_NAME_BYTES_MAX;
use meridian_rpc::media_types::has_signature;
use meridian_rpc::status::{file_type_not_allowed, invalid};
use tonic::Status;

/// The extensions that get a media type. Pages preview files by it, so SVG and HTML have none.
const MEDIA_TYPES: [(&str, &str); 18] = [
    (".png", "image/png"),
    (".jpg", "image/jpeg"),
    (".jpeg", "image/jpeg"),
    (".gif", "image/gif"),
    (".webp", "image/webp"),
    (".avif", "image/avif"),
    (".heic", "image/heic"),
    (".heif", "image/heif"),
    (".mp4", "video/mp4"),
    (".mov", "video/quicktime"),
    (".webm", "video/webm"),
    (".m4a", "audio/mp4"),
    (".aac", "audio/aac"),
    (".mp3", "audio/mpeg"),
    (".ogg", "audio/ogg"),
    (".oga", "audio/ogg"),
    (".opus", "audio/ogg"),
    (".pdf", "application/pdf"),
];

const OPAQUE_TYPE: &str = "application/octet-stream";

/// Checks that a file name is harmless and ends with one of the lower-case `extensions`.
///
/// # Errors
/// INVALID_FIELD or FILE_TYPE_NOT_ALLOWED.
pub fn check_file_name(name: &str, extensions: &[String]) -> Result<(), Status> {
    // Bidirectional overrides can disguise the extension.
    let is_unsafe = |c: char| {
        c.is_control()
            || matches!(c, '/' | '\\' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let lower = name.to_ascii_lowercase();
    let problem = if !(1..=FILE_NAME_BYTES_MAX).contains(&name.len()) {
        format!("has {} bytes; give 1 to {FILE_NAME_BYTES_MAX}", name.len())
    } else if name.contains(is_unsafe) {
        "contains a slash or a control character; rename the file".to_owned()
    } else if !extensions
        .iter()
        .any(|extension| lower.ends_with(extension))
    {
        return Err(file_type_not_allowed(extensions));
    } else {
        return Ok(());
    };
    Err(invalid("name", &problem))
}

/// Returns the media type on which name and content agree. Other files are opaque to browsers.
pub fn detect_media_type(name: &str, content: &[u8]) -> &'static str {
    let name = name.to_ascii_lowercase();
    let known = MEDIA_TYPES.into_iter().find(|(extension, media_type)| {
        name.ends_with(extension) && has_signature(media_type, content)
    });

    known.map_or(OPAQUE_TYPE, |(_, media_type)| media_type)
}

/// Appends the extension of a photo's format if its name has another one.
pub(super) fn complete_photo_name(name: &mut String, content: &[u8]) {
    let format = MEDIA_TYPES.into_iter().find(|(_, media_type)| {
        media_type.starts_with("image/") && has_signature(media_type, content)
    });
    if let Some((extension, _)) = format
        && detect_media_type(name, content) == OPAQUE_TYPE
    {
        name.push_str(extension);
    }
}

/// Returns a `Content-Disposition` that makes browsers save the file (RFC 6266).
pub fn format_disposition(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    // curl reads only the ASCII form.
    let ascii = name.replace(|c| !is_plain(c), "_");
    let escape = |byte: u8| match char::from(byte) {
        c if is_plain(c) => c.to_string(),
        _ => format!("%{byte:02X}"),
    };
    let escaped: String = name.bytes().map(escape).collect();
    format!("attachment; filename=\"{ascii}\"; filename*=UTF-8''{escaped}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_paths_disguises_and_other_types() {
        let check = |name: &str| check_file_name(name, &[".png".to_owned()]).is_ok();
        assert!(check("Skjermbilde 写真.PNG"));
        let long = format!("{}.png", "a".repeat(252));
        for name in [
            "",
            "png",
            "a.png.exe",
            "../a.png",
            "a\r\n.png",
            "a\u{202e}.png",
            &long,
        ] {
            assert!(!check(name), "{name:?}");
        }
    }

    #[test]
    fn a_photo_is_named_after_its_content() {
        let cases: [(&str, &[u8], &str); 6] = [
            ("a.jfif", b"\xff\xd8\xff\xe0", "a.jfif.jpg"),
            ("scan", b"\x89PNG\r\n\x1a\n", "scan.png"),
            ("a.jpg", b"\0\0\0\x10ftypheic", "a.jpg.heic"),
            ("a.html", b"GIF89a<script>", "a.html.gif"),
            ("a.JPEG", b"\xff\xd8\xff\xe0", "a.JPEG"),
            ("a.exe", b"MZ", "a.exe"),
        ];
        for (name, content, expected) in cases {
            let mut name = name.to_owned();
            complete_photo_name(&mut name, content);
            assert_eq!(name, expected);
        }
    }

    #[test]
    fn a_media_type_needs_both_extension_and_signature() {
        assert_eq!(detect_media_type("a.GIF", b"GIF89a"), "image/gif");
        for (name, content) in [
            ("a.gif", "<script>"),
            ("a.txt", "GIF89a"),
            ("a.webp", ""),
            ("a.svg", "<svg/>"),
            ("a.avif", "<svg/>"),
        ] {
            assert_eq!(
                detect_media_type(name, content.as_bytes()),
                "application/octet-stream"
            );
        }
    }
}
