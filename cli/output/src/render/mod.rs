//! Renders the API's messages as tables and text. They serialize themselves for `-o json`.

mod access;
mod changes;
mod chat;
mod chat_hit;
mod cluster;
mod conversation;
mod emergency_close;
mod estimated_wait;
mod explanation;
mod integrations;
mod invitations;
mod leadership;
mod nodes;
mod plan;
mod report;
mod staffing;
mod state;
mod verdict;
mod version;

pub use access::format_hex;
pub use changes::{count_changes, render_diff, render_losses};
pub use chat::{describe_for_agent, format_chat_change, format_offer, render_chat, summarize_chat};
pub use cluster::{
    ClusterReport, EndpointStatusResult, LAG_MAX, describe_barrier, describe_lost_volumes,
    is_paused_by_barrier, list_broken_links, newest_status,
};
pub use conversation::{format_entry, merge_lists};
pub use estimated_wait::describe_availability;
pub use explanation::render_explanation;
pub use invitations::{render_invitations, render_invitations_csv};
pub use leadership::render_leadership;
pub use nodes::{NodeLogFilter, NodeStatus, role_cell};
pub use plan::{render_plan, summarize_plan};
pub use report::{render_demand, render_demand_csv, render_handovers, render_report};
pub use staffing::describe_staffing_change;
pub use state::summarize_agent;
pub use verdict::list_vital_regions;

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
words!(purpose_word, api::AssistPurpose, "ASSIST_PURPOSE_");
words!(supervision_word, api::SupervisionMode, "SUPERVISION_MODE_");
words!(event_kind_word, api::ChatEventKind, "CHAT_EVENT_KIND_");
words!(role_word, api::AuthorRole, "AUTHOR_ROLE_");

/// Returns the text, or `-` if it is empty.
fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

/// Formats a number, or `-` for 0, which means unset.
fn nonzero_or_dash(number: u64) -> String {
    match number {
        0 => "-".to_owned(),
        number => number.to_string(),
    }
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
        assert_eq!(phase_word(77), "unknown");
    }
}
