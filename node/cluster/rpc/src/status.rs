//! Converts errors to gRPC statuses with `google.rpc` details: the field, a stable reason and a
//! retry delay.
//!
//! The reasons are documented at the top of `supervisor.proto`.

use std::collections::HashMap;
use std::time::Duration;

use meridian_core::model::conflict::Conflict;
use meridian_core::model::effect::{MessageError, Reject};
use meridian_raft::ReplayError;
use meridian_time::Millis;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

const DOMAIN: &str = "meridian";
/// The usual retry delay of an overloaded node, in ms.
pub const OVERLOAD_RETRY_MS: u64 = 200;

/// The machine-readable reason in `google.rpc.ErrorInfo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusReason {
    /// A field must be corrected.
    InvalidField,
    /// No such object.
    Unknown,
    /// The session is over.
    SessionFenced,
    /// The object's current state does not allow the operation.
    Conflict,
    /// The operation deletes data, and the request does not confirm that.
    Unconfirmed,
    /// The conversation does not accept the message.
    Message(MessageError),
    /// The staff has blocked the visitor.
    VisitorBlocked,
    /// A member is too far behind.
    Lagging,
    /// The node retains no data for the requested time.
    NotRetained,
    /// A limit is reached.
    Limit,
    /// The node has too many requests in flight.
    Overloaded,
    /// No leader was reached in time.
    NoLeader,
    /// The node is starting or joining.
    Starting,
    /// The node is stopping.
    Stopping,
    /// The replica did not catch up in time.
    ReplicaLags,
    /// The node cannot continue the stream.
    StreamEnded,
    /// The call timed out, but the operation continues.
    InProgress,
    /// A file exceeds the size limit.
    FileTooLarge,
    /// A file's extension is not allowed.
    FileTypeNotAllowed,
    /// The scanner blocked a file.
    FileBlocked,
    /// The attachment store or the scanner failed.
    FilesUnavailable,
    /// A fault of the node.
    Internal,
    /// The caller is not authenticated.
    Unauthenticated,
    /// The caller lacks permission.
    PermissionDenied,
}

impl StatusReason {
    fn name(self) -> &'static str {
        match self {
            Self::InvalidField => "INVALID_FIELD",
            Self::Unknown => "NOT_FOUND",
            Self::SessionFenced => "SESSION_FENCED",
            Self::Conflict => "CONFLICT",
            Self::Unconfirmed => "UNCONFIRMED",
            Self::Message(MessageError::OutOfOrder) => "OUT_OF_ORDER",
            Self::Message(MessageError::NotParticipant) => "NOT_PARTICIPANT",
            Self::Message(MessageError::ChatClosed) => "CHAT_CLOSED",
            Self::Message(MessageError::ReplyWindowClosed) => "REPLY_WINDOW_CLOSED",
            Self::VisitorBlocked => "VISITOR_BLOCKED",
            Self::Lagging => "MEMBER_LAGGING",
            Self::NotRetained => "NOT_RETAINED",
            Self::Limit => "LIMIT_EXCEEDED",
            Self::Overloaded => "OVERLOADED",
            Self::NoLeader => "NO_LEADER",
            Self::Starting => "STARTING",
            Self::Stopping => "STOPPING",
            Self::ReplicaLags => "REPLICA_LAGGING",
            Self::StreamEnded => "STREAM_ENDED",
            Self::InProgress => "IN_PROGRESS",
            Self::FileTooLarge => "FILE_TOO_LARGE",
            Self::FileTypeNotAllowed => "FILE_TYPE_NOT_ALLOWED",
            Self::FileBlocked => "FILE_BLOCKED",
            Self::FilesUnavailable => "FILES_UNAVAILABLE",
            Self::Internal => "INTERNAL",
            Self::Unauthenticated => "UNAUTHENTICATED",
            Self::PermissionDenied => "PERMISSION_DENIED",
        }
    }

    fn code(self) -> Code {
        match self {
            Self::InvalidField | Self::FileTooLarge | Self::FileTypeNotAllowed => {
                Code::InvalidArgument
            }
            Self::Unknown => Code::NotFound,
            Self::SessionFenced => Code::Aborted,
            Self::Conflict
            | Self::Unconfirmed
            | Self::Message(_)
            | Self::VisitorBlocked
            | Self::Lagging
            | Self::NotRetained
            | Self::FileBlocked => Code::FailedPrecondition,
            Self::Limit | Self::Overloaded => Code::ResourceExhausted,
            Self::NoLeader
            | Self::Starting
            | Self::Stopping
            | Self::ReplicaLags
            | Self::FilesUnavailable
            | Self::StreamEnded => Code::Unavailable,
            Self::InProgress => Code::DeadlineExceeded,
            Self::Internal => Code::Internal,
            Self::Unauthenticated => Code::Unauthenticated,
            Self::PermissionDenied => Code::PermissionDenied,
        }
    }

    /// Returns the delay before a retry on this node, if the error is transient.
    fn retry_delay(self) -> Option<Duration> {
        let ms = match self {
            Self::StreamEnded => 100,
            Self::Overloaded => OVERLOAD_RETRY_MS,
            Self::NoLeader | Self::Starting | Self::ReplicaLags => 500,
            Self::Lagging => 1_000,
            Self::InProgress | Self::FilesUnavailable => 5_000,
            _ => return None,
        };
        Some(Duration::from_millis(ms))
    }
}

