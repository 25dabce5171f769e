//! Compares output with golden files. Unit tests also include this module.

use std::path::Path;

/// Asserts that the file contains exactly `text`. With `REWRITE=1`, writes the file instead.
pub fn assert_golden(path: &Path, text: &str) {
    if std::env::var_os("REWRITE").is_some() {
        return std::fs::write(path, text).unwrap();
    }
    let expected = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        expected == text,
        "{} is missing or differs from the output below; if the output is correct, rerun with \
         REWRITE=1:\n{text}",
        path.display()
    );
}
