//! Classifies the errors of calls, for every client that retries.

use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::StatusExt as _;

/// The cause of a failed call. It tells a client whether a retry can succeed, and on which node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureCause {
    /// The node is overloaded, and may ask for a delay.
    Overloaded(Option<Duration>),
    /// The node cannot serve the call yet, for example during an election.
    Unavailable,
    /// The node is stopping or drained. Only other nodes can serve the call.
    Stopping,
    /// A member must catch up before the cluster accepts the change.
    Lagging,
    /// The caller has reached a limit that passes. The node is healthy.
    Limited,
    /// The node's disk is nearly full. Another node may have room.
    DiskLow,
    /// The call broke or timed out. It may have taken effect.
    Broken,
    /// The request or the cluster's state must change first.
    Rejected,
}

impl FailureCause {
    /// Decodes an error. Nodes attach a reason to all errors, and `RetryInfo` to those that pass.
    pub fn from_status(status: &Status) -> Self {
        let reason = error_reason(status);
        let retry = status.get_details_retry_info();
        // Errors from a proxy or the transport have no details.
        let may_pass = retry.is_some() || reason.is_empty();

        match status.code() {
            Code::Unavailable | Code::ResourceExhausted if reason == "OVERLOADED" => {
                Self::Overloaded(retry.and_then(|info| info.retry_delay))
            }
            Code::Unavailable if may_pass => Self::Unavailable,
            Code::Unavailable => Self::Stopping,
            Code::FailedPrecondition if retry.is_some() => Self::Lagging,
            Code::ResourceExhausted if is_about_disk(status) => Self::DiskLow,
            Code::ResourceExhausted if may_pass && reason == "LIMIT_EXCEEDED" => Self::Limited,
            Code::ResourceExhausted | Code::Internal if may_pass => Self::Broken,
            Code::Unknown | Code::Cancelled | Code::DeadlineExceeded => Self::Broken,
            _ => Self::Rejected,
        }
    }

    /// Returns true if a client without a deadline should retry.
    pub(crate) fn is_transient(self) -> bool {
        !matches!(self, Self::Lagging | Self::Rejected)
    }
}

fn is_about_disk(status: &Status) -> bool {
    let failure = status.get_details_quota_failure();
    failure.is_some_and(|failure| failure.violations.iter().any(|v| v.subject == "disk"))
}

/// Returns a node's reason for an error, such as `CHAT_CLOSED`. It is empty for transport errors.
pub fn error_reason(status: &Status) -> String {
    let info = status.get_details_error_info();
    info.map(|info| info.reason).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tonic_types::ErrorDetails;

    use super::*;

    fn classify_limit(subject: &str) -> FailureCause {
        let mut details = ErrorDetails::with_quota_failure_violation(subject, "full");
        details.set_error_info(
            "LIMIT_EXCEEDED",
            "meridian",
            std::collections::HashMap::new(),
        );
        details.set_retry_info(Some(Duration::from_secs(60)));

        let status = Status::with_error_details(Code::ResourceExhausted, "full", details);
        FailureCause::from_status(&status)
    }

    #[test]
    fn only_a_full_disk_is_a_limit_of_one_node() {
        assert_eq!(classify_limit("disk"), FailureCause::DiskLow);
        assert_eq!(classify_limit("storage"), FailureCause::Limited);
    }
}