fn status_with_details(
    reason: StatusReason,
    message: impl Into<String>,
    add: impl FnOnce(&mut ErrorDetails),
) -> Status {
    let mut details = ErrorDetails::new();
    details.set_error_info(reason.name(), DOMAIN, HashMap::new());
    if let Some(after) = reason.retry_delay() {
        details.set_retry_info(Some(after));
    }
    add(&mut details);
    Status::with_error_details(reason.code(), message, details)
}

/// Returns a status with only the reason's standard details.
pub fn status_with_reason(reason: StatusReason, message: impl Into<String>) -> Status {
    status_with_details(reason, message, |_| {})
}

/// Converts a replay error.
pub fn replay_status(error: &ReplayError) -> Status {
    let reason = match error {
        ReplayError::NotRetained(_) => StatusReason::NotRetained,
        ReplayError::NoState => StatusReason::Starting,
        ReplayError::Storage(_) | ReplayError::Failed(_) => StatusReason::Internal,
    };
    status_with_reason(reason, error.to_string())
}

/// Returns the error for an invalid field.
pub fn invalid(field: &str, problem: &str) -> Status {
    let message = format!("{field}: {problem}");
    status_with_details(StatusReason::InvalidField, message, |d| {
        d.add_bad_request_violation(field, problem);
    })
}

/// Returns the error for a file of `size` bytes that exceeds `limit`.
pub fn file_too_large(size: u64, limit: u32) -> Status {
    let problem = format!("has {size} bytes; send 1 to {limit}");
    let rule = ("limit", limit.to_string());

    reject_file(StatusReason::FileTooLarge, "file", &problem, rule)
}

/// Returns the error for a file name that ends with none of the `extensions`.
pub fn file_type_not_allowed(extensions: &[String]) -> Status {
    let types = extensions.join(" ");
    let problem = format!("this type of file is not allowed; send one of {types}");

    reject_file(
        StatusReason::FileTypeNotAllowed,
        "name",
        &problem,
        ("types", types),
    )
}

/// Builds a status whose metadata holds the broken rule, so that pages can translate it.
fn reject_file(
    reason: StatusReason,
    field: &str,
    problem: &str,
    (name, value): (&str, String),
) -> Status {
    status_with_details(reason, format!("{field}: {problem}"), |d| {
        d.set_error_info(
            reason.name(),
            DOMAIN,
            HashMap::from([(name.to_owned(), value)]),
        );
        d.add_bad_request_violation(field, problem);
    })
}

