//! Corrupts the files of a stopped node.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

/// Deletes, truncates or flips a bit in a random file under `dir`. Returns a description.
///
/// # Errors
/// There is no file, or it cannot be written.
pub fn corrupt_file(dir: &Path, random: &mut ChaCha8Rng) -> anyhow::Result<String> {
    let mut files = Vec::new();
    collect_files(dir, &mut files).with_context(|| dir.display().to_string())?;
    files.sort();
    ensure!(!files.is_empty(), "{} contains no files", dir.display());
    let path = &files[random.random_range(0..files.len())];
    let mut bytes = std::fs::read(path)?;
    let at = random.random_range(0..bytes.len());
    let what = match random.random_range(0..4) {
        0 => {
            std::fs::remove_file(path)?;
            "is deleted".to_owned()
        }
        1 => {
            std::fs::write(path, &bytes[..at])?;
            format!("is truncated at {at} of {}", bytes.len())
        }
        _ => {
            bytes[at] ^= 1 << random.random_range(0..8);
            std::fs::write(path, &bytes)?;
            format!("has a flipped bit at {at} of {}", bytes.len())
        }
    };
    let name = path.strip_prefix(dir).unwrap_or(path);
    Ok(format!("{} {what}", name.display()))
}

/// Collects the files that a node reads back, which excludes RocksDB's info logs and locks.
fn collect_files(dir: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if entry.file_type()?.is_dir() {
            collect_files(&entry.path(), files)?;
        } else if entry.metadata()?.len() > 0 && !name.starts_with("LO") {
            files.push(entry.path());
        }
    }
    Ok(())
}
