//! Tables of messenger channels, hooks and their deliveries.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::or_dash;
use crate::output::{DisplayClock, TableCell, Tabular};

impl Tabular for api::ChannelStatus {
    const HEADER: &'static [&'static str] = &[
        "channel", "provider", "account", "webhook", "incoming", "outgoing", "problem",
    ];

    fn id(&self) -> String {
        self.id.clone()
    }

    fn row(&self, _: &DisplayClock) -> Vec<TableCell> {
        let provider = self.provider().as_str_name();
        let provider = provider.trim_start_matches("CHANNEL_PROVIDER_");
        vec![
            TableCell::from(&self.id),
            TableCell::from(provider.to_lowercase()),
            TableCell::from(or_dash(&self.account)),
            TableCell::from(or_dash(&self.webhook_url)),
            TableCell::from(self.pending_updates),
            TableCell::from(self.waiting_chats),
            TableCell::from(or_dash(&self.problem)),
        ]
    }
}

impl Tabular for api::HookStatus {
    const HEADER: &'static [&'static str] = &[
        "hook",
        "destination",
        "cursor",
        "held",
        "skipped",
        "delivered",
        "last success",
        "failure",
    ];

    fn id(&self) -> String {
        self.id.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let failure = match self.failing_at.to_millis() {
            0 => "-".to_owned(),
            at => format!("{} (began {})", self.error, clock.format_relative(at)),
        };
        vec![
            TableCell::from(&self.id),
            TableCell::from(&self.destination),
            TableCell::from(self.cursor),
            TableCell::from(self.held),
            TableCell::from(self.skipped),
            TableCell::from(self.delivered),
            TableCell::from(clock.format_relative(self.delivered_at.to_millis())),
            TableCell::from(failure),
        ]
    }
}

impl Tabular for api::HookDelivery {
    const HEADER: &'static [&'static str] =
        &["event", "type", "subject", "time", "state", "failure"];

    fn id(&self) -> String {
        self.event.to_string()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let state = self.state().as_str_name();
        let state = state.trim_start_matches("HOOK_DELIVERY_STATE_");
        let failure = match self.attempts {
            0 => "-".to_owned(),
            attempts => format!("attempt {attempts}: {}", self.error),
        };
        vec![
            TableCell::from(self.event),
            TableCell::from(&self.r#type),
            TableCell::from(&self.subject),
            TableCell::from(clock.format_relative(self.occurred_at.to_millis())),
            TableCell::from(state.to_lowercase()),
            TableCell::from(failure),
        ]
    }
}
