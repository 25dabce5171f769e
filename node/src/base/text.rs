//! Fits text from outside into the size limits of the routing core.

/// Returns the longest start of `text` that has whole characters and at most `bytes_max` bytes.
pub(crate) fn truncate_text(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}
