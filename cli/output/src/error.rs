//! CLI errors, their exit codes and their rendering.

use std::fmt::Write as _;
use std::time::Duration;

use meridian_blob_store::BackupStoreError;
use meridian_tls::TlsError;
use serde::Serialize;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

/// Exit codes. They are stable for scripts, and listed in `meridian options`.
pub mod exit {
    /// Success.
    pub const OK: u8 = 0;
    /// The operation failed, and no other code applies.
    pub const FAILED: u8 = 1;
    /// Invalid command line; nothing was changed.
    pub const USAGE: u8 = 2;
    /// No endpoint answered in time.
    pub const UNREACHABLE: u8 = 3;
    /// Rejected: the input is invalid, or the state does not allow the operation.
    pub const REJECTED: u8 = 4;
    /// The object does not exist.
    pub const NOT_FOUND: u8 = 5;
    /// A limit was reached; a later retry may succeed.
    pub const LIMIT: u8 = 6;
    /// `meridian wait` timed out, or the machine was too slow for `meridian demo`.
    pub const TIMED_OUT: u8 = 7;

    /// The table as `meridian options` shows it.
    pub const HELP: &str = "\
Exit codes:
  0  success
  1  the operation failed
  2  invalid command line; nothing was changed
  3  no endpoint answered in time
  4  rejected: invalid input, or the state does not allow it
  5  not found
  6  a limit is reached; try again later
  7  `meridian wait` timed out, or the machine was too slow for `meridian demo`
  129, 130, 143  stopped by SIGHUP, SIGINT or SIGTERM";
}

/// A validation error for one field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The file that contains the field, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Line in that file, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// Column in that line, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub column: Option<u64>,
    /// Path of the field, such as `agents[3].capacity`; empty for the file as a whole.
    pub field: String,
    /// The problem and its fix.
    pub description: String,
}

impl Violation {
    /// Creates a violation without a position in a file.
    pub fn new(field: impl Into<String>, description: impl Into<String>) -> Self {
        Self {
            file: None,
            line: None,
            column: None,
            field: field.into(),
            description: description.into(),
        }
    }
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "{file}:")?;
            if let (Some(line), Some(column)) = (self.line, self.column) {
                write!(f, "{line}:{column}:")?;
            }
            f.write_str(" ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.description)
    }
}

/// The error of a command.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// A usage error that clap cannot detect.
    #[error("{0}")]
    Usage(String),
    /// No endpoint answered in time.
    #[error("cannot reach the cluster: {}", common_reason(tried))]
    Unreachable {
        /// Each endpoint with its error.
        tried: Vec<(String, String)>,
    },
    /// A node answered with an error.
    #[error("{}", .0.message)]
    Server(Box<ServerError>),
    /// An input file is invalid; nothing was sent.
    #[error("{summary}")]
    Invalid {
        /// A one-line summary.
        summary: String,
        /// The individual errors.
        violations: Vec<Violation>,
    },
    /// Any other failure detected by the CLI.
    #[error("{0}")]
    Failed(String),
    /// The object does not exist.
    #[error("{0}")]
    NotFound(String),
    /// `meridian wait` timed out, or the machine was too slow for `meridian demo`.
    #[error("{0}")]
    TimedOut(String),
    /// The signal with this number stopped the command.
    #[error("stopped by a signal")]
    Stopped(i32),
    /// The reader closed the output pipe. This counts as success.
    #[error("the output was closed")]
    OutputClosed,
}

/// An error returned by a node.
#[derive(Clone, Debug)]
pub struct ServerError {
    /// The gRPC code.
    pub code: Code,
    /// Human-readable message.
    pub message: String,
    /// The node's endpoint.
    pub endpoint: String,
    /// Machine-readable reason, such as `OVERFLOW_CYCLE`, with its domain and details.
    pub reason: Option<ServerErrorInfo>,
    /// The invalid fields.
    pub violations: Vec<Violation>,
    /// Suggested delay before a retry.
    pub retry_after: Option<Duration>,
}

/// `google.rpc.ErrorInfo`.
#[derive(Clone, Debug, Serialize)]
pub struct ServerErrorInfo {
    /// The reason, in upper snake case.
    pub reason: String,
    /// The service that defines the reason.
    pub domain: String,
    /// Additional details, sorted for stable output.
    pub metadata: std::collections::BTreeMap<String, String>,
}

impl ServerError {
    /// Decodes a status and its error details.
    pub fn new(status: &Status, endpoint: &str) -> Self {
        let details = status.get_error_details();
        let violation = |v: &tonic_types::FieldViolation| Violation::new(&v.field, &v.description);
        Self {
            code: status.code(),
            message: match status.message() {
                "" => status.code().description().to_owned(),
                message => message.to_owned(),
            },
            endpoint: endpoint.to_owned(),
            reason: details.error_info().map(|info| ServerErrorInfo {
                reason: info.reason.clone(),
                domain: info.domain.clone(),
                metadata: info.metadata.clone().into_iter().collect(),
            }),
            violations: details
                .bad_request()
                .map(|b| b.field_violations.iter().map(violation).collect())
                .unwrap_or_default(),
            retry_after: details.retry_info().and_then(|r| r.retry_delay),
        }
    }

