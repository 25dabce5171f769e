//! The envelope around every value in the database: a format version and a checksum.
//!
//! `format: u8 | crc32c: u32 BE | payload`. The checksum also covers the key, so a value that ends
//! up under another key is found out.

use meridian_mutants::{self as mutants, Mutant};

use crate::error::StorageError;

/// The newest format of records and files that this version writes and reads.
///
/// Only a migration raises it. A new field in a proto does not.
pub const FORMAT: u8 = 1;

const HEAD: usize = 5;

/// Wraps `payload`, to be stored under `key`.
pub fn seal(key: &[u8], payload: &[u8]) -> Vec<u8> {
    seal_as(FORMAT, key, payload)
}

/// Wraps `payload` in the given format.
pub(crate) fn seal_as(format: u8, key: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEAD + payload.len());
    out.push(format);
    out.extend_from_slice(&checksum(format, key, payload).to_be_bytes());
    out.extend_from_slice(payload);
    out
}

/// Verifies and unwraps a value that [`seal`] produced for `key`. `place` names the record in
/// errors.
///
/// # Errors
/// [`StorageError::NewerFormat`] or [`StorageError::Corrupt`].
pub fn unseal<'a>(
    key: &[u8],
    value: &'a [u8],
    place: impl Fn() -> String,
) -> Result<&'a [u8], StorageError> {
    let corrupt = |what: &str| StorageError::Corrupt {
        place: place(),
        what: what.to_owned(),
    };
    let Some((head, payload)) = value.split_at_checked(HEAD) else {
        return Err(corrupt("the value is too short"));
    };
    // If the checksum is that of this format, only the format's byte is damaged.
    if head[0] > FORMAT && head[1..] != checksum(FORMAT, key, payload).to_be_bytes() {
        return Err(StorageError::NewerFormat {
            place: place(),
            found: head[0],
            supported: FORMAT,
        });
    }
    let matches = head[1..] == checksum(head[0], key, payload).to_be_bytes();
    if !matches && !mutants::is(Mutant::ChecksumIgnored) {
        return Err(corrupt("the checksum does not match"));
    }
    Ok(payload)
}

fn checksum(format: u8, key: &[u8], payload: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&[format]);
    let crc = crc32c::crc32c_append(crc, key);
    crc32c::crc32c_append(crc, payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place() -> String {
        "here".to_owned()
    }

    #[test]
    fn detects_a_wrong_key_or_damaged_value() {
        let sealed = seal(b"k", b"payload");
        assert_eq!(unseal(b"k", &sealed, place).unwrap(), b"payload");
        assert!(matches!(
            unseal(b"other", &sealed, place),
            Err(StorageError::Corrupt { .. })
        ));
        for bit in 0..sealed.len() * 8 {
            let mut bad = sealed.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(matches!(
                unseal(b"k", &bad, place),
                Err(StorageError::Corrupt { .. })
            ));
        }
        assert!(unseal(b"k", b"", place).is_err());
    }

    #[test]
    fn reports_a_newer_format() {
        let sealed = seal_as(FORMAT + 1, b"k", b"payload");
        assert!(matches!(
            unseal(b"k", &sealed, place),
            Err(StorageError::NewerFormat { found, .. }) if found == FORMAT + 1
        ));
    }
}
