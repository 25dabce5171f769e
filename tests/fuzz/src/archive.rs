//! Fuzzes the reader of archive files.

use std::path::Path;

use meridian_proto::log::v1 as pb;
use meridian_storage::StorageError;
use meridian_storage::archive::{
    ArchiveWriter, RecordBundle, decode_block, read_block_at, read_blocks, unpack_block,
};
use meridian_storage::snapshot::TempFile;
use prost::Message as _;

use crate::source::FuzzInput;

/// Checks that bundles round-trip, that any damage is detected, and that no block causes a panic.
pub fn archive(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("file");
    check_block(&path, data);
    let mut bundles = source.vec_of(6, |s| RecordBundle {
        key: pb::BundleKey {
            alias: Vec::new(),
            other_aliases: Vec::new(),
            id: s.bytes(8).to_vec(),
            owner: s.bytes(4).to_vec(),
        },
        records: s.vec_of(4, |s| pb::KeyValue {
            key: s.bytes(8).to_vec(),
            value: s.bytes(16).repeat(s.choose(&[1, 1, 1, 4_000])),
        }),
    });
    bundles.retain(|bundle| !bundle.records.is_empty());
    let mut writer = ArchiveWriter::create(TempFile::new(path.clone())).expect("a file");
    for bundle in &bundles {
        writer.add_bundle(bundle.clone()).expect("room for it");
    }
    let Some(_file) = writer.finish().expect("a whole file") else {
        return assert!(bundles.is_empty());
    };
    let mut found = Vec::new();
    let read = read_blocks(&path, |offset, block| {
        found.extend(read_block_at(&path, offset)?);
        // A peer or a backup can supply a damaged block with a valid checksum.
        check_block(&path, &damage_bytes(block.encode_to_vec(), &mut source));
        Ok(())
    });
    read.expect("the written file is readable");
    assert_eq!(found, bundles);

    let bytes = std::fs::read(&path).expect("the file");
    let offset = source.below(bytes.len()) as u64;
    std::fs::write(&path, damage_bytes(bytes, &mut source)).expect("a file");
    let error = read_blocks(&path, |_, _| Ok(())).expect_err("damage goes unnoticed");
    assert_names_file(&path, &error);
    if let Err(error) = read_block_at(&path, offset) {
        assert_names_file(&path, &error);
    }
}

fn damage_bytes(mut bytes: Vec<u8>, source: &mut FuzzInput<'_>) -> Vec<u8> {
    let at = source.below(bytes.len());
    match source.once_in(4) {
        true => bytes.truncate(at),
        false => bytes[at] ^= 1 << source.below(8),
    }
    bytes
}

fn check_block(path: &Path, bytes: &[u8]) {
    if let Err(error) = decode_block(path, bytes).and_then(|block| unpack_block(path, block)) {
        assert_names_file(path, &error);
    }
}

fn assert_names_file(path: &Path, error: &StorageError) {
    assert!(
        error.to_string().contains(&*path.to_string_lossy()),
        "{error}"
    );
}