/// Converts a rejection by the routing core.
pub fn reject_status(reject: &Reject) -> Status {
    let message = reject.to_string();
    match reject {
        Reject::Invalid {
            field,
            problem,
            fix,
        } => status_with_details(StatusReason::InvalidField, message, |d| {
            d.add_bad_request_violation(field, format!("{problem}; {fix}"));
        }),
        Reject::Unknown { field, kind, id } => {
            status_with_details(StatusReason::Unknown, message, |d| {
                d.add_bad_request_violation(field, format!("no {kind} named '{id}'"));
                d.set_resource_info(kind, id, "", "");
            })
        }
        Reject::Fenced { current, .. } => {
            status_with_details(StatusReason::SessionFenced, message, |d| {
                let epoch = HashMap::from([("epoch".to_owned(), current.to_string())]);
                d.set_error_info(StatusReason::SessionFenced.name(), DOMAIN, epoch);
            })
        }
        Reject::Conflict(Conflict::BackendReplaced { .. }) => {
            status_with_reason(StatusReason::SessionFenced, message)
        }
        Reject::Conflict(Conflict::ForeignChat | Conflict::NotSupervisor) => {
            permission_denied(message)
        }
        Reject::Conflict(_) => conflict(message),
        Reject::Blocked => status_with_reason(StatusReason::VisitorBlocked, message),
        Reject::Message(error, _) => status_with_reason(StatusReason::Message(*error), message),
        Reject::Full {
            field,
            limit,
            retry_ms,
        } => status_with_details(StatusReason::Limit, message, |d| {
            d.add_quota_failure_violation(field, format!("limit of {limit} reached"));
            if *retry_ms > Millis::ZERO {
                d.set_retry_info(Some(retry_ms.to_std()));
            }
        }),
    }
}

/// Returns the error that ends a stream early. The client can reopen it on another node.
pub fn stream_ended(why: &str) -> Status {
    status_with_reason(StatusReason::StreamEnded, why)
}

/// Returns a CONFLICT error. Its resource is the first object named in the message.
pub fn conflict(message: impl Into<String>) -> Status {
    let message = message.into();
    let object = find_resource(&message);
    status_with_details(StatusReason::Conflict, message, |d| {
        if let Some((kind, id)) = object {
            d.set_resource_info(kind, id, "", "");
        }
    })
}

/// Returns a CONFLICT error that names a field.
pub fn field_conflict(field: &str, problem: &str) -> Status {
    status_with_details(StatusReason::Conflict, format!("{field}: {problem}"), |d| {
        d.add_bad_request_violation(field, problem);
    })
}

/// Gives the field of an error another name, if `rename` returns one.
pub fn rename_field(status: Status, rename: impl FnOnce(&str) -> Option<String>) -> Status {
    let mut details = status.get_error_details();
    let violations = details.bad_request().map(|bad| &bad.field_violations);
    let Some(mut violation) = violations.and_then(|all| all.first()).cloned() else {
        return status;
    };
    let Some(field) = rename(&violation.field) else {
        return status;
    };

    let message = status.message().replacen(&violation.field, &field, 1);
    violation.field = field;
    details.set_bad_request(vec![violation]);
    Status::with_error_details(status.code(), message, details)
}

/// Finds the first object in a message from the core, which formats objects as `chat 'c1'`.
fn find_resource(message: &str) -> Option<(&'static str, String)> {
    let found = ["chat", "agent", "queue", "region", "schedule"]
        .into_iter()
        .filter_map(|kind| {
            let mark = format!("{kind} '");
            let at = message.find(&mark)?;
            let id = message[at + mark.len()..].split_once('\'')?.0;
            Some((at, kind, id.to_owned()))
        });
    found.min().map(|(_, kind, id)| (kind, id))
}

/// Returns the error for an object that does not exist.
pub fn not_found(field: &str, kind: &'static str, id: &str) -> Status {
    reject_status(&Reject::Unknown {
        field: field.to_owned(),
        kind: kind.to_owned(),
        id: id.to_owned(),
    })
}

/// Returns the error for an overloaded node.
pub fn overloaded(message: impl Into<String>) -> Status {
    status_with_reason(StatusReason::Overloaded, message)
}

