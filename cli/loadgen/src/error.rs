//! Errors of the load generator.

use std::path::PathBuf;

/// An error that prevents a run or its report.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: std::io::Error,
    },
    /// The scenario is not valid TOML or does not match the schema.
    #[error("the scenario cannot be read: {0}")]
    Scenario(String),
    /// A field of the scenario, or an option, is wrong.
    #[error("{field}: {rule}")]
    Field {
        /// The name of the field.
        field: String,
        /// The given value and the allowed values.
        rule: String,
    },
    /// No node answers.
    #[error("no node answers")]
    Unreachable {
        /// Each endpoint, and why it gave no answer.
        tried: Vec<(String, String)>,
    },
    /// The credential is missing, invalid or not an operator's.
    #[error("{}", status.message())]
    Denied {
        /// The endpoint that rejected it.
        endpoint: String,
        /// The node's answer.
        status: Box<tonic::Status>,
    },
    /// The cluster rejected a setup request.
    #[error("the cluster did not accept {what}: {answer}")]
    Rejected {
        /// A description of the request.
        what: String,
        /// The cluster's error message.
        answer: String,
        /// The request's invalid field, if the cluster named one.
        field: Option<String>,
    },
    /// The cluster has another workspace's configuration.
    #[error(
        "the cluster is configured as '{0}', not for a load test; use a test cluster, or pass \
         --allow-existing-config to add the test's queues and agents to it"
    )]
    Configured(String),
    /// These integrations would pass the run's chats to other systems.
    #[error(
        "the test's chats would reach {}; limit each to your own queues, or pass \
         --allow-integrations if their receivers are meant for tests",
        .0.join(" and ")
    )]
    Integrations(Vec<String>),
    /// The run needs the id of an object that no run has created.
    #[error(
        "the load test needs the id of the {kind} '{id}', which it did not create; use a test \
         cluster, or give that {kind} another id"
    )]
    IdTaken {
        /// The kind of the object, such as `queue`.
        kind: &'static str,
        /// The id of the object.
        id: String,
    },
    /// The start time passed during setup.
    #[error("--start-at: the start time passed {0} ms before setup finished; give a later time")]
    TooLate(i64),
    /// A file is not a valid report.
    #[error("{}: not a load report: {error}", path.display())]
    Report {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: String,
    },
    /// Reports of different runs.
    #[error("{}: {why}; only shares of the same run can be merged", path.display())]
    ReportMismatch {
        /// The file that does not fit the first.
        path: PathBuf,
        /// The difference.
        why: String,
    },
}