    /// Returns a next step for errors whose message has none.
    fn hint(&self) -> Option<&'static str> {
        let field = self.violations.first().map_or("", |v| v.field.as_str());
        match (self.reason.as_ref()?.reason.as_str(), field) {
            ("UNAUTHENTICATED", _) => Some(
                "authenticate with --cert and --key, --token-file, or a context that sets them",
            ),
            ("PERMISSION_DENIED", _) => Some(
                "see docs/operate/security.md for roles; `meridian context show` prints the \
                 credentials in use",
            ),
            ("NO_LEADER", _) => Some("run `meridian doctor` to find the cause and the fix"),
            ("NOT_FOUND", "agent_id") => Some("list agents with `meridian agents`"),
            ("NOT_FOUND", "queue_id") => Some("list queues with `meridian queues`"),
            ("NOT_FOUND", "region_id") => Some("list regions with `meridian config show region`"),
            ("NOT_FOUND", "chat_id") => Some("list open chats with `meridian chats list`"),
            _ => None,
        }
    }
}

/// Returns the error that all endpoints share, or a generic message.
fn common_reason(tried: &[(String, String)]) -> &str {
    match tried {
        [(_, first), rest @ ..] if rest.iter().all(|(_, why)| why == first) => first,
        _ => "no endpoint answered",
    }
}

impl From<Status> for CliError {
    fn from(status: Status) -> Self {
        CliError::Server(Box::new(ServerError::new(&status, "the cluster")))
    }
}

impl From<std::io::Error> for CliError {
    fn from(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => CliError::OutputClosed,
            _ => CliError::Failed(error.to_string()),
        }
    }
}

impl From<BackupStoreError> for CliError {
    fn from(error: BackupStoreError) -> Self {
        match error {
            BackupStoreError::Address { .. } | BackupStoreError::Environment { .. } => {
                CliError::Usage(error.to_string())
            }
            _ => CliError::Failed(error.to_string()),
        }
    }
}

impl From<TlsError> for CliError {
    fn from(error: TlsError) -> Self {
        match error {
            TlsError::Name { .. } | TlsError::Incomplete(_) => CliError::Usage(error.to_string()),
            _ => CliError::Failed(error.to_string()),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ErrorReport<'a> {
    code: &'static str,
    message: String,
    exit_code: u8,
    #[serde(skip_serializing_if = "Option::is_none")]
    endpoint: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a ServerErrorInfo>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    violations: &'a [Violation],
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(
        rename = "retryAfter",
        serialize_with = "crate::json::serialize_optional_duration"
    )]
    retry_after_ms: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tried: Vec<EndpointAttempt<'a>>,
}

#[derive(Serialize)]
struct EndpointAttempt<'a> {
    endpoint: &'a str,
    error: &'a str,
}

impl CliError {
    /// Wraps an error that has no exit code of its own.
    pub fn from_error(error: impl std::error::Error) -> Self {
        Self::Failed(error.to_string())
    }

    /// Returns the process exit code.
    pub fn exit_code(&self) -> u8 {
        match self {
            CliError::Usage(_) => exit::USAGE,
            CliError::Unreachable { .. } => exit::UNREACHABLE,
            CliError::Invalid { .. } => exit::REJECTED,
            CliError::Failed(_) => exit::FAILED,
            CliError::NotFound(_) => exit::NOT_FOUND,
            CliError::TimedOut(_) => exit::TIMED_OUT,
            // Shell convention: 128 plus the signal number.
            CliError::Stopped(signal) => u8::try_from(128 + signal).unwrap_or(exit::FAILED),
            CliError::OutputClosed => exit::OK,
            CliError::Server(error) => exit_code_for(error.code),
        }
    }

