//! The event log of a run, timed by the runtime's clock.

use std::fmt::Write as _;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

/// An event log. Clones share it.
#[derive(Clone)]
pub struct Trace {
    began: Instant,
    text: Arc<Mutex<String>>,
    echo: bool,
}

impl Trace {
    /// Creates an empty log. With `echo`, each line is also printed.
    pub fn new(echo: bool) -> Self {
        Self {
            began: Instant::now(),
            text: Arc::default(),
            echo,
        }
    }

    /// Adds a line.
    pub fn log_event(&self, what: impl AsRef<str>) {
        let at = self.began.elapsed().as_millis();
        let what = what.as_ref();
        if self.echo {
            println!("{at:>9} {what}");
        }
        // Writing to a `String` cannot fail.
        let _ = writeln!(self.text.lock(), "{at:>9} {what}");
    }

    /// Returns the whole log.
    pub fn text(&self) -> String {
        self.text.lock().clone()
    }

    /// Returns the FNV-1a hash of the log.
    pub fn hash(&self) -> u64 {
        let text = self.text.lock();
        text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
    }
}
