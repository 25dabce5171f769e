//! Why the demo could not be played.

use meridian_cluster::ClusterError;

use crate::error::CliError;

/// Why the demo could not be played.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// An option is wrong; nothing was started.
    #[error("{flag}: {problem}")]
    Option {
        /// Which.
        flag: &'static str,
        /// What is wrong, and what to give instead.
        problem: String,
    },
    /// A file, a port or a process could not be had.
    #[error("{what}: {source}")]
    Io {
        /// What was tried.
        what: String,
        /// What the system said.
        source: std::io::Error,
    },
    /// The nodes do not come up, or end.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The cluster said no where it must not.
    #[error("{what}: {answer}")]
    Refused {
        /// What was asked.
        what: String,
        /// What it answered.
        answer: String,
    },
}

impl DemoError {
    /// For errors of the system.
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
