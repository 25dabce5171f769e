//! Renders the results of a search.

use meridian_proto::livechat::v1 as api;
use meridian_proto::time::ToMillis as _;

use super::{nonzero_or_dash, or_dash};
use crate::output::{DisplayClock, TableCell, Tabular, printable};

impl Tabular for api::ChatHit {
    const HEADER: &'static [&'static str] =
        &["chat", "closed", "queue", "agents", "rating", "text"];
    const WIDE_HEADER: &'static [&'static str] = &["contact", "language", "tags"];

    fn id(&self) -> String {
        self.chat_id.clone()
    }

    fn row(&self, clock: &DisplayClock) -> Vec<TableCell> {
        let text = self.snippet.as_ref().map(format_snippet);
        let closed = match self.closed_at {
            Some(_) => clock.format_local(self.closed_at.to_millis()),
            None => format!("no, {}", super::phase_word(self.phase)),
        };

        vec![
            TableCell::from(&self.chat_id),
            TableCell::from(closed),
            TableCell::from(&self.queue_id),
            TableCell::from(or_dash(&self.agent_ids.join(","))),
            TableCell::from(nonzero_or_dash(self.rating.into())),
            TableCell::from(or_dash(&text.unwrap_or_default())),
        ]
    }

    fn wide_cells(&self, _: &DisplayClock) -> Vec<TableCell> {
        vec![
            TableCell::from(printable(or_dash(&self.contact_id))),
            TableCell::from(or_dash(&self.language)),
            TableCell::from(printable(or_dash(&self.tags.join(",")))),
        ]
    }
}

/// Formats a snippet on one line. Names its source unless that is a message.
fn format_snippet(snippet: &api::Snippet) -> String {
    let source = match snippet.source() {
        api::TextSource::Unspecified | api::TextSource::Messages => "",
        api::TextSource::Notes => "note: ",
        api::TextSource::Comment => "comment: ",
        api::TextSource::Contact => "contact: ",
        api::TextSource::Tags => "tag: ",
    };
    printable(&[source, &snippet.before, &snippet.matched, &snippet.after].concat())
}
