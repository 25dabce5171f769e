//! Errors of a local cluster.

use std::path::PathBuf;

/// An error in starting or running a local cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// An operation on a file, port or process failed.
    #[error("{what}: {source}")]
    Io {
        /// The failed operation.
        what: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The links between regions could not be set up.
    #[error("the network between the regions: {0}")]
    Network(String),
    /// A node exited unexpectedly.
    #[error("node {node} in {region} exited unexpectedly ({status}); last line of {}: {line}", log.display())]
    NodeExited {
        /// The node id.
        node: u64,
        /// Its region.
        region: String,
        /// The exit status.
        status: String,
        /// Its log.
        log: PathBuf,
        /// The last line of the log.
        line: String,
    },
    /// A condition was not met in time.
    #[error("timed out after {seconds} s waiting for {what}; last response: {last}")]
    Timeout {
        /// The condition.
        what: String,
        /// The time limit.
        seconds: u64,
        /// The last response.
        last: String,
    },
}

impl ClusterError {
    /// Returns a function that adds context to an I/O error.
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }
}
