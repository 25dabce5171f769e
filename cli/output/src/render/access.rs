//! Tables of accounts, sessions, API keys, blocked visitors and audit records.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use crate::output::{DisplayClock, TableCell, Tabular, Tone};

impl Tabular for api::Account {
    const HEADER: &'static [&'static str] = &["name", "role", "email", "link expires", "signed in"];

    fn id(&self) -> String {
        self.name.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let email = if self.former_supervisor.is_empty() {
            TableCell::from(self.email.clone())
        } else {
            let text = format!("{} (suspended)", self.suspended_email);
            TableCell(text.trim_start().to_owned(), Tone::Bad)
        };
        vec![
            TableCell::from(self.name.clone()),
            TableCell::from(self.role.clone()),
            email,
            format_time(clock, self.link_expires_at.to_millis(), "no link"),
            format_time(clock, self.signed_in_at.to_millis(), "never"),
        ]
    }
}

impl Tabular for api::BrowserSession {
    const HEADER: &'static [&'static str] =
        &["name", "session", "by", "browser", "signed in", "last used"];

    fn id(&self) -> String {
        self.session_id.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let method = match self.api_key_id.as_str() {
            "" => self.method.replace('_', " "),
            key => format!("key {key}"),
        };
        vec![
            TableCell::from(self.name.clone()),
            TableCell::from(self.session_id.clone()),
            TableCell::from(method),
            TableCell::from(self.browser.clone()),
            format_time(clock, self.signed_in_at.to_millis(), "unknown"),
            format_time(clock, self.used_at.to_millis(), "unknown"),
        ]
    }
}

fn format_time(clock: &DisplayClock, at: i64, unset: &'static str) -> TableCell {
    match at {
        0 => TableCell::from(unset),
        at => TableCell::from(clock.format_relative(at)),
    }
}

impl Tabular for api::ApiKey {
    const HEADER: &'static [&'static str] = &["key", "role", "for", "expires", "created", "by"];

    fn id(&self) -> String {
        self.api_key_id.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let expires = match self.expires_at.to_millis() {
            0 => TableCell::from("never"),
            until if until <= clock.now_ms => TableCell(clock.format_relative(until), Tone::Bad),
            until => TableCell::from(clock.format_relative(until)),
        };
        let mut scope = match self.subject.as_str() {
            "" => "anybody".to_owned(),
            id => id.to_owned(),
        };
        if !self.queue_ids.is_empty() {
            scope += &format!(" in {}", self.queue_ids.join(", "));
        }
        if !self.namespace.is_empty() {
            scope += &format!(" of {}", self.namespace);
        }
        vec![
            TableCell::from(&self.api_key_id),
            TableCell::from(&self.role),
            TableCell::from(scope),
            expires,
            TableCell::from(clock.format_relative(self.created_at.to_millis())),
            TableCell::from(&self.created_by),
        ]
    }
}

impl Tabular for api::RevokedCertificates {
    const HEADER: &'static [&'static str] = &["name", "issued before", "by"];

    fn id(&self) -> String {
        self.name.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(&self.name),
            TableCell::from(clock.format_local(self.issued_before.to_millis())),
            TableCell::from(&self.revoked_by),
        ]
    }
}

impl Tabular for api::VisitorBlock {
    const HEADER: &'static [&'static str] = &["chat", "contact", "address", "ends", "reason", "by"];

    fn id(&self) -> String {
        self.chat_id.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(&self.chat_id),
            TableCell::from(&self.contact_id),
            TableCell::from(if self.covers_address { "yes" } else { "no" }),
            TableCell::from(clock.format_relative(self.ends_at.to_millis())),
            TableCell::from(&self.reason),
            TableCell::from(&self.by),
        ]
    }
}

impl Tabular for api::AuditRecord {
    const HEADER: &'static [&'static str] = &["", "time", "actor", "action"];
    const WIDE_HEADER: &'static [&'static str] = &["log index", "digest"];

    fn id(&self) -> String {
        self.number.to_string()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(self.number),
            TableCell::from(clock.format_local(self.created_at.to_millis())),
            TableCell::from(&self.actor),
            TableCell::from(&self.action),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(self.log_index),
            TableCell::from(format_hex(&self.digest)),
        ]
    }
}

/// Formats a digest in hexadecimal.
pub fn format_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
