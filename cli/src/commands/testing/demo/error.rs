//! Errors of the demo.

use meridian_local_cluster::ClusterError;

use crate::error::CliError;

/// An error that stops the demo.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// An option is invalid; nothing was started.
    #[error("{flag}: {problem}")]
    Option {
        /// The invalid flag.
        flag: &'static str,
        /// The problem and its fix.
        problem: String,
    },
    /// An operation on a file, port or process failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation that failed.
        what: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A node failed to start or exited.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The cluster unexpectedly rejected a request.
    #[error("{what}: {answer}")]
    Rejected {
        /// Description of the request.
        what: String,
        /// The cluster's error message.
        answer: String,
    },
}

impl DemoError {
    /// Returns a function that adds context to an I/O error.
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }
}

impl From<DemoError> for CliError {
    fn from(error: DemoError) -> Self {
        match error {
            DemoError::Option { .. } => CliError::Usage(error.to_string()),
            _ => CliError::Failed(error.to_string()),
        }
    }
}
