//! Gives a process a clock of its own, with libfaketime.

use std::io;
use std::path::Path;
use std::process::Command;

/// The path of libfaketime under a library directory.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";

/// The time of day that a process sees. Its monotonic clock stays real.
#[derive(Clone, Copy, Debug)]
pub enum FakeClock<'a> {
    /// A time or an offset in libfaketime's format, such as `+8h`.
    Fixed(&'a str),
    /// The offset in a file. [`write_clock_offset`] changes it while the process runs.
    File(&'a Path),
}

impl FakeClock<'_> {
    /// Makes the command use this clock.
    ///
    /// # Errors
    /// libfaketime is not installed.
    pub fn apply_to(self, command: &mut Command) -> io::Result<()> {
        let debian = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
        // tests/scripts/install-tools.sh searches the same directories.
        let library = [debian.as_str(), "/usr/lib64", "/usr/lib", "/usr/local/lib"]
            .into_iter()
            .map(|dir| Path::new(dir).join(LIBRARY))
            .find(|path| path.is_file())
            .ok_or_else(|| io::Error::other("libfaketime is missing: run `make setup-tests`"))?;

        command
            .env("LD_PRELOAD", library)
            .env("FAKETIME_CACHE_DURATION", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        match self {
            Self::Fixed(time) => command.env("FAKETIME", time),
            Self::File(file) => command.env("FAKETIME_TIMESTAMP_FILE", file),
        };
        Ok(())
    }
}

/// Sets the offset of a [`FakeClock::File`] atomically. The process sees it within a second.
///
/// # Errors
/// The file cannot be written.
pub fn write_clock_offset(file: &Path, offset_ms: i64) -> io::Result<()> {
    let sign = if offset_ms < 0 { '-' } else { '+' };
    let ms = offset_ms.unsigned_abs();

    let new = file.with_extension("new");
    std::fs::write(&new, format!("{sign}{}.{:03}", ms / 1_000, ms % 1_000))?;
    std::fs::rename(new, file)
}
