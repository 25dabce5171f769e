//! The errors of [`Client`](crate::Client), its visitors and its agents.

use tonic::Status;
use tonic_types::StatusExt as _;

use crate::failure::{FailureCause, error_reason};

/// A failure that the library could not overcome by retrying.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The client cannot be built from its settings.
    #[error("{setting}: {problem}")]
    InvalidSetting {
        /// The setting's name, such as `ca_file`.
        setting: &'static str,
        /// The mistake and its cure.
        problem: String,
    },
    /// The cluster refused the call, and would refuse it again.
    #[error("{}", .status.message())]
    Rejected {
        /// The API's reason, such as `CHAT_CLOSED`.
        reason: String,
        /// The request's invalid field, if there is one.
        field: Option<String>,
        /// The node's whole answer.
        status: Status,
    },
    /// No node served the call within the client's timeout. The call may still have taken effect.
    /// The status is that of the last attempt.
    #[error("no node served the call in time: {}", .0.message())]
    Unavailable(Status),
    /// Another client has opened a session of this agent, and now has their chats.
    #[error("another client took over the agent's session; sign on again only to take it back")]
    Fenced,
    /// The agent's session has ended.
    #[error("the agent is signed off; sign on again to continue")]
    SignedOff,
}

impl ClientError {
    /// Returns the API's reason for a rejection, such as `CHAT_CLOSED`.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Rejected { reason, .. } => Some(reason),
            _ => None,
        }
    }
}

impl From<Status> for ClientError {
    fn from(status: Status) -> Self {
        if FailureCause::from_status(&status).is_transient() {
            return Self::Unavailable(status);
        }

        let reason = error_reason(&status);
        if reason == "SESSION_FENCED" {
            return Self::Fenced;
        }

        let details = status.get_details_bad_request();
        let violation = details.and_then(|bad| bad.field_violations.into_iter().next());
        Self::Rejected {
            reason,
            field: violation.map(|violation| violation.field),
            status,
        }
    }
}
