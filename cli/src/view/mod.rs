//! Output types of the commands. Their field names are stable, so the API can change independently.

mod changes;
mod chat;
mod cluster;
mod conversation;
mod estimated_wait;
mod explanation;
mod leadership;
mod nodes;
mod state;
mod version;

pub use changes::{ChangeView, ChangesView};
pub use chat::{ChatView, OfferView};
pub use cluster::{ClusterStatusView, EndpointStatusResult, newest_status};
pub use conversation::{ConversationEntryView, describe_activity};
pub use estimated_wait::{AvailabilityView, WaitView, parse_timestamp_ms};
pub use explanation::{CandidateView, ChatEventView, ExplanationView};
pub use leadership::LeadershipView;
pub(crate) use nodes::role_cell;
pub use nodes::{ClusterMemberView, LogFilterView, NodeStatus};
pub use state::{AgentStateView, QueueStateView};
pub use version::ConfigVersionView;

use meridian_proto::livechat::v1 as api;

/// Defines a function that returns an API enum's name in lower case, without its prefix.
macro_rules! words {
    ($name:ident, $enum:ty, $prefix:literal) => {
        /// Returns the value's lower-case name, or `unknown` if this build does not know it.
        pub fn $name(value: i32) -> String {
            let known = <$enum>::try_from(value).map(|v| v.as_str_name());
            let bare = known.ok().and_then(|name| name.strip_prefix($prefix));
            bare.unwrap_or("UNKNOWN").to_ascii_lowercase()
        }
    };
}

words!(presence_word, api::Presence, "PRESENCE_");
words!(phase_word, api::ChatPhase, "CHAT_PHASE_");
words!(closed_word, api::CloseReason, "CLOSE_REASON_");
words!(chance_word, api::Availability, "AVAILABILITY_");
words!(purpose_word, api::Purpose, "PURPOSE_");
words!(supervision_word, api::SupervisionMode, "SUPERVISION_MODE_");
words!(entry_word, api::EntryKind, "ENTRY_KIND_");
words!(role_word, api::AuthorRole, "AUTHOR_ROLE_");
words!(change_word, api::ChangeKind, "CHANGE_KIND_");

/// Returns the diff marker for a kind of change.
fn change_sign(word: &str) -> char {
    match word {
        "added" => '+',
        "removed" => '-',
        _ => '~',
    }
}

/// Returns `None` for an empty string.
fn non_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Returns the text, or `-` if there is none.
fn or_dash(text: Option<&str>) -> String {
    text.unwrap_or("-").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_enum_names() {
        assert_eq!(
            presence_word(api::Presence::NotResponding as i32),
            "not_responding"
        );
        assert_eq!(phase_word(api::ChatPhase::WrapUp as i32), "wrap_up");
        assert_eq!(closed_word(0), "unspecified");
        assert_eq!(change_word(77), "unknown");
    }
}