    /// Returns the error and all its details as JSON, under the key `error`.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({ "error": self.to_report() })
    }

    fn to_report(&self) -> ErrorReport<'_> {
        let mut report = ErrorReport {
            code: "failed",
            message: self.to_string(),
            exit_code: self.exit_code(),
            endpoint: None,
            reason: None,
            violations: &[],
            retry_after_ms: None,
            tried: Vec::new(),
        };
        match self {
            CliError::Usage(_) => report.code = "usage",
            CliError::NotFound(_) => report.code = code_name(Code::NotFound),
            CliError::TimedOut(_) => report.code = "timed_out",
            CliError::Failed(_) | CliError::Stopped(_) | CliError::OutputClosed => {}
            CliError::Unreachable { tried, .. } => {
                report.code = "unreachable";
                let tried = tried
                    .iter()
                    .map(|(endpoint, error)| EndpointAttempt { endpoint, error });
                report.tried = tried.collect();
            }
            CliError::Invalid { violations, .. } => {
                report.code = "invalid_argument";
                report.violations = violations;
            }
            CliError::Server(error) => {
                report.code = code_name(error.code);
                report.endpoint = Some(&error.endpoint);
                report.reason = error.reason.as_ref();
                report.violations = &error.violations;
                report.retry_after_ms = error.retry_after.map(|d| d.as_millis() as u64);
            }
        }
        report
    }

    /// Renders the error for stderr, with a trailing newline. `label` precedes the message.
    pub fn render_text(&self, label: &str) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail.
        let mut line = |t: String| {
            let _ = writeln!(text, "{t}");
        };
        match self {
            CliError::Invalid {
                summary,
                violations,
            } => {
                violations.iter().for_each(|v| line(v.to_string()));
                line(format!("{label} {summary}"));
            }
            CliError::Unreachable { tried, .. } => {
                line(format!("{label} {self}"));
                for (endpoint, error) in tried {
                    line(match error == common_reason(tried) {
                        true => format!("  tried {endpoint}"),
                        false => format!("  {endpoint}: {error}"),
                    });
                }
                // An error that mentions an option already includes its fix.
                if tried.iter().all(|(_, why)| !why.contains("--")) {
                    line(
                        "hint: name nodes with --endpoint, MERIDIAN_ENDPOINTS or a context (`meridian context show`)"
                            .to_owned(),
                    );
                }
            }
            CliError::Server(error) => {
                let word = code_name(error.code);
                // The message often repeats a violation. Prefer the one with a file position.
                let mut violations: Vec<_> = error.violations.iter().collect();
                let repeated = violations
                    .iter()
                    .position(|v| error.message.ends_with(&v.description));
                let problem = match repeated.map(|at| violations.remove(at)) {
                    Some(violation) if violation.file.is_some() => violation.to_string(),
                    _ => error.message.clone(),
                };
                line(format!(
                    "{label} {problem} ({word}, from {})",
                    error.endpoint
                ));
                violations.iter().for_each(|v| line(format!("  {v}")));
                if let Some(reason) = &error.reason
                    && !(reason.reason.eq_ignore_ascii_case(word) && reason.metadata.is_empty())
                {
                    line(format!("  reason: {}", reason.reason));
                    reason
                        .metadata
                        .iter()
                        .for_each(|(k, v)| line(format!("    {k}: {v}")));
                }
                if let Some(after) = error.retry_after {
                    let after = crate::time::format_millis(after.as_millis() as u64);
                    line(format!("  try again in {after}"));
                }
                if let Some(hint) = error.hint() {
                    line(format!("hint: {hint}"));
                }
            }
            _ => line(format!("{label} {self}")),
        }
        text
    }
}

fn exit_code_for(code: Code) -> u8 {
    match code {
        Code::Ok => exit::OK,
        Code::Unavailable | Code::DeadlineExceeded => exit::UNREACHABLE,
        Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::AlreadyExists
        | Code::OutOfRange
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::Aborted => exit::REJECTED,
        Code::NotFound => exit::NOT_FOUND,
        Code::ResourceExhausted => exit::LIMIT,
        Code::Cancelled | Code::Unknown | Code::Unimplemented | Code::Internal | Code::DataLoss => {
            exit::FAILED
        }
    }
}

/// Returns the gRPC code's name in snake case.
pub fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "ok",
        Code::Cancelled => "cancelled",
        Code::Unknown => "unknown",
        Code::InvalidArgument => "invalid_argument",
        Code::DeadlineExceeded => "deadline_exceeded",
        Code::NotFound => "not_found",
        Code::AlreadyExists => "already_exists",
        Code::PermissionDenied => "permission_denied",
        Code::ResourceExhausted => "resource_exhausted",
        Code::FailedPrecondition => "failed_precondition",
        Code::Aborted => "aborted",
        Code::OutOfRange => "out_of_range",
        Code::Unimplemented => "unimplemented",
        Code::Internal => "internal",
        Code::Unavailable => "unavailable",
        Code::DataLoss => "data_loss",
        Code::Unauthenticated => "unauthenticated",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic_types::ErrorDetails;

    #[test]
    fn server_error_states_the_problem_once() {
        let mut details = ErrorDetails::with_bad_request_violation("id", "no such key");
        details.set_error_info("NOT_FOUND", "meridian", []);
        let status = Status::with_error_details(Code::NotFound, "id: no such key", details);
        let mut error = Box::new(ServerError::new(&status, "n1"));
        assert_eq!(
            CliError::Server(error.clone()).render_text("error:"),
            "error: id: no such key (not_found, from n1)\n"
        );
        error.violations[0].file = Some("a.yaml".into());
        assert_eq!(
            CliError::Server(error).render_text("error:"),
            "error: a.yaml: id: no such key (not_found, from n1)\n"
        );
    }

    #[test]
    fn unreachable_states_each_cause_once() {
        for second in ["refused", "timed out"] {
            let tried = vec![
                ("n1".into(), "refused".into()),
                ("n2".into(), second.into()),
            ];
            let text = CliError::Unreachable { tried }.render_text("error:");
            for part in ["n1", "n2", "refused", second] {
                assert_eq!(text.matches(part).count(), 1, "{text}");
            }
        }
    }
}