/// Returns the error for a caller that must slow down for `delay`.
pub fn rate_limited(message: &str, delay: Duration) -> Status {
    status_with_details(StatusReason::Overloaded, message, |d| {
        d.set_retry_info(Some(delay));
    })
}

/// Returns the error for a limit on `subject` that an answer or free space may lift at any time.
pub fn limit_exceeded(subject: &str, message: &str) -> Status {
    status_with_details(StatusReason::Limit, message, |d| {
        d.add_quota_failure_violation(subject, message);
        d.set_retry_info(Some(Duration::from_secs(60)));
    })
}

/// Returns the error for a limit on `subject` that lasts too long for an automatic retry.
pub fn quota_used_up(subject: &str, message: &str) -> Status {
    status_with_details(StatusReason::Limit, message, |d| {
        d.add_quota_failure_violation(subject, message);
    })
}

/// Returns a STARTING error for a request that needs data this node lacks so far.
pub fn starting_with_message(message: impl Into<String>) -> Status {
    status_with_reason(StatusReason::Starting, message)
}

/// Returns the error for an unauthenticated caller.
pub fn unauthenticated(message: impl Into<String>) -> Status {
    status_with_reason(StatusReason::Unauthenticated, message)
}

/// Returns the error for a caller that lacks permission.
pub fn permission_denied(message: impl Into<String>) -> Status {
    status_with_reason(StatusReason::PermissionDenied, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_include_epoch_and_resource() {
        let fenced = reject_status(&Reject::Fenced {
            agent: "anna".into(),
            given: 3,
            current: 7,
            replaced: true,
        });
        let details = fenced.get_error_details();
        assert_eq!(details.error_info().expect("info").metadata["epoch"], "7");
        let late = Conflict::OfferOver {
            assignment: 1,
            chat: "c3".into(),
            agent: "anna".into(),
        };
        let details = reject_status(&Reject::Conflict(late)).get_error_details();
        let object = details.resource_info().expect("an object");
        assert_eq!(
            (object.resource_type.as_str(), object.resource_name.as_str()),
            ("chat", "c3")
        );
        let bare = conflict("another change is under way");
        assert!(bare.get_error_details().resource_info().is_none());
    }

    #[test]
    fn every_reason_is_documented() {
        let text = include_str!("../../../../proto/proto/livechat/v1/supervisor.proto");
        let documented: Vec<Vec<&str>> = text
            .lines()
            .map(|l| {
                l.trim_start_matches("//")
                    .split_whitespace()
                    .take(2)
                    .collect()
            })
            .collect();
        for reason in [
            StatusReason::InvalidField,
            StatusReason::Unknown,
            StatusReason::SessionFenced,
            StatusReason::Conflict,
            StatusReason::VisitorBlocked,
            StatusReason::Unconfirmed,
            StatusReason::Message(MessageError::OutOfOrder),
            StatusReason::Message(MessageError::NotParticipant),
            StatusReason::Message(MessageError::ChatClosed),
            StatusReason::Message(MessageError::ReplyWindowClosed),
            StatusReason::FilesUnavailable,
            StatusReason::Lagging,
            StatusReason::NotRetained,
            StatusReason::Limit,
            StatusReason::Overloaded,
            StatusReason::NoLeader,
            StatusReason::Starting,
            StatusReason::Stopping,
            StatusReason::ReplicaLags,
            StatusReason::StreamEnded,
            StatusReason::InProgress,
            StatusReason::FileTooLarge,
            StatusReason::FileTypeNotAllowed,
            StatusReason::FileBlocked,
            StatusReason::Internal,
            StatusReason::Unauthenticated,
            StatusReason::PermissionDenied,
        ] {
            let code = format!("{:?}", reason.code());
            let line = documented
                .iter()
                .find(|l| l.first() == Some(&reason.name()));
            let documented_code = line.and_then(|l| l.get(1)).copied().unwrap_or_default();
            assert_eq!(
                documented_code.replace('_', "").to_lowercase(),
                code.to_lowercase(),
                "{reason:?}"
            );
        }
    }
}
